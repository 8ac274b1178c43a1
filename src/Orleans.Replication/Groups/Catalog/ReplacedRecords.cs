using Orleans.Replication.Raft;
using Orleans.Replication.Raft.StateMachine;

namespace Orleans.Replication.Groups.Catalog;

/// <summary>
/// A table as its readers see it while a replacement settles: the ranges that have not settled come from the
/// <see cref="ReplacementTable"/>. Everything is read from one pinned state, so this also works on a backup.
/// </summary>
internal sealed class ReplacedRecords(IStateReader table, IStateReader copies, Replacement copy) : IStateReader
{
    /// <summary>Returns the records of a table. Every read of the parts of an entry must start here.</summary>
    public static IStateReader Of(PinnedState pin, string table)
    {
        if (DataKinds.OfTable(table) is not { HasParts: true })
            return pin.Table(table);
        var copies = pin.Table(ReplacementTable.TableName);
        return ReplacementTable.Find(copies, ReplacementTable.CurrentKey) is { Version: > 0 } copy && copy.Table == table
            ? new ReplacedRecords(pin.Table(table), copies, copy)
            : pin.Table(table);
    }

    /// <summary>Like <see cref="RaftGroup.OpenSnapshot"/>, with the records of <see cref="Of"/>.</summary>
    public static IStateSnapshot Open(RaftGroup group, string table) =>
        DataKinds.OfTable(table) is { HasParts: true } && group.Tables.Any(known => known.Name == table)
            ? new Snapshot(group.Pin(), table)
            : group.OpenSnapshot(table);

    public bool TryGet(ReadOnlySpan<byte> key, out StateRecord record)
    {
        if (!copy.HasInRest(key))
            return table.TryGet(key, out record);
        var exists = copies.TryGet([.. ReplacementTable.PartsOf(copy.Id), .. key], out var part);
        record = exists ? new(part.Value, copy.Version) : default;
        return exists;
    }

    public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Scan(ReadOnlyMemory<byte> prefix) =>
        StateKeys.EndOfPrefix(prefix.Span) is { } end ? ScanRange(prefix, end) : ScanRange(prefix, null);

    public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanRange(ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end)
    {
        IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> rows = [];
        foreach (var range in copy.Rest)
        {
            var from = IsBefore(first, range.First.Memory) ? range.First.Memory : first;
            var to = IsBefore(range.End.Memory, end) ? range.End.Memory : end!.Value;
            if (IsBefore(from, to))
                (rows, first) = (rows.Concat(Settled(first, from)).Concat(ReplacementTable.ScanParts(copies, copy, from, to)), to);
        }

        return rows.Concat(Settled(first, end));
    }

    private static bool IsBefore(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte>? end) =>
        end is not { } bound || key.Span.SequenceCompareTo(bound.Span) < 0;

    private IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Settled(ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end) =>
        IsBefore(first, end) ? table.ScanRange(first, end) : [];

    private sealed class Snapshot(PinnedState pin, string name) : IStateSnapshot
    {
        private IStateReader Records => field ??= Of(pin, name);

        public bool TryGet(ReadOnlySpan<byte> key, out StateRecord record) => Records.TryGet(key, out record);

        public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> Scan(ReadOnlyMemory<byte> prefix) => Records.Scan(prefix);

        public IEnumerable<KeyValuePair<ReadOnlyMemory<byte>, StateRecord>> ScanRange(
            ReadOnlyMemory<byte> first, ReadOnlyMemory<byte>? end) => Records.ScanRange(first, end);

        public void Dispose() => pin.Dispose();
    }
}
