using System.Text.Json.Nodes;
using Orleans.Replication.Data;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary>Compares the entries of a grain with those at the point before, and prints the differences.</summary>
/// <param name="grain">The grain id as it was typed.</param>
/// <param name="filter">Has only a provider and a name.</param>
internal sealed class GrainHistory(string grain, StateFilter filter, ShownValues values, Report report)
{
    private Dictionary<EntryId, SeenEntry> _entries = [];

    /// <summary>The points that were read.</summary>
    public List<PointFile> Points { get; } = [];

    /// <summary>True if the grain had an entry at one of them.</summary>
    public bool HasEntries { get; private set; }

    /// <summary>The providers at the last of them.</summary>
    public DataMap? Map { get; private set; }

    /// <exception cref="InvalidDataException">A file is damaged. Nothing was printed.</exception>
    /// <exception cref="ArgumentException">The grain id is invalid.</exception>
    public async Task AddAsync(PointFile file, EntryReader reader, CancellationToken cancellationToken)
    {
        var id = GrainKeys.Of(ListedText.ParseGrain(grain)) ?? reader.Map.ParseGrain(ListedText.Parse(grain));
        var source = new GrainEntries(reader, id, filter);

        // A cluster that has continued from an older disk uses etags again, in another chain.
        var follows = Points.Count > 0 && file.Previous?.Id == Points[^1].Id;
        var entries = await source.ReadAsync(follows ? _entries : null, cancellationToken).ConfigureAwait(false);
        foreach (var (entry, seen) in entries)
        {
            var before = _entries.GetValueOrDefault(entry);
            if (before?.Digest == seen.Digest)
                continue;
            var records = source.RecordsOf(seen.Head, cancellationToken);
            var value = seen.IsCollection
                ? null
                : await values.ShowAsync(reader, records, cancellationToken).ConfigureAwait(false);
            Print(file, Points.Count == 0 ? "first" : before is null ? "created" : "changed", entry, seen, value);
        }

        foreach (var entry in _entries.Keys.Except(entries.Keys))
            Print(file, "deleted", entry, seen: null, value: null);
        _entries = entries;
        Points.Add(file);
        HasEntries |= entries.Count > 0;
        Map = reader.Map;
    }

    private void Print(PointFile file, string change, EntryId entry, SeenEntry? seen, JsonNode? value)
    {
        var items = seen?.Head.Layout.CountItems(seen.Head.Record.Value);
        var line = new
        {
            Time = PointFolder.Show(file.Time),
            Point = file.Name,
            Change = change,
            After = Points.Count == 0 ? null : PointFolder.Show(Points[^1].Time),
            Grain = ListedText.Of(entry.Grain),
            entry.Name,
            entry.Provider,
            Etag = seen is null ? null : VersionETag.Format(seen.Head.Record.Version),
            Value = value,
            Items = items,
            Bytes = seen is { IsCollection: true } && items is null ? seen.Head.Layout.SizeOf(seen.Head.Record) : default(long?),
        };
        report.WriteLine(line, () => string.Join(
            '\t',
            line.Time,
            line.After is null ? change : $"{change} after {line.After}",
            ListedText.Of(entry.Name),
            DataFiles.Printable(entry.Provider),
            line switch
            {
                { Items: 1 } => "1 item",
                { Items: not null } => $"{items:N0} items",
                { Bytes: not null } => $"{line.Bytes:N0} bytes",
                _ => ShownValues.Format(value),
            }));
    }
}
