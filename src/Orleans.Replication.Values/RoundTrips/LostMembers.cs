using System.Collections.Concurrent;
using System.Reflection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Serialization.Session;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>
/// Warns once of each private field that a binary write has lost (<see cref="OmittedFields"/>). The field may be a cache, so
/// nothing is refused. Thread-safe.
/// </summary>
internal sealed partial class LostMembers(TimeProvider time, ILogger logger)
{
    /// <summary>A replicated state is compared on the leader's thread, where all writes of its group wait.</summary>
    private const int MaxSampleBytes = 64 << 10;

    /// <summary>The size of a value does not limit the work, because a field that is not stored can hold any amount of data.</summary>
    private static readonly WorkLimit Limit = new(MaxParts: 20_000, MaxItems: 1000);

    /// <summary>It grows only with the members of the program.</summary>
    private readonly ConcurrentDictionary<(Module Module, int Token), bool> _logged = [];

    /// <summary>When the next value of a class is compared. It grows only with the classes of the program.</summary>
    private readonly ConcurrentDictionary<Type, long> _dueAt = [];

    /// <summary>Compares the first value of each class, and then about one a second. Does not throw.</summary>
    /// <param name="class">The class by which the writes are counted.</param>
    /// <param name="value">The value that was serialized.</param>
    /// <param name="bytes">The output of Orleans' serializer.</param>
    /// <param name="sessions">They decode the copy.</param>
    public void Watch<T>(Type @class, T value, ReadOnlyMemory<byte> bytes, SerializerSessionPool sessions)
    {
        var now = time.GetTimestamp();
        if (bytes.Length > MaxSampleBytes || (_dueAt.TryGetValue(@class, out var dueAt) && now < dueAt))
            return;
        _dueAt[@class] = now + time.TimestampFrequency;
        CompareWithCopy(value, bytes, sessions);
    }

    /// <summary>Compares a value with what a reader gets. Does not throw.</summary>
    /// <param name="value">The value that was serialized.</param>
    /// <param name="bytes">The output of Orleans' serializer.</param>
    /// <param name="decode">Returns the reader's copy. It is called only if the value has an omitted field.</param>
    public void Compare(object? value, ReadOnlySpan<byte> bytes, Func<object?> decode)
    {
        try
        {
            if (value is null || !OmittedFields.AreIn(value, Nesting.Measure(bytes).NamesTypes, Limit)
                || decode() is not { } copy)
                return;
            foreach (var field in OmittedFields.FindAllLost(value, copy, Limit))
                Warn(field);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // For example, another thread has changed a cache while it was compared.
            LogNotCompared(error, value?.GetType());
        }
    }

    private void CompareWithCopy<T>(T value, ReadOnlyMemory<byte> bytes, SerializerSessionPool sessions) =>
        Compare(value, bytes.Span, () => BinaryDecoder.Decode<T>(sessions, bytes));

    private void Warn(MemberInfo field)
    {
        // All types that are made from one generic class share the token of its field.
        if (field.DeclaringType!.IsOfApplication && _logged.TryAdd((field.Module, field.MetadataToken), true))
            LogLost(OmittedFields.NameOf(field));
    }

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "The value of {Member} is not stored, so the next read loses it. Keep it in a member with an [Id]. If it is only "
        + "a cache, keep it in a field with [NonSerialized].")]
    private partial void LogLost(string member);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Could not check whether a {Class} has members that are not stored.")]
    private partial void LogNotCompared(Exception error, Type? @class);
}
