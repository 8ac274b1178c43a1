using System.Globalization;
using System.Text.RegularExpressions;
using Orleans.Replication.Cluster.Messages;

namespace Orleans.Replication.Cli;

/// <summary>
/// Runs the statements of one command. A table is read from the silos when DuckDB misses it, and only once. So a column or a keyword with
/// the name of a table reads nothing.
/// </summary>
/// <param name="hasKeyAlias">True to give each table the column <c>key</c> too, unless its class has such a member.</param>
internal sealed partial class SqlSession(SqlEngine engine, TableSource silos, TableNames names, ScratchFolder folder, bool hasKeyAlias)
{
    private const string Running = "Running the query";

    private readonly Dictionary<StateTable, FetchedTable> _fetched = [];
    private readonly HashSet<TableName> _views = [];

    /// <param name="show">Receives a description of the current step.</param>
    /// <returns>Null for a statement without a result, such as <c>SET</c>.</returns>
    /// <exception cref="QueryException">The statement is wrong, or has failed.</exception>
    public async Task<SqlResult?> RunAsync(string statement, ResultForm form, Action<string> show, CancellationToken cancellationToken)
    {
        if (SqlText.VerbOf(statement) is "INSTALL" or "FORCE" or "LOAD")
            throw new ArgumentException("'sql' loads no extensions. JSON, Parquet and time zones are built in.");
        while (true)
        {
            try
            {
                show(Running);
                return await TryAsync(statement, form, cancellationToken).ConfigureAwait(false);
            }
            catch (QueryException error) when (MissingTable().Match(error.Message) is { Success: true } missing)
            {
                // DuckDB looks up the tables before it runs a statement, so the failed attempt has done nothing.
                if (names.Find(missing.Groups["name"].Value, statement).FirstOrDefault(_views.Add) is not { } name)
                    throw;
                await CreateViewAsync(name, show, cancellationToken).ConfigureAwait(false);
            }
            catch (QueryException error) when (UnexpectedWord().Match(error.Message).Groups["word"].Value is var word && names.HasWord(word))
            {
                throw new QueryException($"{error.Message}\nWrite a name that is also a keyword in double quotes: {SqlText.Name(word)}", error);
            }
        }
    }

    /// <summary>Returns a note on whether the rows so far are of one moment; empty for one table from one state of one group.</summary>
    public string DescribeMoment()
    {
        var moments = _fetched.Values.SelectMany(table => table.Rows.Moments).Distinct().ToList();
        if (moments.Count <= 1)
            return _fetched.Count > 1 ? "The tables are of one moment." : "";
        var groups = moments.DistinctBy(moment => moment.Group).Count();
        var reason = groups > 1 ? $"they are from {groups} groups or shards" : "the group has changed while they were read";
        return $"The rows may not be of one moment, because {reason}. They have all writes from before the query, and may have later ones.";
    }

    private static string Wrap(string statement) => $"(\n{statement}\n)";

    private async Task<SqlResult?> TryAsync(string statement, ResultForm form, CancellationToken cancellationToken)
    {
        if (await DescribeAsync(statement, cancellationToken).ConfigureAwait(false) is { } columns)
            return await QueryAsync(statement, columns, form, cancellationToken).ConfigureAwait(false);
        if (SqlText.VerbOf(statement) == "COPY")
        {
            var count = await engine.ExecuteAsync(statement, cancellationToken).ConfigureAwait(false);
            return SqlResult.Write(folder.NewPath(), "rows", count);
        }

        var (headers, rows) = await engine.ReadAsync(statement, cancellationToken).ConfigureAwait(false);
        if (headers is ["explain_key", "explain_value"])
            return SqlResult.Write(folder.NewPath(), ["plan"], rows.SelectMany(row => row[1]!.Split('\n')).Select(line => (string?[])[line]));
        return headers is [] or ["Success"] or ["Count"] ? null : SqlResult.Write(folder.NewPath(), headers, rows);
    }

    /// <returns>Null if the statement is not a query, or is wrong. Its own run then gives the error with the right position.</returns>
    private async Task<ResultColumn[]?> DescribeAsync(string statement, CancellationToken cancellationToken)
    {
        try
        {
            var (_, rows) = await engine.ReadAsync($"DESCRIBE SELECT * FROM {Wrap(statement)}", cancellationToken).ConfigureAwait(false);
            return [.. rows.Select(row => new ResultColumn(row[0]!, NumberType().IsMatch(row[1]!)))];
        }
        catch (QueryException)
        {
            return null;
        }
    }

    /// <summary>DuckDB writes the result to a file. So it formats each value itself, and a result of any size needs little memory.</summary>
    private async Task<SqlResult> QueryAsync(string statement, ResultColumn[] columns, ResultForm form, CancellationToken cancellationToken)
    {
        var path = folder.NewPath();
        var texts = Enumerable.Range(1, columns.Length).Select(number => FormattableString.Invariant($"#{number}::VARCHAR AS c{number}"));
        var selection = form == ResultForm.Json ? "*" : string.Join(", ", texts);
        try
        {
            var copy = $"COPY (SELECT {selection} FROM {Wrap(statement)}) TO {SqlText.Literal(path)} (FORMAT json)";
            await engine.ExecuteAsync(copy, cancellationToken).ConfigureAwait(false);
            return new(path, columns);
        }
        catch (QueryException error)
        {
            // The statement begins in the second line of what DuckDB has run.
            throw new QueryException(LineNumber().Replace(error.Message, OneLess), error);
        }

        static string OneLess(Match line) => (int.Parse(line.Value, CultureInfo.InvariantCulture) - 1).ToString(CultureInfo.InvariantCulture);
    }

    private async Task CreateViewAsync(TableName name, Action<string> show, CancellationToken cancellationToken)
    {
        var table = names.NameOf(name.Table);
        if (!_fetched.TryGetValue(name.Table, out var fetched))
        {
            show($"Reading {table}");
            fetched = await silos.FetchAsync(name.Table, table, folder.NewPath(), Progressed, cancellationToken).ConfigureAwait(false);
            _fetched.Add(name.Table, fetched);
        }

        var sql = TableView.Define(name, fetched, table, hasKeyAlias);
        await engine.ExecuteAsync(sql, cancellationToken).ConfigureAwait(false);

        void Progressed(long rows) => show($"Reading {table}: {rows:N0} states");
    }

    [GeneratedRegex("""\ACatalog Error: Table with name (?:"(?<name>.+?)" does not exist because|(?<name>.+?) does not exist!)""")]
    private static partial Regex MissingTable();

    [GeneratedRegex("""\AParser Error: syntax error at or near "(?<word>\w+)["]""")]
    private static partial Regex UnexpectedWord();

    [GeneratedRegex(@"\A(?:U?(?:TINY|SMALL|BIG|HUGE)INT|U?INTEGER|BIGNUM|FLOAT|DOUBLE|DECIMAL\(\d+, ?\d+\))\z")]
    private static partial Regex NumberType();

    [GeneratedRegex(@"(?<=^LINE )[0-9]{1,9}(?=: )", RegexOptions.Multiline)]
    private static partial Regex LineNumber();
}
