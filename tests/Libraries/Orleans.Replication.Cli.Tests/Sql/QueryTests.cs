using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Tests.Silos;
using Orleans.Runtime;
using Orleans.Storage;

namespace Orleans.Replication.Cli.Tests.Sql;

/// <summary>A query gets what the grains have. Each test has keys with a prefix of its own, or a grain type of its own.</summary>
[Trait("Takes", "medium")]
public sealed class QueryTests(SqlSilos silos) : IClassFixture<SqlSilos>
{
    private IGrainFactory Grains => silos.Grains(0);

    [Fact]
    public async Task Defaults_and_lists_can_be_queried_although_JSON_leaves_them_out_or_wraps_them()
    {
        await PutAsync("a-1", new() { Tags = ["vip", "bug"], Priority = 0 });
        await PutAsync("a-2", new() { Comments = [new("ann", 1.5m), new("bob", 0.25m)] });
        await PutAsync("a-3", new() { Status = Status.Closed, Assignee = 1, Tags = ["bug"] });

        Assert.Equal("Open,2", await AskAsync("SELECT Status, count(*) FROM ticket WHERE Assignee IS NULL GROUP BY ALL"));
        Assert.Equal("a-1,0", await AskAsync("SELECT _key, Priority FROM ticket WHERE 'vip' IN Tags"));
        Assert.Equal("1.75", await AskAsync("SELECT sum(c.Hours) FROM ticket, unnest(Comments) AS t(c)"));

        Task<string> AskAsync(string query) => silos.QueryAsync(query, "--prefix", "a-");
    }

    [Fact]
    public async Task A_member_that_an_old_record_lacks_has_the_value_that_its_grain_reads()
    {
        await silos.ImportAsync("""{"grain":"ticket/b-1","name":"ticket","value":{"Title":"old"}}""");

        Assert.Equal("old,3,Open,[]", await silos.QueryAsync("SELECT Title, Priority, Status, Tags FROM ticket", "--prefix", "b-"));
    }

    [Theory]
    [InlineData("u._key")]
    [InlineData("u.key")]
    public async Task A_join_on_an_integer_key_sums_money_exactly(string key)
    {
        await Grains.GetGrain<IAgentGrain>(42).Put(new("ann@example.com"));
        await PutAsync("c-1", new() { Assignee = 42, Cost = 90071992547409.93m });
        await PutAsync("c-2", new() { Assignee = 42, Cost = 0.011m });

        var sums = await silos.QueryAsync($"SELECT u.Email, sum(t.Cost) FROM ticket t JOIN agent u ON {key} = t.Assignee GROUP BY ALL");

        Assert.Equal("ann@example.com,90071992547409.941", sums);
    }

    [Fact]
    public async Task A_day_can_be_asked_for_in_a_time_zone()
    {
        await PutAsync("d-1", new() { Created = new(2026, 3, 1, 23, 30, 0, TimeSpan.Zero) });

        Assert.Equal(
            "2026-03-01,2026-03-02",
            await silos.QueryAsync("SELECT Created::DATE, (Created AT TIME ZONE 'Europe/Berlin')::DATE FROM ticket", "--prefix", "d-"));
        Assert.Equal("2026-03-02", await silos.QueryAsync("SET TimeZone = 'Asia/Tokyo'; SELECT Created::DATE FROM ticket;", "--prefix", "d-"));
    }

    [Fact]
    public async Task A_cleared_state_is_no_row()
    {
        await PutAsync("e-1", new());
        await PutAsync("e-2", new());
        await Grains.GetGrain<ITicketGrain>("e-1").Clear();

        Assert.Equal("e-2", await silos.QueryAsync("SELECT _key FROM ticket", "--prefix", "e-"));
        Assert.Equal("0", await silos.QueryAsync("SELECT count(*) FROM ticket", "--prefix", "e-1"));
    }

    [Theory]
    [InlineData("text")]
    [InlineData("bytes")]
    [InlineData("replicated")]
    public async Task Each_member_has_its_value_however_it_is_stored(string state)
    {
        await Grains.GetGrain<IEverythingGrain>("all").Fill();

        var result = await silos.SqlAsync($"FROM everything.{state}", "--json");

        Assert.Equal("", result.Error);
        var row = JsonElement.Parse(result.Output).EnumerateObject().Select(member => $"{member.Name} {member.Value.GetRawText()}");
        Assert.Equal(
            """
            Big -9223372036854775807
            Bigger 18446744073709551615
            Bytes "\\x00a\\xFF"
            Chain {"Name":"a","Next":{"Name":"b","Next":null}}
            Channels "Mail, Phone"
            Day "2026-02-28"
            Fractions [0.30000000000000004,"NaN","-Infinity"]
            Frozen [2,1]
            Hidden 7
            Huge 10000000000000000000000000000000000000001
            Id "00112233-4455-6677-8899-aabbccddeeff"
            Letter "x"
            Link "urn:a"
            Missing null
            Money 12345678901234567.891
            Offset "2026-01-01 22:30:00+00"
            Order "é"
            Pair {"Item1":0,"Item2":"b"}
            Prices {"1":0.100,"-2":7.125}
            Seen ["Closed"]
            Shape {"_type":"Circle","Color":null,"Radius":"12345678901234567.891"}
            Span "-26:03:04.5"
            Time "23:59:58"
            Unspecified "2026-07-01 12:00:00+00"
            Utc "2026-01-02 03:04:05.123456+00"
            _key "all"
            """.Split('\n'),
            row.Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task A_state_that_is_no_class_is_the_column_Value()
    {
        var id = Guid.NewGuid();
        await Grains.GetGrain<IOrderGrain>(id).Put([3, 4]);
        await Grains.GetGrain<IEverythingGrain>("all").Fill();

        Assert.Equal($"{id},UUID,7", await silos.QueryAsync("""SELECT _key, typeof(_key), list_sum(Value) FROM "order" """));
        Assert.Equal("6", await silos.QueryAsync("SELECT Value + 1 FROM everything.count"));
    }

    [Fact]
    public async Task Two_states_of_one_grain_type_can_be_joined()
    {
        await Grains.GetGrain<IEverythingGrain>("all").Fill();

        Assert.Equal("true", await silos.QueryAsync("SELECT a.Money = b.Money FROM everything.text a JOIN Everything.Bytes b USING (_key)"));
    }

    [Fact]
    public async Task Names_that_collide_get_a_number_and_a_compound_key_has_two_parts()
    {
        var odd = new Odd { Name = 1, name = 2, _key = 3, Key = 4, Wide = Int128.MinValue, ByAgent = { [new("a")] = 5 } };
        odd.Grid = new[,] { { 1, 2 }, { 3, 4 } };
        odd.Owner = Grains.GetGrain<IAgentGrain>(42);
        await Grains.GetGrain<IOddGrain>(-7, "north").Put(odd);

        var result = await silos.SqlAsync("FROM odd o WHERE o._key.Id = -7 AND o.key = 4", "--json");

        Assert.Equal(
            """{"_key":{"Id":-7,"Extension":"north"},"Name":1,"name_2":2,"_key_2":3,"Key":4,"Wide":-170141183460469231731687303715884105728,"""
            + """
              "ByAgent":[{"Key":{"Email":"a"},"Value":5}],"Grid":[[1,2],[3,4]],"Owner":"agent/2A"}
              """,
            result.Output + result.Error);
    }

    [Fact]
    public async Task A_state_with_subclasses_has_the_columns_of_its_base_class_and_its_whole_JSON()
    {
        var storage = silos.Services(0).GetRequiredKeyedService<IGrainStorage>("binary");
        await storage.WriteStateAsync("shape", GrainId.Create("drawing", "1"), new GrainState<Shape>(new Circle { Color = "red", Radius = 2.5m }));

        Assert.Equal("red,Circle,2.5", await silos.QueryAsync("SELECT Color, _state->>'_type', _state->>'Radius' FROM drawing"));
    }

    [Fact]
    public async Task All_shards_are_read_and_are_reported_as_several_moments()
    {
        for (var number = 1; number <= 20; number++)
            await Grains.GetGrain<IShardedGrain>($"{number}").Put(new() { Cost = number + 0.25m });

        var result = await silos.SqlAsync("SELECT count(*) AS n, sum(Cost) AS cost FROM sharded", "--csv");

        Assert.Equal("n,cost\n20,215.00", result.Output);
        Assert.Contains("may not be of one moment, because they are from 3 groups or shards", result.Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Only_several_tables_get_a_note_on_their_moment()
    {
        Assert.Equal("", (await silos.SqlAsync("SELECT count(*) FROM agent")).Error);
        Assert.Contains("of one moment", (await silos.SqlAsync("SELECT count(*) FROM agent, odd")).Error, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_result_can_be_copied_to_Parquet_and_read_again()
    {
        using var folder = new TestFolder();
        var file = SqlText.Literal(folder.Sub("tickets.parquet"));
        await PutAsync("f-1", new() { Cost = 0.1m, Tags = ["x"] });

        Assert.Equal("1", await silos.QueryAsync($"COPY ticket TO {file}", "--prefix", "f-"));
        Assert.Equal("f-1,0.1,x", await silos.QueryAsync($"SELECT _key, Cost, Tags[1] FROM {file}"));
    }

    [Fact]
    public async Task A_query_that_needs_more_than_its_memory_spills_and_leaves_nothing() => Assert.Equal(
        "2000000",
        await silos.QueryAsync(
            "SET threads = 1; SET memory_limit = '60MB'; CREATE TABLE big AS SELECT md5(range::TEXT) AS hash FROM range(2000000); "
            + "SELECT count(*) FROM big WHERE EXISTS (FROM duckdb_temporary_files() WHERE path LIKE '%orleans-replication-%spill%')"));

    private Task PutAsync(string key, Ticket ticket) => Grains.GetGrain<ITicketGrain>(key).Put(ticket);
}
