using System.Diagnostics;
using System.Text.Json;
using Orleans.Configuration;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Cli.Tests.Sql;

[Trait("Takes", "medium")]
public sealed class OutputTests(SqlSilos silos) : IClassFixture<SqlSilos>
{
    [Fact]
    public async Task A_table_aligns_its_columns_and_shows_control_characters_as_text()
    {
        await silos.Grains(0).GetGrain<ITicketGrain>("t-1").Put(new() { Title = "\e[2J\n", Cost = 12.50m });
        await silos.Grains(0).GetGrain<ITicketGrain>("t-2").Put(new() { Title = "日本", Cost = -1 });

        var result = await silos.SqlAsync("SELECT Title, Cost, Assignee AS \"\a\" FROM ticket ORDER BY _key", "--prefix", "t-");

        Assert.Equal(
            """
            Title             Cost  \u0007
            ---------------  -----  ------
            \u001b[2J\u000a  12.50    NULL
            日本             -1.00    NULL
            (2 rows)
            """,
            result.Output);
    }

    [Theory]
    [InlineData("=1+1", "'=1+1")]
    [InlineData(" @SUM(A1)", "' @SUM(A1)")]
    [InlineData("-5", "'-5")]
    [InlineData("\tx", "\"'\tx\"")]
    [InlineData("a,\"b\"\nc", "\"a,\"\"b\"\"\nc\"")]
    [InlineData("\e[2J", @"\u001b[2J")]
    public async Task A_text_in_CSV_is_no_formula_as_a_value_or_as_a_name(string text, string cell)
    {
        var result = await silos.SqlAsync($"SELECT {SqlText.Literal(text)} AS {SqlText.Name(text)}, -5 AS n, NULL AS z, '' AS e", "--csv");

        Assert.Equal($"{cell},n,z,e\n{cell},-5,,\"\"", result.Output);
    }

    [Fact]
    public async Task JSON_is_valid_and_printable_with_any_number_and_text()
    {
        var result = await silos.SqlAsync("SELECT 'nan'::DOUBLE AS a, -0.5::DECIMAL(38,38) AS b, 'NaN \"-.5' || chr(155) AS c", "--json");

        var row = JsonElement.Parse(result.Output);
        Assert.Equal("NaN", row.GetProperty("a").GetString());
        Assert.Equal(-0.5, row.GetProperty("b").GetDouble());
        Assert.Equal("NaN \"-.5\u009b", row.GetProperty("c").GetString());
        Assert.DoesNotContain('\u009b', result.Output);
    }

    [Fact]
    public async Task The_list_of_tables_has_each_stored_member_with_its_type()
    {
        var result = await silos.SqlAsync("--tables", "--csv");

        Assert.Equal(
            """
            ticket,_key,VARCHAR
            ticket,Title,VARCHAR
            ticket,Status,VARCHAR
            ticket,Assignee,BIGINT
            ticket,Cost,DECIMAL
            ticket,Created,TIMESTAMPTZ
            ticket,Tags,VARCHAR[]
            ticket,Comments,"STRUCT(Author VARCHAR, Hours DECIMAL)[]"
            ticket,Priority,INTEGER
            """.Split('\n'),
            result.Output.Split('\n').Where(line => line.StartsWith("ticket,", StringComparison.Ordinal)));
        Assert.Contains("everything.bytes,Shape,JSON\n", result.Output, StringComparison.Ordinal);
        Assert.Contains("node,Next,JSON\n", result.Output, StringComparison.Ordinal);
        Assert.Contains("everything.items cannot be queried. It is a collection", result.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Statements_that_are_no_queries_print_their_results()
    {
        Assert.Contains("READ_JSON", await silos.QueryAsync("EXPLAIN FROM agent"), StringComparison.Ordinal);
        Assert.Equal("0\n1", await silos.QueryAsync("CALL range(2)"));
    }

    /// <summary>The tool treats SIGTERM like Ctrl+C. A test that runs in the background could not send the latter.</summary>
    [Theory]
    [InlineData("TERM")]
    [InlineData("KILL")]
    public async Task A_signal_ends_a_query_and_its_private_folder_is_removed_by_the_next_command_at_the_latest(string name)
    {
        if (OperatingSystem.IsWindows())
        {
            Assert.Skip("It needs signals.");
            return;
        }

        using var scratch = new TestFolder();
        using var marks = new TestFolder();
        var query = $"COPY agent TO {SqlText.Literal(marks.Sub("begun.csv"))}; SELECT sum(hash(range)) FROM range(100000000000000)";
        var start = new ProcessStartInfo(
            "dotnet", [Path.Combine(AppContext.BaseDirectory, "orleans-replication.dll"), "sql", query, "--at", silos.At, "--scratch", scratch.Path])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            Environment = { [RemoteCommand.TokenVariable] = SqlSilos.TokenOf(OperatorRole.Reader) },
        };
        using var tool = Process.Start(start)!;
        try
        {
            Assert.Equal("rows", await tool.StandardOutput.ReadLineAsync());
            var folder = Assert.Single(Directory.GetDirectories(scratch.Path));
            Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute, File.GetUnixFileMode(folder));

            await RunAnotherCommandAsync();
            Assert.True(Directory.Exists(folder), "Another command has deleted the folder of a running query.");

            using var signal = Process.Start("sh", ["-c", $"kill -{name} {tool.Id}"]);
            await tool.WaitForExitAsync();
        }
        finally
        {
            tool.Kill();
        }

        Assert.NotEqual(0, tool.ExitCode);
        if (name == "KILL")
            await RunAnotherCommandAsync();
        Assert.Empty(Directory.GetFileSystemEntries(scratch.Path));

        async Task RunAnotherCommandAsync() =>
            Assert.Equal(0, (await silos.RunAsync(OperatorRole.Reader, ["state", "list", "--scratch", scratch.Path])).Code);
    }
}
