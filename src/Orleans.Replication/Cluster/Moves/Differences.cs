using Orleans.Replication.Groups;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Cluster.Moves;

/// <summary>
/// Compares the records of one source group with their copies in the targets, by key and version, in slices of limited size.
/// So the first copy and a resumed one are the same, and no state is pinned for long. The caller must also send each record
/// that changes after the first slice has begun. After a failure, the comparison continues where it was.
/// </summary>
/// <param name="layout">The move.</param>
/// <param name="source">The position of the source group.</param>
/// <param name="targets">The target groups; null for one that has no record from this source.</param>
internal sealed class Differences(MoveLayout layout, int source, IReadOnlyList<IGroupClient?> targets)
{
    private const int SliceBytes = 16 << 20;

    /// <summary>What a record counts in a slice, without its key and its value.</summary>
    private const int OverheadBytes = 256;

    /// <summary>The number of keys that are read ahead, from all targets together.</summary>
    private const int MaxKeysAhead = 32 << 10;

    private int _table;
    private Cursor[]? _cursors;
    private ReadOnlyMemory<byte>? _last;
    private long _left;

    /// <summary>The number of records of the source that were compared.</summary>
    public long Records { get; private set; }

    /// <summary>The size of these records.</summary>
    public long Bytes { get; private set; }

    /// <summary>Compares the next slice.</summary>
    /// <param name="pin">The source.</param>
    /// <param name="keys">Receives the keys that may differ, with the prefix of their table.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <returns>True if all records have been compared.</returns>
    /// <exception cref="ReplicationException">A target has not answered.</exception>
    public async Task<bool> CompareAsync(PinnedState pin, ISet<byte[]> keys, CancellationToken cancellationToken)
    {
        for (_left = SliceBytes; _table < layout.Tables.Count; (_table, _cursors, _last) = (_table + 1, null, null))
        {
            var table = layout.Tables[_table];
            var range = table.After(_last);
            _cursors ??= [.. targets.Select(target => new Cursor(target, table, MaxKeysAhead / targets.Count))];
            foreach (var (key, record) in pin.Table(table.Name).ScanRange(range.First, range.End))
            {
                var cursor = _cursors[table.ShardOf(key.Span, targets.Count)];
                if (!await PassAsync(cursor, table, key, keys, cancellationToken).ConfigureAwait(false))
                    return false;
                var (copy, length) = (cursor.Take(key.Span), record.Value.Length);

                // A large record is written in parts, which all have its version.
                if (copy?.Version != record.Version || copy.Value.Length != length)
                    keys.Add([.. table.Prefix, .. key.Span]);
                (_last, Records, Bytes) = (key, Records + 1, Bytes + key.Length + length);
                _left -= key.Length + length + OverheadBytes;
            }

            foreach (var cursor in _cursors)
            {
                if (!await PassAsync(cursor, table, end: null, keys, cancellationToken).ConfigureAwait(false))
                    return false;
            }
        }

        return true;
    }

    /// <summary>Passes the copies before a key. The source did not have them when it was read.</summary>
    /// <returns>False at the end of the slice.</returns>
    private async ValueTask<bool> PassAsync(
        Cursor cursor, MovedTable table, ReadOnlyMemory<byte>? end, ISet<byte[]> keys, CancellationToken cancellationToken)
    {
        while (_left > 0)
        {
            if (await cursor.PeekAsync(cancellationToken).ConfigureAwait(false) is not { Key: var key }
                || (end is { } bound && key.Span.SequenceCompareTo(bound.Span) >= 0))
                return true;
            cursor.Take(key.Span);
            _left -= key.Length + OverheadBytes;
            if (table.ShardOf(key.Span, layout.Sources.Count) == source)
                keys.Add([.. table.Prefix, .. key.Span]);
        }

        return false;
    }

    /// <summary>Reads the keys of a target in order, one page at a time. Keeps no scan open.</summary>
    private sealed class Cursor(IGroupClient? target, MovedTable table, int pageRecords)
    {
        private Queue<ScannedRecord> _page = [];
        private ReadOnlyMemory<byte>? _last;
        private bool _isAtEnd = target is null;

        public async ValueTask<ScannedRecord?> PeekAsync(CancellationToken cancellationToken)
        {
            if (_page.Count == 0 && !_isAtEnd)
            {
                var page = await target!.ScanAsync(table.ScanKeys(_last, pageRecords), cancellationToken)
                    .FirstAsync(cancellationToken).ConfigureAwait(false);
                (_page, _isAtEnd) = (new(page.Records), page.IsLast && page.Records.Count < pageRecords);
                if (page.Records is [.., var last])
                    _last = last.Key;
            }

            return _page.TryPeek(out var next) ? next : null;
        }

        /// <summary>Removes the next record, if it has this key.</summary>
        public ScannedRecord? Take(ReadOnlySpan<byte> key) =>
            _page.TryPeek(out var next) && next.Key.Span.SequenceEqual(key) ? _page.Dequeue() : null;
    }
}
