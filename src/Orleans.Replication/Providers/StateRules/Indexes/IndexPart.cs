using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;

namespace Orleans.Replication.Providers.StateRules.Indexes;

/// <summary>What one group has of an index.</summary>
/// <param name="Header">Null if the group lacks the index.</param>
/// <param name="Positions">The positions of the entries that were asked for.</param>
/// <param name="Gap">Why entries may be missing; null if none is.</param>
internal sealed record IndexPart(IndexHeader? Header, List<byte[]> Positions, string? Gap)
{
    /// <summary>The group's version at which the positions were read.</summary>
    public long Version { get; private init; }

    /// <summary>The lowest version among the entries that were read; the maximum if there are none.</summary>
    public long OldestVersion { get; private init; }

    public static string NotCreated(string group) =>
        $"Group '{group}' does not have it yet. It is created once all silos with replicas declare it, and no migration "
        + "copies its states. 'orleans-replication indexes' shows what it waits for.";

    /// <summary>Reads one snapshot of a group. It refuses the read if it would refuse one of the states.</summary>
    /// <param name="entries">Null to read no entries.</param>
    public static async Task<IndexPart> ReadAsync(
        IGroupClient group, IndexHeader index, RecordRange? entries, CancellationToken cancellationToken)
    {
        var status = new Status(group.Name, index);
        List<byte[]> positions = [];
        var counter = 0L;
        var oldest = long.MaxValue;
        await foreach (var page in group.ScanAsync(status.ScanWith(entries), cancellationToken).ConfigureAwait(false))
        {
            counter = page.Counter;
            foreach (var record in page.Records)
            {
                if (status.TryRead(record))
                    continue;
                positions.Add(record.Key[index.Keys.PrefixBytes..].ToArray());
                oldest = Math.Min(oldest, record.Version);
            }
        }

        return new(status.Header, status.HasEntries ? positions : [], status.Gap) { Version = counter, OldestVersion = oldest };
    }

    /// <summary>Like <see cref="ReadAsync"/>, but the group counts the entries. Only one page is in memory at a time.</summary>
    /// <param name="accept">Receives the <see cref="Gap"/> before each page is added. It throws to end the count.</param>
    public static async Task CountAsync(
        IGroupClient group, IndexHeader index, RecordRange entries, IndexTally tally, Action<string?> accept,
        CancellationToken cancellationToken)
    {
        var status = new Status(group.Name, index);
        var scan = status.ScanWith(entries with { Counting = tally.Counting });
        await foreach (var page in group.ScanAsync(scan, cancellationToken).ConfigureAwait(false))
        {
            foreach (var record in page.Records)
                status.TryRead(record);
            accept(status.Gap);
            if (!status.HasEntries)
                return;
            foreach (var count in page.Counts)
                tally.Add(count);
        }
    }

    /// <summary>Finds out whether a group's entries are complete, from its header and its first skipped state.</summary>
    private sealed class Status(string group, IndexHeader index)
    {
        private readonly RecordRange _head = RecordRange.Key(index.Keys.Header);
        private readonly RecordRange _selector = RecordRange.Key(index.Keys.Selector);
        private readonly RecordRange _skipped = RecordRange.Prefix(index.Keys.Skipped([])) with { MaxRecords = 1 };
        private IndexHeader? _stored;
        private string? _skipReason;
        private bool _hasOtherSelector;

        public IndexHeader? Header => _stored?.Id == index.Id ? _stored : null;

        /// <summary>False if the entries are wrong, or of another index.</summary>
        public bool HasEntries => Header is { Phase: IndexPhase.Ready or IndexPhase.Building };

        public string? Gap => Header switch
        {
            null => _stored is null ? NotCreated(group) : $"Group '{group}' has another index with this name.",
            { Phase: IndexPhase.Ready } when _hasOtherSelector =>
                $"Group '{group}' has the keys of another selector than this silo declares. Finish the rollout.",
            { Phase: IndexPhase.Ready } => _skipReason is null or RepairMark.OfSelector ? _skipReason : $"It has skipped a state. {_skipReason}",
            { Phase: IndexPhase.Building } header => $"It is being built: group '{group}' has read {header.Done} records. Retry later.",
            _ => $"Group '{group}' erases it, for a rebuild or after a rollback. It returns if all silos declare it.",
        };

        /// <summary>The entries come last, so that a long count fails at its start if the index is incomplete.</summary>
        public RecordScan ScanWith(RecordRange? entries) =>
            new(IndexTable.TableName, entries is { } wanted ? [_head, _selector, _skipped, wanted] : [_head, _selector, _skipped])
            {
                Subject = index.Source.Sample,
            };

        /// <returns>False if the record is an entry.</returns>
        public bool TryRead(ScannedRecord record)
        {
            if (record.Key.Span.SequenceEqual(_head.First.Span))
                _stored = IndexHeader.Decode(record.Key.Span, record.Value, record.Version);
            else if (record.Key.Span.SequenceEqual(_selector.First.Span))
                _hasOtherSelector = index.Selector.Contradicts(SelectorCode.Decode(record.Value));
            else if (record.Key.Span.StartsWith(_skipped.First.Span))
                _skipReason = FieldReader.Record(record.Value).Text();
            else
                return false;
            return true;
        }
    }
}
