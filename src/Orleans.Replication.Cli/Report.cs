using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Serialization;
using Orleans.Replication.Model;
using Spectre.Console;

namespace Orleans.Replication.Cli;

/// <summary>Writes the output of a command: text and tables for people, or JSON for scripts.</summary>
internal sealed class Report(TextWriter output, bool json, bool escapes)
{
    private const int WidthOfNoTerminal = 220;

    private static readonly JsonSerializerOptions Indented = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.CamelCase,
        WriteIndented = true,
        Converters = { new JsonStringEnumConverter(JsonNamingPolicy.CamelCase) },
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    private static readonly JsonSerializerOptions OneLine = new(Indented) { WriteIndented = false, MaxDepth = 1100 };

    private readonly IAnsiConsole _console = NewConsole(output);

    /// <summary>Writes a single result.</summary>
    /// <param name="result">The result, written as JSON for scripts.</param>
    /// <param name="tell">Writes the result for people.</param>
    public void Write(object result, Action<Report> tell)
    {
        if (json)
            output.WriteLine(Escape(JsonSerializer.Serialize(result, Indented)));
        else
            tell(this);
    }

    /// <summary>Writes one of many results. As JSON, each result is one line.</summary>
    public void WriteLine(object result, Func<string> tell) =>
        output.WriteLine(json ? Escape(JsonSerializer.Serialize(result, OneLine)) : tell());

    /// <summary>Returns JSON as the output needs it (<see cref="Tool.EscapesJson"/>).</summary>
    public string Escape(string text) => escapes ? AsciiJson.Escape(text) : text;

    public void Line(string text) => output.WriteLine(UserText.PrintableLines(text));

    public void Table(string[] columns, IEnumerable<string[]> rows)
    {
        var table = new Table().Border(TableBorder.Rounded);
        foreach (var column in columns)
            table.AddColumn(new TableColumn(Markup.Escape(column)));
        foreach (var row in rows)
            table.AddRow([.. row.Select(cell => new Text(UserText.PrintableLines(cell)))]);
        _console.Write(table);
    }

    private static IAnsiConsole NewConsole(TextWriter output)
    {
        var console = AnsiConsole.Create(new AnsiConsoleSettings { Out = new AnsiConsoleOutput(output) });
        if (Console.IsOutputRedirected)
            console.Profile.Width = WidthOfNoTerminal;
        return console;
    }
}

/// <summary>The exit codes of the tool. Scripts depend on them: do not change them.</summary>
internal static class ExitCodes
{
    public const int Done = 0;

    /// <summary>The command failed. The message describes any changes that were made.</summary>
    public const int NotDone = 1;

    public const int WrongArguments = 2;

    /// <summary>A verification found damage.</summary>
    public const int Damaged = 3;

    /// <summary>The silo cannot be reached, or cannot complete the request now.</summary>
    public const int Unavailable = 4;
}
