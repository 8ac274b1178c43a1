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
        var (head, skipped) =
            (RecordRange.Key(index.Keys.Header), RecordRange.Prefix(index.Keys.Skipped([])) with { MaxRecords = 1 });
        var scan = new RecordScan(IndexTable.TableName, entries is { } wanted ? [head, wanted, skipped] : [head, skipped])
        {
            Subject = index.Source.Sample,
        };
        var (header, positions, gap) = (default(IndexHeader), new List<byte[]>(), default(string));
        var counter = 0L;
        var oldest = long.MaxValue;
        await foreach (var page in group.ScanAsync(scan, cancellationToken).ConfigureAwait(false))
        {
            counter = page.Counter;
            foreach (var (key, version, value, _) in page.Records)
            {
                if (key.Span.SequenceEqual(head.First.Span))
                {
                    header = IndexHeader.Decode(key.Span, value, version);
                }
                else if (key.Span.StartsWith(skipped.First.Span))
                {
                    gap = $"It has skipped a state. {FieldReader.Record(value).Text()}";
                }
                else
                {
                    positions.Add(key[index.Keys.PrefixBytes..].ToArray());
                    oldest = Math.Min(oldest, version);
                }
            }
        }

        IndexPart part = header switch
        {
            null => new(null, [], NotCreated(group.Name)),
            _ when header.Id != index.Id => new(null, [], $"Group '{group.Name}' has another index with this name."),
            { Phase: IndexPhase.Ready } => new(header, positions, gap),
            { Phase: IndexPhase.Building } => new(
                header, positions, $"It is being built: group '{group.Name}' has read {header.Done} records. Retry later."),
            _ => new(header, [],
                $"Group '{group.Name}' erases it, for a rebuild or after a rollback. It returns if all silos declare it."),
        };
        return part with { Version = counter, OldestVersion = oldest };
    }
}
