using System.CommandLine;
using Spectre.Console;

namespace Orleans.Replication.Cli;

/// <summary><c>sql</c>: answers a query over the states of all grains. The silos send plain rows, and DuckDB runs in the tool.</summary>
internal sealed class SqlCommand : DataCommand
{
    private readonly Argument<string> _query = DataFiles.Verbatim(
        "QUERY", "Statements in DuckDB's SQL, or - for the standard input. A table is TYPE.STATE, or TYPE if the grain type has one state.");

    private readonly Option<bool> _tables = new("--tables") { Description = "Lists the tables and their columns." };
    private readonly Option<bool> _csv = new("--csv") { Description = "Writes CSV. A text that looks like a formula gets a ' in front." };
    private readonly Option<bool> _partial = new("--partial") { Description = "Answers without migrated rows whose grain is not certain." };
    private readonly Option<string?> _prefix = DataFiles.VerbatimOption(
        "--prefix", "TEXT", "Reads only grains whose key starts with this text, in each table of the query.");

    public SqlCommand() : base("sql", "Answers an SQL query over the states of all grains, while the cluster serves. It changes nothing.")
    {
        _query.Arity = ArgumentArity.ZeroOrOne;
        Scratch.Description = "The folder for the rows, and for what does not fit in memory. Default: the system's temporary folder.";
        Arguments.Add(_query);
        foreach (var option in (Option[])[_tables, _csv, _prefix, _partial, Scratch])
            Options.Add(option);
    }

    protected override bool OnlyPrints => true;

    protected override async Task<int> RunAsync(ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        if (arguments.GetValue(_tables) == (arguments.GetValue(_query) is not null))
            throw new ArgumentException("Give one query, in quotes, or --tables. For example: sql \"SELECT count(*) FROM cart\"");
        if (arguments.GetValue(_csv) && arguments.GetValue<bool>("--json"))
            throw new ArgumentException("Choose --csv or --json, not both.");
        try
        {
            return await base.RunAsync(arguments, report, cancellationToken).ConfigureAwait(false);
        }
        catch (QueryException error)
        {
            // It passes the base class, which would join the lines of its message.
            throw new AdminException(error.IsMistake ? ExitCodes.WrongArguments : ExitCodes.NotDone, error.Message, error);
        }
        catch (OperationCanceledException error) when (!Tool.Of(arguments).OutputClosed.IsCancellationRequested)
        {
            throw new AdminException(ExitCodes.NotDone, "Interrupted.", error);
        }
    }

    protected override async Task<int> AskAsync(AdminClient client, ParseResult arguments, Report report, CancellationToken cancellationToken)
    {
        var tool = Tool.Of(arguments);
        var form = arguments.GetValue(_csv) ? ResultForm.Csv : arguments.GetValue<bool>("--json") ? ResultForm.Json : ResultForm.Table;
        var printer = new ResultPrinter(tool.OpenOutput(), form, tool.EscapesJson);
        using var folder = new ScratchFolder(arguments.GetValue(Scratch)?.FullName);
        List<string> notes = [];
        var prefix = ListedText.Parse(arguments.GetValue(_prefix) ?? "");
        var silos = new TableSource(client, prefix, arguments.GetValue(_partial) ? notes.Add : null);
        await using var closing = silos.ConfigureAwait(false);
        if (arguments.GetValue(_query) is not { } query)
        {
            printer.Print(await ListAsync(silos, folder, arguments, cancellationToken).ConfigureAwait(false), cancellationToken);
            return ExitCodes.Done;
        }

        if (query == DataFiles.Standard)
            query = await Console.In.ReadToEndAsync(cancellationToken).ConfigureAwait(false);
        var statements = SqlText.Split(query);
        if (statements.Count == 0)
            throw new ArgumentException("The query is empty.");
        using var engine = SqlEngine.Open(folder);
        var names = new TableNames(await silos.ListAsync(withColumns: false, cancellationToken).ConfigureAwait(false));
        var session = new SqlSession(engine, silos, names, folder, hasKeyAlias: SqlText.Qualifies(query, owner: null, "key"));
        foreach (var statement in statements)
        {
            var result = await WithStatusAsync(show => session.RunAsync(statement, form, show, cancellationToken)).ConfigureAwait(false);
            if (result is not null)
                printer.Print(result, cancellationToken);
        }

        foreach (var note in notes.Append(session.DescribeMoment()).Where(note => note.Length > 0))
            Note(arguments, note);
        return ExitCodes.Done;
    }

    private static async Task<SqlResult> ListAsync(
        TableSource silos, ScratchFolder folder, ParseResult arguments, CancellationToken cancellationToken)
    {
        var tables = await silos.ListAsync(withColumns: true, cancellationToken).ConfigureAwait(false);
        var names = new TableNames(tables);
        List<string?[]> rows = [];
        foreach (var listed in tables)
        {
            var table = await silos.DescribeAsync(listed, cancellationToken).ConfigureAwait(false);
            if (table.Problem.Length > 0)
                Note(arguments, $"{names.NameOf(table)} cannot be queried. {table.Problem}");
            rows.AddRange(table.Columns.Select(column => (string?[])[names.NameOf(table), column.Name, SqlTypes.Shown(column.Type)]));
        }

        return SqlResult.Write(folder.NewPath(), ["table", "column", "type"], rows);
    }

    /// <summary>Runs work that describes its current step. A terminal shows that text meanwhile.</summary>
    private static Task<SqlResult?> WithStatusAsync(Func<Action<string>, Task<SqlResult?>> work)
    {
        if (!DataFiles.ShowsProgress)
            return work(_ => { });
        return DataFiles.CreateErrorConsole().Status()
            .StartAsync("Running the query", context => work(text => context.Status = Markup.Escape(DataFiles.Printable(text))));
    }
}
