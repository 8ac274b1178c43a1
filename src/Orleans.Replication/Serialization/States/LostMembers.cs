using System.Collections.Concurrent;
using System.Reflection;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.States;

/// <summary>
/// Warns once of each member that a binary write has lost (<see cref="OmittedFields"/>). The member may be a cache, so
/// nothing is refused. Thread-safe.
/// </summary>
internal sealed partial class LostMembers(TimeProvider time, ILogger logger)
{
    /// <summary>A replicated state is compared on the leader's thread, where all writes of its group wait.</summary>
    private const int MaxSampleBytes = 64 << 10;

    /// <summary>The size of a value does not limit the work, because a field that is not stored can hold any amount of data.</summary>
    private const int MaxParts = 20_000;
    private const int MaxItems = 1000;

    /// <summary>It grows only with the members of the program.</summary>
    private readonly ConcurrentDictionary<(Module Module, int Token), bool> _logged = [];

    /// <summary>Chooses the writes of a replicated class that are compared: the first, and then about one a second.</summary>
    /// <param name="bytes">The size of the value.</param>
    /// <param name="dueAt">The caller keeps it for the class. It starts as 0.</param>
    public bool IsSample(int bytes, ref long dueAt)
    {
        var now = time.GetTimestamp();
        if (bytes > MaxSampleBytes || now < Volatile.Read(ref dueAt))
            return false;
        Volatile.Write(ref dueAt, now + time.TimestampFrequency);
        return true;
    }

    /// <summary>Compares a value with what a reader gets. Does not throw.</summary>
    /// <param name="value">The value that was serialized.</param>
    /// <param name="bytes">The output of Orleans' serializer.</param>
    /// <param name="decode">Returns the reader's copy. It is called only if the value has an omitted field.</param>
    public void Compare(object? value, ReadOnlySpan<byte> bytes, Func<object?> decode)
    {
        try
        {
            if (value is null || !OmittedFields.AreIn(value, Nesting.Measure(bytes).NamesTypes, new(MaxParts, MaxItems))
                || decode() is not { } copy)
                return;
            foreach (var field in OmittedFields.FindAllLost(value, copy, new(MaxParts, MaxItems)))
                Warn(field);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // For example, another thread has changed a cache while it was compared.
            LogNotCompared(error, value?.GetType());
        }
    }

    private void Warn(FieldInfo field)
    {
        // All types that are made from one generic class share the token of its field.
        if (StoredMembers.IsOfApplication(field.DeclaringType!) && _logged.TryAdd((field.Module, field.MetadataToken), true))
            LogLost(OmittedFields.NameOf(field));
    }

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "The value of {Member} is not stored, so the next read loses it. Keep it in a member with an [Id]. If it is only "
        + "a cache, keep it in a field with [NonSerialized].")]
    private partial void LogLost(string member);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Could not check whether a {Class} has members that are not stored.")]
    private partial void LogNotCompared(Exception error, Type? @class);
}
