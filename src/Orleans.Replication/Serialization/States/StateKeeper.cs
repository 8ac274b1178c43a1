using System.Buffers;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Tables;

namespace Orleans.Replication.Serialization.States;

/// <summary>
/// Keeps the unknown members of the replicated states, or of the items of dictionaries, of one type. All records have their
/// format byte. The argument <c>provider</c> is that of the contract (<see cref="KeptState"/>). Thread-safe.
/// </summary>
/// <param name="rules">Null outside a cluster. Nothing is kept then.</param>
internal sealed class StateKeeper<TState>(StateSerializer<TState> states, BinaryRecords format, IKeptRules? rules)
{
    private volatile bool _isNeeded;

    /// <summary>True once this process has read a record of the type with unknown members. Until then, a write needs no step.</summary>
    public bool IsNeeded => _isNeeded;

    /// <summary>Call it for each record that another build has written, without its format byte.</summary>
    public void Notice(in ReadOnlySequence<byte> body)
    {
        if (!_isNeeded && rules is not null && format.MayHaveUnknown(typeof(TState), body.Whole().Span))
            _isNeeded = true;
    }

    public bool MayHaveUnknown(in ReadOnlySequence<byte> record) =>
        _isNeeded && record.Length > 1 && record.FirstSpan[0] == FieldWriter.Format
        && format.MayHaveUnknown(typeof(TState), record.Whole().Span[1..]);

    /// <summary>For the leader's thread. The record may be overwritten afterwards.</summary>
    /// <param name="value">What was read from the record.</param>
    /// <param name="key">Starts with the <see cref="StateKey"/>.</param>
    public KeptMembers? Find(in ReadOnlySequence<byte> record, TState value, ReadOnlySpan<byte> key, string provider) =>
        MayHaveUnknown(record) ? KeptMembers.Find(format, record.Slice(1).ToArray(), value, rules!.Find(StateOf(key, provider))) : null;

    /// <inheritdoc cref="Find"/>
    public async ValueTask<KeptMembers?> FindAsync(
        ReadOnlyMemory<byte> record, TState value, byte[] key, string provider, CancellationToken cancellationToken)
    {
        if (!MayHaveUnknown(new(record)))
            return null;
        var found = await rules!.FindAsync(StateOf(key, provider), cancellationToken).ConfigureAwait(false);
        return KeptMembers.Find(format, record[1..], value, found);
    }

    /// <summary>Returns the record to store.</summary>
    /// <exception cref="ArgumentException">A value would get lost.</exception>
    public ReadOnlyMemory<byte> AddTo(ReadOnlyMemory<byte> written, TState value, KeptMembers? kept)
    {
        if (kept is null)
            return written;
        byte[] record = [FieldWriter.Format, .. kept.AddTo(written[1..], value).Span];
        return TryRead(record, key: default, out _) ? record : kept.GiveUp(written);
    }

    /// <summary>For a write without the objects of the stored record. Its items are then recognized by their content.</summary>
    /// <param name="stored">Empty if there is no record. An unreadable one is replaced as a whole.</param>
    /// <exception cref="ArgumentException">A value would get lost.</exception>
    public async ValueTask<ReadOnlyMemory<byte>> AddToAsync(
        ReadOnlyMemory<byte> written, ReadOnlyMemory<byte> stored, byte[] key, string provider, CancellationToken cancellationToken)
    {
        if (!MayHaveUnknown(new(stored)) || !TryRead(stored, key, out var before) || !TryRead(written, key, out var after))
            return written;
        return AddTo(written, after, await FindAsync(stored, before, key, provider, cancellationToken).ConfigureAwait(false));
    }

    public bool TryRead(ReadOnlyMemory<byte> record, ReadOnlySpan<byte> key, out TState value)
    {
        try
        {
            value = states.Deserialize(new(record), key);
            return true;
        }
        catch (UnreadableStateException)
        {
            value = default!;
            return false;
        }
    }

    private static KeptState StateOf(ReadOnlySpan<byte> key, string provider)
    {
        var (grain, name) = StateKey.Decode(key);
        return new(grain, name, provider);
    }
}
