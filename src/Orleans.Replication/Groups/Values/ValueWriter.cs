using Microsoft.Extensions.DependencyInjection;
using Newtonsoft.Json;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Groups.TypeNames;
using Orleans.Replication.Internals;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Groups.Values;

/// <summary>A serialized value.</summary>
/// <param name="IsSuspect">True if there is a reason to think that it cannot be read. It must then be decoded.</param>
internal readonly record struct WrittenValue(ReadOnlyMemory<byte> Bytes, bool IsSuspect);

/// <summary>
/// Serializes the application's values with the serializer of a provider. A value that is nested too deeply, or that cannot
/// be read again, causes an <see cref="ArgumentException"/>. The <c>kind</c> begins its message: "The state". Thread-safe.
/// </summary>
/// <param name="binary">The serializer inside Orleans' binary one; null for others.</param>
/// <param name="renamed">Null if only the serializer reads the values.</param>
internal sealed class ValueWriter(
    IGrainStorageSerializer serializer, Serializer? binary, WriteChecks checks, RenamedTypes? renamed = null)
{
    /// <summary>For use outside a silo.</summary>
    public ValueWriter(IGrainStorageSerializer serializer)
        : this(serializer, binary: null, new(decodesAll: false, TimeProvider.System))
    {
    }

    public IGrainStorageSerializer Serializer => serializer;

    public WriteChecks Checks => checks;

    /// <summary>True if <see cref="Serialize"/> guards the stack, which a stream would not.</summary>
    public bool IsBinary => binary is not null;

    public static ValueWriter Create(IServiceProvider services, IGrainStorageSerializer serializer) => new(
        serializer,
        StorageSerializers.FindBinary(services.GetRequiredService<InternalParts>(), serializer),
        WriteChecks.Create(services),
        services.GetRequiredService<RenamedTypes>());

    /// <summary>Serializes a value, and decodes it if that is due.</summary>
    public ReadOnlyMemory<byte> Write<T>(T value, string kind)
    {
        var written = Serialize(value, kind);
        if (written.IsSuspect || checks.IsDue(WriteChecks.ClassOf(value)))
            ReadBack(value, written, kind);
        return written.Bytes;
    }

    /// <summary>Only serializes a value.</summary>
    /// <param name="header">The result starts with these bytes.</param>
    public WrittenValue Serialize<T>(T value, string kind, ReadOnlySpan<byte> header = default)
    {
        if (binary is not null)
        {
            var record = FieldWriter.Key().Rest(header);
            Nesting.SerializeGuarded(binary, value, record, kind);
            Nesting.Check(record.WrittenMemory.Span[header.Length..], kind, state: default);
            return new(record.ToArray(), IsSuspect: false);
        }

        var (data, isSuspect) = JsonWatch.Run(kind, (serializer, value), static call => call.serializer.Serialize(call.value));
        var bytes = data.ToMemory();
        isSuspect |= MayBeTooDeep(bytes.Span, kind);
        return new(header.IsEmpty ? bytes : (byte[])[.. header, .. bytes.Span], isSuspect);
    }

    /// <summary>True if only the serializer can tell. Throws if the value is certainly too deep.</summary>
    public bool MayBeTooDeep(ReadOnlySpan<byte> bytes, string kind)
    {
        Nesting.Check(serializer, bytes, kind);
        return serializer is JsonGrainStorageSerializer && JsonWatch.IsDeep(bytes);
    }

    /// <summary>Returns what a reader of a serialized value gets.</summary>
    public T? ReadBack<T>(T value, WrittenValue written, string kind)
    {
        try
        {
            var read = serializer.Deserialize<T>(new BinaryData(written.Bytes));
            checks.Pass(WriteChecks.ClassOf(value));
            return read;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            Judge(value, written, kind, error);
            return value;
        }
    }

    /// <summary>
    /// Refuses a value that the serializer could not decode. But an application may still write the former name of a class,
    /// so that it can roll back. Only a provider's read finds that class, so such a value passes.
    /// </summary>
    public void Judge<T>(T value, WrittenValue written, string kind, Exception error)
    {
        if (error is JsonSerializationException && !written.IsSuspect && renamed?.HasFormerName(written.Bytes.Span) == true)
        {
            checks.Pass(WriteChecks.ClassOf(value));
            return;
        }

        checks.Fail(WriteChecks.ClassOf(value));
        throw UnreadableWrite.ToError($"{kind} ({WriteChecks.ClassOf(value)})", error);
    }
}
