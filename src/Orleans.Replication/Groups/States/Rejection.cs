using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Tables;
using Orleans.Serialization;

namespace Orleans.Replication.Groups.States;

/// <summary>The reason why the leader rejected an operation, for the caller: <c>format | kind | type name | message</c>.</summary>
internal static class Rejection
{
    /// <summary>Maximum length of the message. Longer messages are truncated, because every replica stores the message until the caller has received it.</summary>
    public const int MaxMessageChars = 1_024;

    private const int MaxTypeChars = 512;

    /// <summary>
    /// The operation threw an exception, or is invalid. The type name is the type of the exception. The
    /// <see cref="OperationRejectedException.ErrorTypes"/> follow. Earlier releases do not write them, and ignore them.
    /// </summary>
    private const byte Thrown = 1;

    /// <summary>The leader does not know the operation. The type name is that of the operation. Further fields are ignored.</summary>
    private const byte Unknown = 2;

    /// <summary>The leader cannot read the state as the type that the operation needs.</summary>
    private const byte Unreadable = 3;

    /// <summary>A log has reached its limits.</summary>
    private const byte Full = 4;

    /// <summary>An item of a dictionary has another version. The expected and the actual one follow.</summary>
    private const byte Mismatch = 5;

    /// <summary>See <see cref="LayoutNeededException"/>. A caller of an earlier release never gets it.</summary>
    private const byte LayoutNeeded = 6;

    /// <summary>True if the caller should repeat the operation with the layout of its types.</summary>
    public static bool AsksForLayout(ReadOnlyMemory<byte> rejection) =>
        rejection.Span is [FieldWriter.Format, LayoutNeeded, ..];

    /// <summary>Like <see cref="Encode(Exception)"/>, but keeps the types of the errors that collections have.</summary>
    public static byte[] OfCollection(Exception error) => error switch
    {
        CollectionFullException => Encode(Full, string.Empty, error.Message),
        ReplicationConfigurationException => Encode(Unreadable, string.Empty, error.Message),
        VersionMismatchException other =>
            Begin(Mismatch, string.Empty, string.Empty).Int64(other.ExpectedVersion).Int64(other.ActualVersion).ToArray(),
        _ => Encode(error),
    };

    public static byte[] Encode(Exception error) => error switch
    {
        OperationNotYetAvailableException early => Encode(Unknown, early.Operation, early.Reason),
        LayoutNeededException => Encode(LayoutNeeded, "of another build", error.Message),
        UnreadableStateException => Encode(Unreadable, string.Empty, error.Message),
        OperationFailedException { InnerException: { } thrown } => EncodeThrown(thrown),
        _ => EncodeThrown(error),
    };

    /// <summary>Creates the exception for the caller: an <see cref="OperationRejectedException"/> when the operation itself was rejected.</summary>
    public static ReplicationException Decode(ReadOnlyMemory<byte> rejection)
    {
        try
        {
            var reader = FieldReader.Record(rejection);
            var (kind, type, message) = (reader.Byte(), reader.Text(), reader.Text());
            return kind switch
            {
                Thrown => new OperationRejectedException(message, type) { ErrorTypes = ReadTypes(ref reader) },
                Unknown or LayoutNeeded => new OperationNotYetAvailableException(type, message),
                Unreadable => new ReplicationConfigurationException(message),
                Full => new CollectionFullException(message),
                Mismatch => new VersionMismatchException(reader.Int64(), reader.Int64()),
                _ => Malformed(),
            };
        }
        catch (UnreadableStateException)
        {
            return Malformed();
        }
    }

    private static byte[] EncodeThrown(Exception error)
    {
        var writer = Begin(Thrown, error.GetType().FullName ?? error.GetType().Name, MessageOf(error));
        for (var type = error.GetType(); type != typeof(object); type = type.BaseType!)
            writer.Text(type.ToString());
        return writer.ToArray();
    }

    private static string[] ReadTypes(ref FieldReader reader)
    {
        List<string> names = [];
        while (!reader.IsEnd)
            names.Add(reader.Text());
        return [.. names];
    }

    private static OperationRejectedException Malformed() => new("The operation was rejected, in a format that this silo cannot read. Nothing was written.");

    private static string MessageOf(Exception error)
    {
        // Message may be implemented by the application, and may throw.
        try
        {
            return MissingSerializer.IsCauseOf(error) ? MissingSerializer.Explain(error) : error.Message ?? string.Empty;
        }
        catch (Exception)
        {
            return string.Empty;
        }
    }

    private static byte[] Encode(byte kind, string errorType, string message) => Begin(kind, errorType, message).ToArray();

    private static FieldWriter Begin(byte kind, string errorType, string message) =>
        FieldWriter.Record().Byte(kind).Text(errorType[..Math.Min(errorType.Length, MaxTypeChars)])
            .Text(message[..Math.Min(message.Length, MaxMessageChars)]);
}

/// <summary>Wraps an exception of the application's operation that would otherwise be taken for a failure of the disk.</summary>
internal sealed class OperationFailedException(Exception thrown) : Exception(null, thrown);
