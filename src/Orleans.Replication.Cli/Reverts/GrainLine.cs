using System.Text.Json;
using System.Text.RegularExpressions;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary>One line of a <see cref="GrainList"/>: a grain id, or a line of a dry run as text or JSON.</summary>
/// <param name="Entry">The name and the provider as they are printed; empty for all entries of the grain.</param>
/// <param name="Members">The text that has the members of a dry run, each followed by a colon.</param>
internal sealed partial record GrainLine(int Number, string Id, string[] Entry, string Members)
{
    private const string Steps = "put back|delete|done|changed|kept|in doubt|deleted|not exact";

    /// <returns>Null for a line that selects nothing.</returns>
    /// <exception cref="FormatException">The line has more than one grain, or has lost its tabs.</exception>
    public static GrainLine? Parse(int number, string line)
    {
        if (line is ['{', ..])
            return ParseJson(number, line);
        if (Remark().IsMatch(line))
            return null;

        if (Step().Match(line) is not { Success: true } step)
        {
            if (StepWithoutTab().IsMatch(line))
                throw new FormatException("Keep the tabs of the dry run between its columns, and add no quotes.");
            return line.Contains('\t', StringComparison.Ordinal)
                ? throw new FormatException("Write each id on a line of its own.")
                : new(number, line, [], "");
        }

        var rest = line[step.Length..];
        if (JoinedStep().IsMatch(rest))
            throw new FormatException("It has two lines of a dry run.");
        var fields = rest.Split('\t', StringSplitOptions.TrimEntries);
        return fields switch
        {
            [] or ["", ..] => throw new FormatException("It has no grain id."),
            [var id, var name, var provider, .. var members] when provider.Contains('/', StringComparison.Ordinal) =>
                new(number, id, [name, provider], string.Join('\t', members)),
            [var id, ..] => new(number, id, [], ""),
        };
    }

    public bool Selects(EntryId entry) =>
        Entry is not [var name, var provider] || (name == ListedText.Of(entry.Name) && provider == DataFiles.Printable(entry.Provider));

    /// <remarks>Quotes do not count, because a spreadsheet doubles them.</remarks>
    public bool Shows(string path) =>
        WithoutQuotes(Members).Contains($"{WithoutQuotes(DataFiles.Printable(path))}: ", StringComparison.Ordinal);

    private static GrainLine? ParseJson(int number, string line)
    {
        using var json = JsonDocument.Parse(line, new() { MaxDepth = ShownValues.OneLine.MaxDepth });
        if (Field(json.RootElement, "grain") is not { } grain)
            return null;
        if ((Field(json.RootElement, "name"), Field(json.RootElement, "provider")) is not ({ } name, { } provider))
            return new(number, grain, [], "");
        var members = json.RootElement.TryGetProperty("members", out var list)
            ? string.Concat(list.EnumerateArray().Select(member => $"{DataFiles.Printable(Field(member, "path") ?? "")}: "))
            : "";
        return new(number, grain, [ListedText.Of(name), provider], members);

        static string? Field(JsonElement owner, string name) => owner.TryGetProperty(name, out var value) ? value.GetString() : null;
    }

    private static string WithoutQuotes(string text) => text.Replace("\"", "", StringComparison.Ordinal);

    /// <summary>An empty line, a comment, a value of <c>--values</c>, or the last line of a dry run.</summary>
    [GeneratedRegex("""^(?:$|\#|(?:to|bad):\s|"?Nothing[ ]was[ ]written\.)""")]
    private static partial Regex Remark();

    [GeneratedRegex($@"^(?:{Steps})\t")]
    private static partial Regex Step();

    /// <summary>A step that a spreadsheet or an editor has saved in another way.</summary>
    [GeneratedRegex($"""^"?(?:{Steps})[",; ]""")]
    private static partial Regex StepWithoutTab();

    /// <summary>A step with its grain, name and provider. A printed value has no tab.</summary>
    [GeneratedRegex($@"(?:{Steps})\t[^\t]*/[^\t]*\t[^\t]*\t[^\t]*/")]
    private static partial Regex JoinedStep();
}
