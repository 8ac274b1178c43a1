namespace Orleans.Replication.Docs.Tests.Moves;

/// <summary>Leaves out each line of a guide's setup, and makes each one wrong, in turn.</summary>
[Trait("Takes", "longest")]
public sealed class WrongSetupTests
{
    private static readonly string[] Moves = ["(\"Default\", o", "(\"PubSubStore\", o", ".MoveRemindersFrom"];

    public enum Mistake
    {
        MissingLine,
        MissingMove,
        WrongMove,
        WrongProvider,
    }

    public static MatrixTheoryData<Server, Mistake> Cases => new([Server.Redis, Server.PostgreSql], Enum.GetValues<Mistake>());

    [Theory]
    [MemberData(nameof(Cases))]
    public Task The_moves_are_never_complete_with_an_empty_grain(Server server, Mistake mistake) =>
        TryAllAsync(server, hasOldKeys: false, mistake);

    [Theory]
    [InlineData(Server.Redis)]
    [InlineData(Server.MariaDb)]
    public Task Nor_are_they_with_the_older_keys(Server server) => TryAllAsync(server, hasOldKeys: true, Mistake.WrongMove);

    [Fact]
    public async Task A_silo_that_loses_its_reminder_service_with_the_move_does_not_start()
    {
        await using var store = new OtherStore(Server.Redis);
        await store.StartAsync();
        await FillAsync(store);
        await using var silos = new ShopSilos(store);
        await silos.StartAsync(store.MovingIn.Without("UseRaftReminderService"));
        await silos.AwaitMovesAsync();

        var refusal = await FindRefusalAsync(silos, store.MovedIn.Without("UseRaftReminderService"));

        Assert.Contains("UseRaftReminderService", refusal, StringComparison.Ordinal);
        Assert.Null(await FindRefusalAsync(silos, store.MovedIn));
    }

    [Theory]
    [InlineData("shop/journaling:one")]
    [InlineData("shop/streaming/events/0")]
    public async Task Journals_of_durable_grains_and_events_in_Redis_are_listed(string key)
    {
        await using var store = new OtherStore(Server.Redis);
        await store.StartAsync();
        await FillAsync(store);
        await using var redis = await StackExchange.Redis.ConnectionMultiplexer.ConnectAsync(store.ConnectionString);
        await redis.GetDatabase().StringSetAsync(key, "data");
        await using var silos = new ShopSilos(store);

        await silos.StartAsync(store.MovingIn);

        Assert.Contains(await silos.AwaitMovesAsync(IsStopped), move => move.Summary.Contains("durable grains", StringComparison.Ordinal));
    }

    private static async Task TryAllAsync(Server server, bool hasOldKeys, Mistake mistake)
    {
        await using OtherStore store = new(server, hasOldKeys), empty = new(server);
        await Task.WhenAll(store.StartAsync(), empty.StartAsync());
        var shop = await FillAsync(store);

        await Assert.AllAsync(SetupsWith(mistake, store, empty, store.WayIn(!hasOldKeys)), async setup =>
        {
            var (right, wrong) = (store.MovingIn.Lines, setup.Lines);
            var output = TestContext.Current.TestOutputHelper!;
            output.WriteLine($"Mistake: '{string.Concat(wrong.Except(right))}' for '{string.Concat(right.Except(wrong))}'");
            output.WriteLine($"Result: {await TryAsync(shop, store, setup)}");
        });
    }

    private static async Task<Shop> FillAsync(OtherStore store)
    {
        await using var old = new ShopSilos(store);
        await old.StartAsync(store.WithoutRaft);
        var shop = new Shop(old.Grains, store, batches: 1);
        await shop.WriteAsync(old.Grains, ..);
        return shop;
    }

    private static IEnumerable<Setup> SetupsWith(Mistake mistake, OtherStore store, OtherStore empty, Setup otherKeys)
    {
        var right = store.MovingIn;
        var (address, emptyAddress) = store.IsRedis
            ? ("= redis", $"= StackExchange.Redis.ConfigurationOptions.Parse(\"{empty.ConnectionString}\")")
            : (", database", $", \"{empty.ConnectionString}\"");
        var moves = Moves.Select(move => right.Find(move).Single()).ToList();
        var lines = right.Lines.Where(line => line is ['.', .., ')'] || line.StartsWith("options.", StringComparison.Ordinal));
        return mistake == Mistake.MissingLine ? lines.Except(moves).Select(right.Without)
        : mistake == Mistake.MissingMove ?
        [
            .. moves.Select(right.Without),
            right.Without("PubSubStore"),
            right.Without("Reminder"),
            right.Without("MoveStatesFrom"),
        ]
        : mistake == Mistake.WrongMove ?
        [
            .. moves.Select(move => right.Replace(address, emptyAddress, move)),
            .. moves.Select(move => right.Replace(move, $"{move[..^1]}, move => move.ServiceId = \"other\")")),
            .. Moves[..2].Select(move => right.Without(move).With(otherKeys.Find(move))),
            otherKeys,
            right.With(".Configure<Orleans.Configuration.ClusterOptions>(options => options.ServiceId = \"other\")"),
        ]
        :
        [
            right.With(".ConfigureServices(all => all.AddSingleton<Orleans.Storage.IGrainStorageSerializer, "
                + "Orleans.Storage.OrleansGrainStorageSerializer>())"),
            right.Replace("\"Default\"", "\"default\""),
            right.Replace("PubSubStore", "PubSub"),
            right.Replace("AddRaftGrainStorage(", "AddMemoryGrainStorage("),
            right.Replace("AddRaftGrainStorage(", "AddMemoryGrainStorage(").Without(Moves[1]),
            right.Replace("AddRaftGrainStorageAsDefault", "AddMemoryGrainStorageAsDefault"),
            right.Replace("UseRaftReminderService", "UseInMemoryReminderService"),
            right.With(".UseInMemoryReminderService()"),
            right.Replace("AddLogStorageBased", "AddStateStorageBased"),
            right.Replace("AddLogStorageBased", "AddRaft"),
            right.With(".AddRaftTransactionalStateStorageAsDefault()"),
        ];
    }

    private static async Task<string> TryAsync(Shop shop, OtherStore store, Setup setup)
    {
        await using var silos = new ShopSilos(store);
        if (await FindRefusalAsync(silos, setup) is { } refusal)
            return $"the silo does not start: {refusal}";
        if (await silos.AwaitMovesAsync(IsStopped) is [var open, ..])
            return $"{open.Name} has stopped: {open.Summary}";
        await shop.CompareAsync(silos.Grains, .., mayFail: true);

        // The last step of the guide keeps the mistake.
        var lateRefusal = await FindRefusalAsync(silos, setup.Without(".Move"));
        if (lateRefusal is null)
            await shop.CompareAsync(silos.Grains, .., mayFail: true);

        // Whatever has made calls fail, the old store must not be needed to correct it.
        await silos.RestartOneAtATimeAsync(store.MovedIn);
        await shop.CompareAsync(silos.Grains, ..);
        return $"complete. {lateRefusal}";
    }

    /// <summary>A passing error does not count, because the move may still complete after it.</summary>
    private static bool IsStopped(StoreMoveStatus move) => move.Summary.Contains("has not begun", StringComparison.Ordinal)
        || (move.Phase == StoreMovePhase.NeedsAttention && move.Problems + move.Unplaced.Count > 0);

    private static async Task<string?> FindRefusalAsync(ShopSilos silos, Setup setup)
    {
        try
        {
            await silos.RestartOneAtATimeAsync(setup);
            return null;
        }
        catch (Exception error) when (error is OrleansConfigurationException or ReplicationConfigurationException)
        {
            return error.Message;
        }
    }
}
