using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Hosting;
using Orleans.Replication.Tests.Silos;
using Orleans.Serialization;

namespace Orleans.Replication.Cli.Tests.Sql;

/// <summary>The commands and the providers work with each serializer, also for unions and for a null in place of an initial list.</summary>
[Trait("Takes", "medium")]
public sealed class SerializerTests
{
    public const string Provider = "chosen";

    private const string Binary = "binary", Json = "json", TextJson = "text-json", Generated = "generated";

    private static readonly StateFeed<Player> Feed = new("players", grainType: "player", stateName: "player");

    private static readonly StateIndex<Player, string> ByName = new("name", grainType: "player", stateName: "player", player => player.Name);

    private static readonly Player Ann = new()
    {
        Name = "Ann",
        Reward = new Gem("ruby", Status.Closed),
        Weapon = new Sword(3),
        Purses = [new(41), new(42)],
        Tags = null!,
    };

    [Theory, InlineData(Binary), InlineData(Json), InlineData(TextJson), InlineData(Generated)]
    public async Task The_tool_shows_edits_and_reverts_a_state(string format)
    {
        await using var silos = await StartAsync(format, silo => silo.AddStateFeed(Feed).AddStateIndex(ByName));
        using var folder = new TestFolder();
        var ann = silos.Grains(0).GetGrain<IPlayerGrain>("ann");
        await ann.Put(Ann);

        await AssertShownAsync(silos);
        await AssertEditedAsync(silos, ann, folder.Sub("line"));
        await AssertRevertedAsync(silos, ann, folder);
    }

    [Theory, InlineData(TextJson), InlineData(Generated)]
    public async Task A_save_keeps_the_members_of_another_build(string format)
    {
        await using var silos = await StartAsync(format);
        const string Value = """
            {"Level":1,"Reward":{"Gold":1,"A":1},"Weapon":{"kind":"axe","Damage":2,"B":2},"Purses":[{"Gold":3,"C":3}],"Tags":[],"D":4}
            """;
        await silos.ImportAsync($$"""{"provider":"storage/chosen","grain":"player/ann","name":"player","value":{{Value}}}""");

        await silos.Grains(0).GetGrain<IPlayerGrain>("ann").LevelUp();

        var saved = JsonElement.Parse(await RunAsync(silos, "state", "get", "player/ann", "player")).GetProperty("value");
        Assert.Equal(Value.Replace("\"Level\":1", "\"Level\":2", StringComparison.Ordinal), saved.GetRawText());
    }

    [Theory]
    [InlineData(Json, "Stock.Counts"), InlineData(TextJson, "Stock.ByCoins"), InlineData(Generated, "Sql.Stock, which System.Text.Json refuses")]
    public async Task The_start_names_a_class_that_can_never_be_stored(string format, string expected)
    {
        await using var silos = await StartAsync(format);

        await Wait.UntilAsync("the warning", () => Task.FromResult(silos.Audit.Any(line => line.Contains(expected, StringComparison.Ordinal))));

        Assert.Single(silos.Audit, line => line.Contains(expected, StringComparison.Ordinal));
        Assert.DoesNotContain(silos.Audit, line => line.Contains("The member Player.", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_start_with_other_stored_names_is_refused()
    {
        JsonNamingPolicy? policy = null;
        await using var silos = await StartAsync(TextJson, silo => silo.Services
            .PostConfigure<RaftReplicationOptions>(options => options.RefuseBreakingChanges = true)
            .Configure<SystemTextJsonGrainStorageSerializerOptions>(options => options.JsonSerializerOptions.PropertyNamingPolicy = policy));
        await silos.Grains(0).GetGrain<IPlayerGrain>("ann").Put(Ann);
        policy = JsonNamingPolicy.CamelCase;

        var error = await Assert.ThrowsAnyAsync<Exception>(() => silos.RestartAsync(0));

        Assert.Contains("'Player.level' looks like 'Level'", error.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task With_System_Text_Json_a_journal_survives_a_restart()
    {
        await using var silos = await StartAsync(TextJson, silo => silo.AddRaftLogConsistencyProvider(Provider));
        await silos.Grains(0).GetGrain<IJournalGrain>("a").Add(2);

        await silos.RestartAsync(0);

        Assert.Equal(5, await silos.Grains(0).GetGrain<IJournalGrain>("a").Add(3));
    }

    [Fact]
    public async Task With_System_Text_Json_an_event_of_the_type_object_is_refused()
    {
        await using var silos = await StartAsync(TextJson, silo => silo.AddRaftLogConsistencyProvider(Provider));

        var error = await Assert.ThrowsAnyAsync<Exception>(() => silos.Grains(0).GetGrain<IUntypedJournalGrain>("a").Add(2));

        Assert.Contains("JsonElement", error.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task With_System_Text_Json_a_transactional_state_survives_a_restart()
    {
        await using var silos = await StartAsync(TextJson, silo => silo.UseTransactions().AddRaftTransactionalStateStorage(Provider));
        await silos.Grains(0).GetGrain<IBankGrain>("a").Add(2);

        await silos.RestartAsync(0);

        Assert.Equal(10, await silos.Grains(0).GetGrain<IBankGrain>("a").Add(3));
    }

    [Fact]
    public async Task With_System_Text_Json_a_subscription_survives_a_restart()
    {
        await using var silos = await StartAsync(TextJson, silo => silo.AddRaftGrainStorage("PubSubStore").AddRaftStreams(Provider));
        await silos.Grains(0).GetGrain<IListenerGrain>("a").Subscribe();

        await silos.RestartAsync(0);

        Assert.Equal(1, await silos.Grains(0).GetGrain<IListenerGrain>("a").CountSubscriptions());
    }

    private static async Task AssertShownAsync(SqlSilos silos)
    {
        Assert.Equal(
            "Ann,Gem,Closed,3,42,true",
            await silos.QueryAsync("select Name, Reward->>'_type', Reward->>'Status', Weapon->>'Damage', Purses[2].Gold, Tags is null from player"));
        Assert.Contains("player/ann", await RunWhenBuiltAsync(silos, "indexes", "find", "name", "Ann"), StringComparison.Ordinal);
        Assert.Equal(
            """{"_key":"ann","Name":"Ann","Level":0,"Reward":{"_type":"Gem","Name":"ruby","Status":"Closed"},"Weapon":"""
                + """{"_type":"Sword","Damage":3},"Purses":[{"Gold":41},{"Gold":42}],"Tags":null}""",
            (await RunWhenBuiltAsync(silos, "changes", "players")).Split('\n')[1]);
    }

    private static async Task AssertEditedAsync(SqlSilos silos, IPlayerGrain ann, string file)
    {
        var line = await RunAsync(silos, "state", "get", "player/ann", "player");
        await File.WriteAllTextAsync(file, line.Replace("\"Purses\"", "\"Purse\"", StringComparison.Ordinal));
        Assert.NotEqual(ExitCodes.Done, (await silos.RunAsync(OperatorRole.Administrator, ["state", "put", file])).Code);

        await File.WriteAllTextAsync(file, line.Replace("\"ruby\"", "\"opal\"", StringComparison.Ordinal));
        await RunAsync(silos, "state", "put", file);

        var read = await ann.Load();
        Assert.Equal(new Gem("opal", Status.Closed), read.Reward.Value);
        Assert.Equal(Ann.Weapon, read.Weapon);
        Assert.Null(read.Tags);
    }

    private static async Task AssertRevertedAsync(SqlSilos silos, IPlayerGrain ann, TestFolder folder)
    {
        await RunAsync(silos, "backup", folder.Sub("good"));
        await ann.Put(Ann with { Reward = 7, Weapon = new Axe(9), Tags = ["bad"] });
        await RunAsync(silos, "backup", folder.Sub("bad"));
        await ann.LevelUp();
        string[] revert = ["state", "revert", "--to", folder.Sub("good"), "--bad", folder.Sub("bad"), "--type", "player", "--yes"];

        await RunAsync(silos, [.. revert, "--member", "Tags"]);
        var read = await ann.Load();
        Assert.Equal((null, 7, 1), (read.Tags, read.Reward.Value, read.Level));

        await RunAsync(silos, [.. revert, "--member", "Reward", "--member", "Weapon"]);
        read = await ann.Load();
        Assert.Equal((null, new Gem("opal", Status.Closed), Ann.Weapon, 1), (read.Tags, read.Reward.Value, read.Weapon, read.Level));
    }

    private static async Task<string> RunAsync(SqlSilos silos, params string[] arguments)
    {
        var result = await silos.RunAsync(OperatorRole.Administrator, arguments);
        Assert.True(result.Code == ExitCodes.Done, $"{string.Join(' ', arguments)}: {result}");
        return result.Output is "" ? result.Error : result.Output;
    }

    private static async Task<string> RunWhenBuiltAsync(SqlSilos silos, params string[] arguments)
    {
        await Wait.UntilAsync($"{arguments[0]} succeeds", async () => (await silos.RunAsync(OperatorRole.Reader, arguments)).Code == ExitCodes.Done);
        return await RunAsync(silos, arguments);
    }

    private static async Task<SqlSilos> StartAsync(string format, Action<ISiloBuilder>? configure = null)
    {
        var silos = new SqlSilos(1, Configure, []);
        await silos.InitializeAsync();
        return silos;

        void Configure(ISiloBuilder silo)
        {
            silo.AddRaftGrainStorage(Provider, options => options.UseBinarySerializer = format == Binary);
            if (format is TextJson or Generated)
                silo.UseSystemTextJsonGrainStorageSerializer();
            if (format == Generated)
                silo.Configure<SystemTextJsonGrainStorageSerializerOptions>(own => own.JsonSerializerOptions.TypeInfoResolver = new PlayerContext());
            configure?.Invoke(silo);
        }
    }
}
