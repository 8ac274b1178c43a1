using Orleans.Configuration;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Cli.Tests.Sql;

/// <summary>What cannot be answered rightly is an error that says what to do. It is never a shorter result.</summary>
[Trait("Takes", "medium")]
public sealed class RefusalTests(SqlSilos silos) : IClassFixture<SqlSilos>
{
    [Fact]
    public async Task An_unreadable_state_is_an_error_that_names_its_grain()
    {
        await silos.ImportAsync(
            """{"grain":"ticket/bad-1","name":"ticket","value":{"Title":"good"}}""",
            """{"grain":"ticket/bad-2","name":"ticket","value":{"Priority":"high"}}""");

        AssertRefused(await silos.SqlAsync("SELECT count(*) FROM ticket"), ExitCodes.NotDone, "'ticket' of grain ticket/bad-2 cannot become a row");

        // A column with the name of that table does not read it.
        Assert.Equal("0", await silos.QueryAsync("SELECT count(*) AS ticket FROM agent ORDER BY ticket"));
    }

    [Fact]
    public async Task A_cycle_is_an_error_that_names_its_grain()
    {
        var node = new Node { Next = new() };
        node.Next.Next = node;
        await silos.Grains(0).GetGrain<INodeGrain>("ring").Put(node);

        AssertRefused(await silos.SqlAsync("SELECT count(*) FROM node"), ExitCodes.NotDone, "grain node/ring cannot become a row. It has a cycle");
    }

    [Fact]
    public async Task Decimals_that_fit_in_no_column_are_an_error_that_names_both_grains()
    {
        await silos.Grains(0).GetGrain<ITicketGrain>("wide-1").Put(new() { Cost = 100_000_000_000m });
        await silos.Grains(0).GetGrain<ITicketGrain>("wide-2").Put(new() { Cost = 1m / 3 });

        AssertRefused(
            await silos.SqlAsync("SELECT sum(Cost) FROM ticket", "--prefix", "wide-"), ExitCodes.NotDone,
            "Grain ticket/wide-1 has 12 digits before the point, and grain ticket/wide-2 has 28 after it");
        Assert.Equal("0.3333333333333333333333333333", await silos.QueryAsync("SELECT sum(Cost) FROM ticket", "--prefix", "wide-2"));
    }

    [Theory]
    [InlineData("FROM tickets", 2, "There is no table 'tickets'. The nearest known table is 'ticket'.")]
    [InlineData("FROM everything.txt", 2, "The nearest known table is 'everything.text'.")]
    [InlineData("FROM everything", 2, "has several states. Name one of these tables: everything.bytes, everything.count,")]
    [InlineData("FROM everything.items", 1, "It is a collection")]
    [InlineData("SELECT * FROM order", 2, "in double quotes: \"order\"")]
    [InlineData("SELECT Emial FROM agent", 2, "Candidate bindings: \"Email\"")]
    [InlineData("SELECT 1,\n 'x'::INT", 1, "LINE 2:")]
    [InlineData("DELETE FROM agent", 2, "Can only delete from base table")]
    [InlineData("-- nothing", 2, "The query is empty.")]
    [InlineData("SET enable_external_access = true", 1, "external access")]
    public async Task A_wrong_query_is_explained(string query, int code, string message) =>
        AssertRefused(await silos.SqlAsync($" {query}"), code, message);

    [Fact]
    public async Task No_extension_is_installed_or_loaded()
    {
        using var folder = new TestFolder();

        AssertRefused(await silos.SqlAsync($"INSTALL spatial FROM {SqlText.Literal(folder.Path)}"), 2, "'sql' loads no extensions");
        Assert.Equal(
            "false,false,false",
            await silos.QueryAsync(
                "SELECT current_setting('autoinstall_known_extensions'), current_setting('autoload_known_extensions'), "
                + "current_setting('enable_external_access')"));
    }

    [Fact]
    public async Task A_prefix_that_no_key_can_have_is_refused() =>
        AssertRefused(await silos.SqlAsync("FROM agent", "--prefix", "x"), 2, "Each key is an integer in upper-case hexadecimal");

    [Fact]
    public async Task A_monitor_may_not_query() =>
        AssertRefused(await silos.RunAsync(OperatorRole.Monitor, ["sql", "FROM agent"]), ExitCodes.NotDone, "this command needs Reader");

    [Fact]
    public async Task The_audit_has_the_table_and_the_number_of_rows_but_not_the_query()
    {
        await silos.Grains(0).GetGrain<ITicketGrain>("audit-1").Put(new());

        await silos.QueryAsync("FROM ticket WHERE Title <> 'a secret'", "--prefix", "audit-");

        const string Line = "Reader (Reader): sql 'ticket' of type ticket with the prefix audit-: done, 1 entry";
        Assert.Contains(silos.Audit, line => line.StartsWith(Line, StringComparison.Ordinal));
        Assert.DoesNotContain(silos.Audit, line => line.Contains("a secret", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_silo_that_does_not_know_the_request_must_be_updated()
    {
        var token = TokenText.Read(SqlSilos.TokenOf(OperatorRole.Administrator));
        var settings = new DialSettings(SiloSeeds.Parse([silos.At]), null, token, TimeSpan.FromSeconds(30));
        await using var client = await AdminClient.ConnectAsync(new(), settings, ReplicationGroups.Default, CancellationToken.None);

        var error = await Assert.ThrowsAsync<AdminException>(() => client.AskRowsAsync(new(), rows: null, CancellationToken.None));

        Assert.Contains("does not know the request. Update the silo.", error.Message, StringComparison.Ordinal);
    }

    private static void AssertRefused(ToolResult result, int code, string message)
    {
        Assert.True(result.Error.Contains(message, StringComparison.Ordinal), result.Error);
        Assert.Equal((code, ""), (result.Code, result.Output));
    }
}
