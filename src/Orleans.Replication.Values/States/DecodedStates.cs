using System.Buffers;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Serialization.States;

/// <summary>
/// The objects of an immutable state type that this process has decoded recently, so that all users of a version share one.
/// Thread-safe.
/// </summary>
/// <remarks>An object is found by its bytes. So it cannot be taken for a state of another group, or from before a restore.</remarks>
internal sealed class DecodedStates<TState>
{
    private const int Slots = 1024;

    private readonly HeapBudget.Share _share = DecodedStates.AllTypes.Join();
    private readonly Entry?[] _entries = new Entry?[Slots];

    /// <summary>Returns the object for a record. Callers that need the same new version wait for one of them to decode it.</summary>
    /// <param name="key">The key of the state. Only its newest version is kept.</param>
    /// <param name="version">The version of the record.</param>
    /// <param name="body">The serialized state. Its memory must never change.</param>
    /// <param name="states">Decodes the state.</param>
    public TState Get(ReadOnlySpan<byte> key, long version, in ReadOnlySequence<byte> body, StateSerializer<TState> states)
    {
        var hash = ByteKeyComparer.Instance.GetHashCode(key);
        ref var slot = ref _entries[(uint)hash % Slots];
        while (true)
        {
            var known = Volatile.Read(ref slot);
            if (known is not null && known.Hash == hash && known.Version >= version)
                return known.Version == version && known.Has(body)
                    ? known.GetValue(key, states) : Miss(ref slot, known, key, body, states);
            if (!_share.HasRoomFor(body.Length - (known?.Body.Length ?? 0)) && !TryMakeRoom(body.Length))
                return states.DeserializeBody(body, key);
            var added = new Entry(hash, version, body);
            if (Replace(ref slot, known, added))
                return added.GetValue(key, states);
        }
    }

    /// <summary>Decodes an older version, or a state of another group. That one gets the slot if it comes again and again.</summary>
    private TState Miss(
        ref Entry? slot, Entry known, ReadOnlySpan<byte> key, in ReadOnlySequence<byte> body, StateSerializer<TState> states)
    {
        const int MaxMisses = 64;
        if (++known.Misses > MaxMisses)
            Replace(ref slot, known, null);
        return states.DeserializeBody(body, key);
    }

    private bool TryMakeRoom(long bytes)
    {
        for (var (i, start) = (0, Random.Shared.Next(Slots)); i < Slots && bytes <= _share.Limit && !_share.HasRoomFor(bytes); i++)
        {
            ref var slot = ref _entries[(start + i) % Slots];
            Replace(ref slot, Volatile.Read(ref slot), null);
        }

        return _share.HasRoomFor(bytes);
    }

    private bool Replace(ref Entry? slot, Entry? known, Entry? next)
    {
        if (Interlocked.CompareExchange(ref slot, next, known) != known)
            return false;
        _share.Add((next?.Body.Length ?? 0) - (known?.Body.Length ?? 0));
        return true;
    }

    private sealed class Entry(int hash, long version, ReadOnlySequence<byte> body)
    {
        private readonly Lock _decoding = new();
        private volatile bool _isDecoded;
        private TState? _value;

        public int Hash => hash;

        public long Version => version;

        public ReadOnlySequence<byte> Body => body;

        public int Misses { get; set; }

        public bool Has(in ReadOnlySequence<byte> other) => body.Length == other.Length
            && (body.Start.Equals(other.Start) || body.Whole().Span.SequenceEqual(other.Whole().Span));

        public TState GetValue(ReadOnlySpan<byte> key, StateSerializer<TState> states)
        {
            if (_isDecoded)
                return _value!;
            lock (_decoding)
            {
                if (!_isDecoded)
                    (_value, _isDecoded) = (states.DeserializeBody(body, key), true);
                return _value!;
            }
        }
    }
}

/// <summary>The budget of <see cref="DecodedStates{TState}"/>.</summary>
internal static class DecodedStates
{
    /// <summary>Counts the size of the records. The objects need several times as much.</summary>
    public static HeapBudget AllTypes { get; } = new(() => Math.Min(HeapBudget.HeapBytes / 64, 32 << 20));
}
