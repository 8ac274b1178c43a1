using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.States;

namespace Orleans.Replication.Providers.States;

/// <summary>One version of a state, with the one object that <c>Value</c> returns for it. Thread-safe.</summary>
/// <remarks>Keeps the record until the object is needed, and then only the object.</remarks>
internal sealed class KnownState<TState>(StateRecord record)
{
    private object _content = record;

    /// <summary>The version; 0 if the state does not exist.</summary>
    public long Version { get; } = record.Version;

    /// <summary>Returns the content of a record: a new object, unless its type is immutable.</summary>
    /// <exception cref="Tables.UnreadableStateException">The record cannot be read.</exception>
    public static TState Decode(byte[] key, in StateRecord record, StateSerializer<TState> states) =>
        record.Version == 0 ? states.CreateInitial() : states.Read(key, record.Version, record.Pieces);

    /// <summary>Returns the same object each time.</summary>
    /// <exception cref="Tables.UnreadableStateException">The record cannot be read.</exception>
    public TState GetValue(byte[] key, StateSerializer<TState> states)
    {
        var content = Volatile.Read(ref _content);
        if (content is Decoded known)
            return known.Value;
        var decoded = new Decoded(Decode(key, (StateRecord)content, states));
        return (Interlocked.CompareExchange(ref _content, decoded, content) as Decoded ?? decoded).Value;
    }

    private sealed record Decoded(TState Value);
}
