using System.Text.Json;
using Orleans.Replication.Data;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Cli;

/// <summary>
/// The file of <c>--grains</c>. Each line is a grain id, or a line of a dry run, which selects only its own entry. A line that
/// names no entry of the backups is an error, so a file that was misread selects nothing by accident.
/// </summary>
internal sealed class GrainList
{
    private readonly Dictionary<GrainId, List<GrainLine>> _grains = [];

    /// <summary>The numbers of the lines that have selected no entry so far.</summary>
    private readonly HashSet<int> _unused = [];

    public bool IsEmpty => _grains.Count == 0;

    /// <summary>Names the lines that select nothing; null if there is none. Read it after the whole selection.</summary>
    public string? Unused => _unused.Count == 0
        ? null
        : $"{_unused.Count:N0} lines of --grains select nothing, the first in line {_unused.Min()}. Their entries are the same in both "
            + "backups, or another option, such as --type, leaves them out.";

    /// <param name="map">Knows the grain types with a slash.</param>
    /// <exception cref="ArgumentException">The file is missing, or a line is invalid.</exception>
    public static GrainList Read(FileInfo file, DataMap map)
    {
        if (!file.Exists)
            throw new ArgumentException($"There is no file '{file.FullName}'.");
        var list = new GrainList();
        foreach (var (index, text) in File.ReadLines(file.FullName).Index())
        {
            try
            {
                if (GrainLine.Parse(index + 1, SavedText.Line(text).Trim()) is { } line)
                    list.Add(ListedText.ParseGrain(line.Id, map), line);
            }
            catch (Exception error) when (error is ArgumentException or FormatException or JsonException or InvalidOperationException)
            {
                throw new ArgumentException(
                    $"Line {index + 1} of --grains is neither a grain id nor a line of a dry run. {error.Message}", error);
            }
        }

        return list;
    }

    public bool Selects(EntryId entry)
    {
        var lines = LinesOf(entry);
        _unused.ExceptWith(lines.Select(line => line.Number));
        return lines.Count > 0;
    }

    /// <summary>An operator who removes a member from a line wants to keep its value, but a line selects its whole entry.</summary>
    /// <param name="paths">All values of <c>--member</c>.</param>
    /// <param name="due">Those that would go back in this entry.</param>
    /// <exception cref="ArgumentException">The lines of the entry show some members, but not one that would go back.</exception>
    public void RequireShown(EntryId entry, IReadOnlyList<string> paths, IEnumerable<string> due)
    {
        var lines = LinesOf(entry).FindAll(line => paths.Any(line.Shows));
        if (lines.Count > 0 && due.FirstOrDefault(path => !lines.Exists(line => line.Shows(path))) is { } hidden)
        {
            throw new ArgumentException(
                $"Line {lines[0].Number} of --grains does not show '{hidden}', which would go back too. To choose other grains for "
                + "each member, run the command once for each --member, with a list of its own.");
        }
    }

    /// <summary>Call it after all entries were offered to <see cref="Selects"/>.</summary>
    /// <exception cref="ArgumentException">A line names an entry that is in none of the backups.</exception>
    public async Task RequireKnownAsync(EntryReader good, EntryReader bad, CancellationToken cancellationToken)
    {
        foreach (var (grain, lines) in _grains)
        {
            foreach (var line in lines.Where(one => _unused.Contains(one.Number)))
            {
                var entries = good.ReadAsync(new(), grain, withValues: false, cancellationToken)
                    .Concat(bad.ReadAsync(new(), grain, withValues: false, cancellationToken));
                if (await entries.AnyAsync(found => line.Selects(found.Entry), cancellationToken).ConfigureAwait(false))
                    continue;
                throw new ArgumentException(
                    $"Line {line.Number} of --grains names '{string.Join(' ', [line.Id, .. line.Entry])}', which neither backup has. "
                    + "Correct or remove that line. Save the file as UTF-8, with the tabs of the dry run.");
            }
        }
    }

    private List<GrainLine> LinesOf(EntryId entry) => _grains.GetValueOrDefault(entry.Grain)?.FindAll(line => line.Selects(entry)) ?? [];

    private void Add(GrainId grain, GrainLine line)
    {
        if (!_grains.TryGetValue(grain, out var lines))
            _grains[grain] = lines = [];
        lines.Add(line);
        _unused.Add(line.Number);
    }
}
