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
    private static readonly bool HasMembers = Type.GetTypeCode(typeof(TState)) == TypeCode.Object && typeof(TState) != typeof(byte[]);

    private volatile bool _hasNoticed;

    /// <summary>True once this process has read a record of the type with unknown members. Until then, a read needs no step.</summary>
    public bool HasNoticed => _hasNoticed;

    /// <summary>Call it for each record that another build has written, without its format byte.</summary>
    public void Notice(in ReadOnlySequence<byte> body)
    {
        if (!_hasNoticed && MayHaveUnknownIn(body.Whole().Span))
            _hasNoticed = true;
    }

    /// <summary>True if a write must look at the stored record. For a state that no grain class declares, only a read shows that.</summary>
    /// <param name="key">Starts with the <see cref="StateKey"/>.</param>
    public bool MustLook(ReadOnlySpan<byte> key, string provider) =>
        _hasNoticed || (HasMembers && rules?.MayHaveOtherMembers(StateOf(key, provider), typeof(TState)) == true);

    public bool MayHaveUnknown(in ReadOnlySequence<byte> record) =>
        record.Length > 1 && record.FirstSpan[0] == FieldWriter.Format && MayHaveUnknownIn(record.Whole().Span[1..]);

    /// <summary>For the leader's thread. The record may be overwritten afterwards.</summary>
    /// <param name="value">What was read from the record.</param>
    /// <param name="key">Starts with the <see cref="StateKey"/>.</param>
    public KeptMembers? Find(in ReadOnlySequence<byte> record, TState value, ReadOnlySpan<byte> key, string provider) =>
        _hasNoticed && MayHaveUnknown(record)
            ? KeptMembers.Find(format, record.Slice(1).ToArray(), value, rules!.Find(StateOf(key, provider)))
            : null;

    /// <inheritdoc cref="Find"/>
    public ValueTask<KeptMembers?> FindAsync(
        ReadOnlyMemory<byte> record, TState value, byte[] key, string provider, CancellationToken cancellationToken) =>
        _hasNoticed && MayHaveUnknown(new(record))
            ? KeptMembers.FindAsync(format, record[1..], value, rules!, StateOf(key, provider), cancellationToken)
            : default;

    /// <summary>Returns the record to store.</summary>
    /// <exception cref="ArgumentException">A value would get lost.</exception>
    public ReadOnlyMemory<byte> AddTo(ReadOnlyMemory<byte> written, TState value, KeptMembers? kept, StateOrigin origin = StateOrigin.Unknown)
    {
        if (kept is null)
            return written;
        byte[] record = [FieldWriter.Format, .. kept.AddTo(written[1..], value, origin).Span];
        return TryRead(record, key: default, out _) ? record : kept.GiveUp(written);
    }

    /// <summary>For a write without the objects of the stored record. Its items are then recognized by their content.</summary>
    /// <param name="stored">Empty if there is no record. An unreadable one is replaced as a whole.</param>
    /// <exception cref="ArgumentException">A value would get lost.</exception>
    public async ValueTask<ReadOnlyMemory<byte>> AddToAsync(
        ReadOnlyMemory<byte> written, ReadOnlyMemory<byte> stored, StateOrigin origin, byte[] key, string provider,
        CancellationToken cancellationToken)
    {
        if (!MayHaveUnknown(new(stored)) || !TryRead(stored, key, out var before) || !TryRead(written, key, out var after))
            return written;
        return AddTo(written, after, await FindAsync(stored, before, key, provider, cancellationToken).ConfigureAwait(false), origin);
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

    private bool MayHaveUnknownIn(ReadOnlySpan<byte> body) => rules is not null && format.MayHaveUnknown(typeof(TState), body);

    private static KeptState StateOf(ReadOnlySpan<byte> key, string provider)
    {
        var (grain, name) = StateKey.Decode(key);
        return new(grain, name, provider);
    }
}
