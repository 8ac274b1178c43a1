using Orleans.Replication.Data;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Raft.Backups;
using Orleans.Runtime;

namespace Orleans.Replication.Cli;

/// <summary>Compares the entries of a grain with those at the point before, and prints the differences.</summary>
/// <param name="grain">The grain id as it was typed.</param>
/// <param name="filter">Has only a provider and a name.</param>
internal sealed class GrainHistory(string grain, StateFilter filter, ShownValues values, Report report)
{
    private const int MaxValueCharacters = 160;

    private Dictionary<EntryId, SeenEntry> _entries = [];

    /// <summary>The points that were read.</summary>
    public List<PointFile> Points { get; } = [];

    /// <summary>True if the grain had an entry at one of them.</summary>
    public bool HasEntries { get; private set; }

    /// <summary>The providers at the last of them.</summary>
    public DataMap? Map { get; private set; }

    /// <summary>The grain id, as the catalog of that point splits it.</summary>
    public GrainId? Grain { get; private set; }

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
            {
                seen.Value = before.Value;
                continue;
            }

            var records = source.RecordsOf(seen.Head, cancellationToken);
            seen.Value = seen.IsCollection
                ? null
                : await values.ShowAsync(reader, records, cancellationToken).ConfigureAwait(false);
            Print(file, Points.Count == 0 ? "first" : before is null ? "created" : "changed", entry, before, seen);
        }

        foreach (var entry in _entries.Keys.Except(entries.Keys))
            Print(file, "deleted", entry, _entries[entry], seen: null);
        _entries = entries;
        Points.Add(file);
        HasEntries |= entries.Count > 0;
        Map = reader.Map;
        Grain = id;
    }

    /// <summary>Returns the last column of a change, and the lines under it.</summary>
    private static (string Summary, List<string> Details) Describe(SeenEntry? before, SeenEntry? seen)
    {
        if (seen is null)
            return ("none", [$"was: {Summarize(before!)}"]);
        if (before is null || seen.IsCollection)
            return (Summarize(seen), []);

        var differences = new ValueDifferences(before.Value, seen.Value);
        var lines = differences.Lines;
        if (differences.Count > lines.Count)
            lines.Add($"and {differences.Count - lines.Count:N0} more. --json has the whole values.");
        var summary = differences.Count switch
        {
            0 => "other bytes, but no member differs",
            1 => "1 difference",
            var count => $"{count:N0} differences",
        };
        return (summary, lines);
    }

    private static string Summarize(SeenEntry seen) => seen.Head.Layout.CountItems(seen.Head.Record.Value) switch
    {
        1 => "1 item",
        { } items => $"{items:N0} items",
        _ when seen.IsCollection => $"{seen.Head.Layout.SizeOf(seen.Head.Record):N0} bytes",
        _ => ValueText.Of(ShownValues.TreeOf(seen.Value), MaxValueCharacters),
    };

    private void Print(PointFile file, string change, EntryId entry, SeenEntry? before, SeenEntry? seen)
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
            seen?.Value,
            Items = items,
            Bytes = seen is { IsCollection: true } && items is null ? seen.Head.Layout.SizeOf(seen.Head.Record) : default(long?),
        };
        report.WriteLine(line, () =>
        {
            var (summary, details) = Describe(before, seen);
            var head = string.Join(
                '\t',
                line.Time,
                line.After is null ? change : $"{change} after {line.After}",
                ListedText.Of(entry.Name),
                DataFiles.Printable(entry.Provider),
                summary);
            return string.Join($"{Environment.NewLine}  ", details.Prepend(head));
        });
    }
}
