using System.Buffers;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using Orleans.Replication.Model;
using Spectre.Console;

namespace Orleans.Replication.Cli;

internal enum ResultForm
{
    Table,
    Csv,
    Json,
}

internal sealed record ResultColumn(string Name, bool IsNumber);

/// <summary>The result of a statement, in a file with one JSON object for each row. The members are in the order of the columns.</summary>
internal sealed record SqlResult(string Path, ResultColumn[] Columns)
{
    /// <summary>Stores a result whose values are texts.</summary>
    public static SqlResult Write(string path, string[] columns, IEnumerable<string?[]> rows)
    {
        File.WriteAllLines(path, rows.Select(row => $"{{{string.Join(',', columns.Zip(row, MemberOf))}}}"));
        return new(path, Array.ConvertAll(columns, name => new ResultColumn(name, IsNumber: false)));
    }

    /// <summary>Stores a result that is one number.</summary>
    public static SqlResult Write(string path, string column, long number)
    {
        File.WriteAllText(path, $"{{{MemberOf(column, number)}}}\n");
        return new(path, [new(column, IsNumber: true)]);
    }

    public IEnumerable<string?[]> ReadRows() => File.ReadLines(Path).Select(line =>
    {
        using var row = JsonDocument.Parse(line);
        return row.RootElement.EnumerateObject().Select(cell => cell.Value.ValueKind == JsonValueKind.Null ? null : cell.Value.ToString()).ToArray();
    });

    private static string MemberOf<T>(string name, T value) => $"{JsonSerializer.Serialize(name)}:{JsonSerializer.Serialize(value)}";
}

/// <summary>Prints results in constant memory. A value or a column name never acts on a terminal, or as a formula in a spreadsheet.</summary>
/// <param name="escapesJson">See <see cref="Tool.EscapesJson"/>.</param>
internal sealed partial class ResultPrinter(Stream output, ResultForm form, bool escapesJson)
{
    /// <summary>A longer value is printed in full, and moves the rest of its line. So it does not widen all other lines.</summary>
    private const int MaxColumnWidth = 60;

    private static readonly SearchValues<char> NeedQuotes = SearchValues.Create(",;\"\r\n\t");

    public void Print(SqlResult result, CancellationToken cancellationToken)
    {
        var lines = form switch
        {
            ResultForm.Json => File.ReadLines(result.Path).Select(AsJson),
            ResultForm.Csv => AsCsv(result),
            _ => AsTable(result, cancellationToken),
        };
        using var writer = new StreamWriter(output, new UTF8Encoding(encoderShouldEmitUTF8Identifier: false), 64 << 10, leaveOpen: true);
        foreach (var line in lines)
        {
            cancellationToken.ThrowIfCancellationRequested();
            writer.WriteLine(line);
        }
    }

    private static IEnumerable<string> AsCsv(SqlResult result) => result.ReadRows()
        .Select(row => string.Join(',', row.Select((cell, at) => result.Columns[at].IsNumber ? cell : CsvCell(cell))))
        .Prepend(string.Join(',', result.Columns.Select(column => CsvCell(column.Name))));

    /// <summary>NULL is an empty cell, and an empty text is two quotes.</summary>
    private static string? CsvCell(string? value)
    {
        if (value is null)
            return null;
        var text = UserText.PrintableLines(value);
        if (text is ['\t' or '\r' or '\n', ..] || text.AsSpan().TrimStart() is ['=' or '+' or '-' or '@' or '＝' or '＋' or '－' or '＠', ..])
            text = $"'{text}";
        return text.Length == 0 || text.AsSpan().ContainsAny(NeedQuotes) ? $"\"{text.Replace("\"", "\"\"", StringComparison.Ordinal)}\"" : text;
    }

    /// <summary>Reads the rows twice: for the widths of the columns, and for the lines.</summary>
    private static IEnumerable<string> AsTable(SqlResult result, CancellationToken cancellationToken)
    {
        var header = Array.ConvertAll(result.Columns, column => UserText.Printable(column.Name));
        var rows = result.ReadRows().Select(row => Array.ConvertAll(row, cell => cell is null ? "NULL" : UserText.Printable(cell)));
        var widths = new int[header.Length];
        var count = -1L;
        foreach (var row in rows.Prepend(header))
        {
            cancellationToken.ThrowIfCancellationRequested();
            count++;
            for (var at = 0; at < row.Length; at++)
                widths[at] = Math.Clamp(WidthOf(row[at]), widths[at], MaxColumnWidth);
        }

        var rule = Array.ConvertAll(widths, width => new string('-', width));
        foreach (var row in rows.Prepend(rule).Prepend(header))
            yield return string.Join("  ", row.Select(Pad)).TrimEnd(' ');
        yield return count == 1 ? "(1 row)" : $"({count:N0} rows)";

        string Pad(string cell, int at)
        {
            var padding = new string(' ', Math.Max(0, widths[at] - WidthOf(cell)));
            return result.Columns[at].IsNumber ? padding + cell : cell + padding;
        }
    }

    private static int WidthOf(string text) => Ascii.IsValid(text) ? text.Length : text.GetCellWidth();

    /// <summary>DuckDB writes NaN and the infinities without quotes, and some fractions without their 0. JSON allows neither.</summary>
    private string AsJson(string line)
    {
        var valid = !MayHaveInvalidNumber().IsMatch(line) ? line : TextOrInvalidNumber().Replace(
            line, token => token.Value[0] == '"' ? token.Value : token.Value == "." ? "0." : $"\"{token.Value}\"");
        var printable = UserText.Printable(valid);
        return escapesJson ? AsciiJson.Escape(printable) : printable;
    }

    [GeneratedRegex(@"NaN|Infinity|[-:,\[]\.")]
    private static partial Regex MayHaveInvalidNumber();

    [GeneratedRegex("""["](?>[^"\\]+|\\.)*["]|NaN|-?Infinity|(?<![0-9])\.""")]
    private static partial Regex TextOrInvalidNumber();
}
