using System.Text.Json;
using System.Text.RegularExpressions;
using Orleans.Replication.Data;
using Orleans.Runtime;

namespace Orleans.Replication.Cli;

/// <summary>
/// The file of <c>--grains</c>. Each line is a grain id, or a line of a dry run, which selects only its own entry. A line that
/// names no grain of the backups is an error, so a file that was misread selects nothing by accident.
/// </summary>
internal sealed partial class GrainList
{
    private readonly Dictionary<GrainId, List<Listed>> _grains = [];

    /// <summary>The grains that have an entry which differs between the backups.</summary>
    private readonly HashSet<GrainId> _found = [];

    public bool IsEmpty => _grains.Count == 0;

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
                if (FieldsOf(text.Trim().TrimStart('\uFEFF')) is [[_, ..] id, .. var rest])
                    list.Add(ListedText.ParseGrain(id, map), new(index + 1, id, rest));
            }
            catch (Exception error) when (error is ArgumentException or FormatException or JsonException or InvalidOperationException)
            {
                throw new ArgumentException($"Line {index + 1} of --grains is neither a grain id nor a line of a dry run. {error.Message}", error);
            }
        }

        return list;
    }

    public bool Selects(EntryId entry)
    {
        if (!_grains.TryGetValue(entry.Grain, out var lines))
            return false;
        _found.Add(entry.Grain);
        return lines.Exists(line => line.Selects(entry));
    }

    /// <summary>Call it after all entries were offered to <see cref="Selects"/>.</summary>
    /// <exception cref="ArgumentException">A listed grain is in none of the backups.</exception>
    public async Task RequireKnownAsync(EntryReader good, EntryReader bad, CancellationToken cancellationToken)
    {
        foreach (var (grain, lines) in _grains.Where(one => !_found.Contains(one.Key)))
        {
            var entries = good.ReadAsync(new(), grain, withValues: false, cancellationToken)
                .Concat(bad.ReadAsync(new(), grain, withValues: false, cancellationToken));
            if (!await entries.AnyAsync(cancellationToken).ConfigureAwait(false))
            {
                throw new ArgumentException(
                    $"Line {lines[0].Number} of --grains names '{lines[0].Id}', which neither backup has. Correct or remove that line. "
                    + "Save the file as UTF-8, with the tabs of the dry run.");
            }
        }
    }

    /// <returns>The grain id, and the name and the provider if the line has them. Nothing for a line that selects nothing.</returns>
    private static string[] FieldsOf(string line)
    {
        if (line is ['{', ..])
        {
            using var json = JsonDocument.Parse(line, new() { MaxDepth = ShownValues.OneLine.MaxDepth });
            string? Field(string name) => json.RootElement.TryGetProperty(name, out var value) ? value.GetString() : null;
            return Field("grain") is not { } grain ? []
                : (Field("name"), Field("provider")) is ({ } name, { } provider) ? [grain, ListedText.Of(name), provider]
                : [grain];
        }

        if (Remark().IsMatch(line))
            return [];

        // A spreadsheet saves the tabs as commas or semicolons, and an editor may turn them into spaces.
        if (Step().Match(line) is not { Success: true } step)
            return [Unquote(line.Split('\t')[0])];
        var separator = step.Groups["separator"].Value;
        var options = separator == " " ? StringSplitOptions.RemoveEmptyEntries : StringSplitOptions.None;
        var fields = Array.ConvertAll(line[step.Length..].Split(separator, options), field => Unquote(field.Trim()));
        return fields is [var id, var stateName, var place, ..] && place.Contains('/', StringComparison.Ordinal)
            ? [id, stateName, place]
            : [.. fields.Take(1)];
    }

    private static string Unquote(string field) =>
        field is ['"', .. var inner, '"'] ? inner.Replace("\"\"", "\"", StringComparison.Ordinal) : field;

    /// <summary>An empty line, a comment, a value of <c>--values</c>, or the last line of a dry run.</summary>
    [GeneratedRegex("""^(?:[",;\s]*$|\#|(?:to|bad):\s|"?Nothing[ ]was[ ]written\.)""")]
    private static partial Regex Remark();

    [GeneratedRegex("""^"?(?:put back|delete|done|changed|kept|in doubt|deleted|not exact)"?(?<separator>[\t,; ])""")]
    private static partial Regex Step();

    private void Add(GrainId grain, Listed line)
    {
        if (!_grains.TryGetValue(grain, out var lines))
            _grains[grain] = lines = [];
        lines.Add(line);
    }

    /// <param name="Entry">The name and the provider as they are printed; empty for all entries of the grain.</param>
    private sealed record Listed(int Number, string Id, string[] Entry)
    {
        public bool Selects(EntryId entry) =>
            Entry is not [var name, var provider] || (name == ListedText.Of(entry.Name) && provider == DataFiles.Printable(entry.Provider));
    }
}
