using System.Text.Json.Nodes;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Providers.StateRules.Feeds;
using Orleans.Replication.Providers.Storage.Migrations;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Readers of feeds beside builds, rollouts, removed deletions, moves and restores.</summary>
internal static class Feeds
{
    private static readonly StateFeed<Visit> Seen = new("seen", VisitorGrain.Type, VisitorGrain.Stored);
    private static readonly StateFeed<Visit> Visits = new("visits", VisitorGrain.Type, VisitorGrain.Replicated);

    public enum Placement
    {
        Group,
        Shards,
    }

    [Scenario]
    public static async Task Existing_states_arrive_in_pages_while_they_change(Simulation sim, Placement placement)
    {
        var it = await RuledCluster.StartAsync(sim, settings => At(placement, settings));
        foreach (var some in Enumerable.Range(0, 1300).Chunk(100))
            await Task.WhenAll(some.Select(grain => it.WriteAsync($"g{grain}", false, "old")));
        await ClearAsync(it, "g7");
        await it.World.Deployment.RollOutAsync(it.World.Settings with { More = Declare(Seen) });
        var copy = new FeedCopy<Visit>(Seen);

        var first = await ReadReadyAsync(it, copy);
        sim.Require(first is { StartsOver: true, IsAtEnd: false, Changes.Count: > 900 and <= 1000 }, $"The first page has {first.Changes.Count}.");
        var (read, unread) = (copy.Rows.Keys.Take(2).ToList(), Enumerable.Range(8, 1292).Select(i => $"g{i}").Except(copy.Rows.Keys).ToList());
        await Task.WhenAll(it.WriteAsync(read[0], false, "new"), it.WriteAsync(unread[0], false, "new"));
        await Task.WhenAll(ClearAsync(it, read[1]), ClearAsync(it, unread[1]));

        await RequireEqualAsync(it, copy, starts: 1);
        sim.Require(copy.Rows.Count == 1297, $"The copy has {copy.Rows.Count} rows.");
        await it.RequireAsync(() => it.RunAsync("status"), "Feed 'seen': ready.");
    }

    [Scenario]
    public static async Task The_space_follows_the_live_states_and_a_missed_deletion_starts_over(Simulation sim)
    {
        var feed = new StateFeed<Visit>(Seen.Name, Seen.GrainType, Seen.StateName) { KeepDeletions = Seconds(30) };
        var it = await RuledCluster.StartAsync(sim, settings => settings with { More = Declare(feed) });
        var (awake, asleep) = (new FeedCopy<Visit>(feed), new FeedCopy<Visit>(feed));
        await Task.WhenAll(it.WriteAsync("a", false), it.WriteAsync("b", false));
        await RequireEqualAsync(it, asleep, starts: 1);
        var records = (await it.ReadVersionsAsync(FeedTable.TableName)).Count;
        for (var round = 0; round < 20; round++)
        {
            await ClearAsync(it, "a");
            await it.WriteAsync("a", false, $"{round}");
        }

        sim.Require((await it.ReadVersionsAsync(FeedTable.TableName)).Count == records, "Former changes have left records.");
        await RequireEqualAsync(it, awake, starts: 1);
        await ClearAsync(it, "b");
        await RequireEqualAsync(it, awake, starts: 1);
        await sim.Delay(Seconds(40));

        // The entry of b is gone, and the index of its deletion is new.
        sim.Require((await it.ReadVersionsAsync(FeedTable.TableName)).Count == records, "The deletion stays.");
        await RequireEqualAsync(it, awake, starts: 1);
        await RequireEqualAsync(it, asleep, starts: 2);
        await RequireEqualAsync(it, asleep, starts: 2);
    }

    [Scenario]
    public static async Task A_cursor_survives_a_leader_without_the_declaration_and_a_removed_feed_is_erased(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { More = Declare(Seen) });
        var (settings, deployment, copy) = (it.World.Settings, it.World.Deployment, new FeedCopy<Visit>(Seen));
        await Task.WhenAll(it.WriteAsync("a", false), it.WriteAsync("b", false));
        await RequireEqualAsync(it, copy, starts: 1);
        await deployment.RollOutAsync(settings with { More = null }, [it.Silos[2]]);
        await it.World.Terminal.RequireAsync($"transfer --to {it.Silos[2].PeerId}", "already");
        await Task.WhenAll(it.WriteAsync("c", false), ClearAsync(it, "b"));
        await sim.Delay(Seconds(40));
        await deployment.RestartAsync(settings);
        await RequireEqualAsync(it, copy, starts: 1);

        await deployment.RollOutAsync(settings with { More = null });
        await it.RequireAsync(async () => $"{(await it.ReadVersionsAsync(FeedTable.TableName)).Count} records.", "0 records.");
        await ClearAsync(it, "a");
        await deployment.RollOutAsync(settings);
        await RequireEqualAsync(it, copy, starts: 2);
    }

    [Scenario]
    public static async Task A_reader_starts_over_after_each_move_and_each_restore(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { More = Declare(Seen) });
        var (terminal, copy, file) = (it.World.Terminal, new FeedCopy<Visit>(Seen), it.World.Terminal.NewFile());
        await Task.WhenAll(it.WriteAsync("a", false), it.WriteAsync("b", false), it.WriteAsync("c", false));
        await terminal.RequireAsync($"backup {file}");
        await RequireEqualAsync(it, copy, starts: 1);

        // The reader sleeps while the states are elsewhere.
        await terminal.RequireAsync("move storage/Default --shards 2 --yes");
        await ClearAsync(it, "a");
        await terminal.RequireAsync("move storage/Default --to default --yes");
        await RequireEqualAsync(it, copy, starts: 2);

        // Both restores get the same incarnation.
        for (var restores = 1; restores <= 2; restores++)
        {
            await it.WriteAsync($"lost{restores}", false);
            await RequireEqualAsync(it, copy, copy.Starts);
            await it.World.Deployment.ReplaceAllAsync(it.World.Settings with { RestoreFrom = file });
            await RequireEqualAsync(it, copy, starts: 2 + restores);
        }
    }

    [Scenario]
    public static async Task A_page_ends_between_two_commands_also_if_one_is_larger_than_a_page(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { More = Declare(Visits) });
        var copy = new FeedCopy<Visit>(Visits);
        await ReadReadyAsync(it, copy);
        await LoadAsync("small", count: 1200, bytes: 1);
        for (var load = 0; load < 4; load++)
            await LoadAsync($"large{load}", count: 3, bytes: 500_000);

        List<int> sizes = [];
        for (var isAtEnd = false; !isAtEnd;)
        {
            var page = await copy.ReadAsync(it.Client);
            sizes.Add(page.Changes.Count);
            isAtEnd = page.IsAtEnd;
        }

        sim.Require(sizes is [1200, 6, 6], $"The pages have {string.Join(", ", sizes)} changes.");
        await RequireEqualAsync(it, copy, starts: 1);

        Task LoadAsync(string prefix, int count, int bytes) => it.Silos[0].CallAsync(services =>
        {
            var serializer = services.GetRequiredService<Orleans.Serialization.Serializer>();
            byte[] value = [1, .. serializer.SerializeToArray(new Visit { Tags = [new('x', bytes)] })];
            var records = Enumerable.Range(0, count).Select(
                i => new LoadedRecord(Groups.States.StateKey.Encode(GrainId.Create(VisitorGrain.Type, $"{prefix}-{i}"), Visits.StateName), value));
            return services.GetRequiredService<DataRoutes>().ClientOf(ReplicationGroups.Default)
                .ProposeAsync(LoadTable.Load(Groups.States.IStatesTable.TableName, [.. records]), default).AsTask();
        });
    }

    [Scenario]
    public static async Task A_waiting_reader_gets_a_change_at_once_and_an_idle_one_an_empty_page(Simulation sim, Placement placement)
    {
        var it = await RuledCluster.StartAsync(sim, settings => At(placement, settings) with { More = Declare(Seen), Client = WithJson(settings) });
        var copy = new FeedCopy<Visit>(Seen);
        await ReadReadyAsync(it, copy);
        foreach (var node in it.World.Deployment.Nodes)
        {
            var reading = copy.ReadAsync(node);
            await sim.Delay(Seconds(1.5));
            await it.WriteAsync($"{node}", false);
            var written = sim.Now;
            var page = await reading;
            sim.Require(page.Changes.Count == 1 && sim.Now - written < Ms(20), $"{node} has {page.Changes.Count} after {sim.Now - written}.");
        }

        var began = sim.Now;
        var empty = await copy.ReadAsync(it.Client);
        sim.Require(empty is { Changes: [], IsAtEnd: true } && (sim.Now - began).TotalSeconds is > 4 and < 6, $"It took {sim.Now - began}.");
    }

    [Scenario]
    public static async Task The_tool_prints_rows_and_cursors_and_refuses_a_foreign_cursor(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { More = Declare(Seen, Visits) });
        await Task.WhenAll(it.WriteAsync("a", false), it.WriteAsync("b", false, "x"));
        await ClearAsync(it, "b");
        var lines = (await it.World.Terminal.RequireAsync("changes seen")).Output.TrimEnd().Split('\n');
        sim.Require(lines is ["""{"_startsOver":true}""", """{"_key":"a","Number":1,"Tags":[]}""", _], string.Join(' ', lines));
        var cursor = (string)JsonNode.Parse(lines[^1])!["_cursor"]!;
        await ClearAsync(it, "a");

        lines = (await it.World.Terminal.RequireAsync($"changes seen --after {cursor}")).Output.TrimEnd().Split('\n');

        sim.Require(lines is ["""{"_key":"a","_deleted":true}""", _], string.Join(' ', lines));
        await it.RequireAsync(() => it.RunAsync($"changes visits --after {cursor}"), "exit code 2: The cursor belongs to another feed");
        await it.RequireAsync(() => it.RunAsync($"changes seen --after {cursor[..^4]}"), "exit code 2: The cursor is damaged");
        await it.RequireAsync(() => it.RunAsync("changes sen"), "The feeds are: seen, visits.");
        var foreign = FeedCursor.Parse(cursor, "simulated", Seen.Name)!.ToText("other", Seen.Name);
        await it.RequireAsync(() => it.RunAsync($"changes seen --after {foreign}"), "another ServiceId than 'simulated'");
    }

    [Scenario]
    public static async Task After_compact_no_file_has_the_key_of_a_deleted_state(Simulation sim)
    {
        const string Key = "Zq7#Xk4471902$wVb";
        var it = await RuledCluster.StartAsync(sim, settings => settings with { More = Declare(Visits) });
        var (following, asleep) = (new FeedCopy<Visit>(Visits), new FeedCopy<Visit>(Visits));
        await it.Silos[0].CallAsync(services => StateIn(services).WriteAsync(new(), expectedVersion: 0).AsTask());
        await RequireEqualAsync(it, following, starts: 1);
        await RequireEqualAsync(it, asleep, starts: 1);
        await it.World.Terminal.RequireAsync($"state delete-all --type {VisitorGrain.Type} --yes");
        sim.Require(Erasures.Search(sim, Key) is [_, ..], "The search finds no key.");

        var compacting = it.World.Terminal.RequireAsync("compact");
        await sim.Delay(Seconds(1));
        await following.ReadAsync(it.Client);
        await compacting;

        sim.Require(Erasures.Search(sim, Key) is [], $"These files have the key: {string.Join(", ", Erasures.Search(sim, Key))}");
        await RequireEqualAsync(it, following, starts: 1);
        await RequireEqualAsync(it, asleep, starts: 2);

        static IReplicatedState<Visit> StateIn(IServiceProvider services) => services.GetRequiredService<IReplicationGroup>()
            .GetState(new StateReference<Visit>(GrainId.Create(VisitorGrain.Type, Key), Visits.StateName));
    }

    [Scenario]
    public static async Task A_row_of_a_former_store_that_waits_for_its_grain_fails_reads(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { OldStore = new(sim, OldKeys.AdoNet), Store = StorePhase.Before });
        await Task.WhenAll(it.WriteAsync("plain", false, "x"), it.WriteAsync("42", false, "y"));
        await it.World.Deployment.RestartAsync(it.World.Settings with { Store = StorePhase.MovingIn, More = Declare(Seen) });
        await it.RequireAsync(it.FindAlarmAsync, "still waits for its grain");
        await it.RequireAsync(() => it.RunAsync("changes seen"), "cannot be read now");

        sim.Require(await it.ExistsAsync("42", false), "The grain has not got its row.");

        var copy = new FeedCopy<Visit>(Seen);
        await RequireEqualAsync(it, copy, starts: 1);
        sim.Require(copy.Rows.Count == 2, $"The copy has {copy.Rows.Count} rows.");
    }

    [Scenario]
    public static async Task The_shards_share_the_bytes_of_a_page_and_a_busy_one_does_not_starve_the_other(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => At(Placement.Shards, settings) with { Silos = 1, More = Declare(Seen) });
        var large = new string('x', 2_500_000);
        var keys = Enumerable.Range(0, 20).Select(number => $"g{number}")
            .GroupBy(key => ShardKey.GetShard(GrainId.Create(VisitorGrain.Type, key), 2))
            .OrderBy(shard => shard.Key).Select(shard => shard.First()).ToList();
        await ReadReadyAsync(it, new FeedCopy<Visit>(Seen));
        HashSet<GrainId> read = [];
        string? cursor = null;

        for (var pages = 0; read.Count < keys.Count; pages++)
        {
            sim.Require(pages < 30, "A shard has had no turn.");
            foreach (var key in keys)
                await it.WriteAsync(key, false, large);
            var page = await it.Silos[0].CallAsync(services => services.GetRequiredService<IStateFeeds>().ReadAsync(Seen, cursor));
            sim.Require(page is { Changes.Count: 1, IsAtEnd: false }, $"A page has {page.Changes.Count} states of 2.5 MB.");
            read.Add(page.Changes[0].Grain);
            cursor = page.Cursor;
        }
    }

    private static Settings At(Placement placement, Settings settings) =>
        placement == Placement.Group ? settings : settings with { HasShards = true, Place = Settings.Set };

    private static Action<ISiloBuilder> Declare(params StateFeed[] feeds) => silo => Array.ForEach(feeds, feed => silo.AddStateFeed(feed));

    /// <summary>A client has no storage provider, so it must be told the serializer.</summary>
    private static Action<IClientBuilder, Node> WithJson(Settings settings) => (client, node) =>
    {
        settings.Apply(client, node);
        client.Services.AddOptions<RaftGrainStorageOptions>("Default").Configure<IServiceProvider>((options, services) =>
            options.GrainStorageSerializer = ActivatorUtilities.CreateInstance<Orleans.Storage.JsonGrainStorageSerializer>(services));
    };

    private static Task<bool> ClearAsync(RuledCluster it, string key) => it.Silos[0].CallAsync(async services =>
    {
        await RuledCluster.GrainIn(services, key).Clear();
        return true;
    });

    private static async Task<FeedPage<string>> ReadReadyAsync(RuledCluster it, FeedCopy copy)
    {
        Task<FeedPage<string>> reading = null!;
        await Patience.RetryAsync(it.World.Sim, async () =>
            (reading = await Task.WhenAny(copy.ReadAsync(it.Silos[0]))).Exception?.InnerException as ReplicationUnavailableException);
        return await reading;
    }

    /// <param name="starts">How often the reader must have begun with all states.</param>
    private static async Task RequireEqualAsync(RuledCluster it, FeedCopy copy, int starts)
    {
        await ReadReadyAsync(it, copy);
        if (await copy.CompareAsync(it.Silos[0]) is { } difference)
            it.World.Sim.Fail(FeedCopy.Equal, difference);
        it.World.Sim.Require(copy.Starts == starts, $"The reader has begun {copy.Starts} times instead of {starts}.");
    }
}
