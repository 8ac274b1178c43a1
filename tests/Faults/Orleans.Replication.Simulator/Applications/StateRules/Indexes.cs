using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.StateRules.Indexes;
using Orleans.Replication.Providers.Storage.Migrations;
using Orleans.Replication.Raft.Model;
using Orleans.Serialization;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Queries, rollouts and failures of indexes.</summary>
internal static class Indexes
{
    private static readonly TimeSpan Never = TimeSpan.FromDays(30);

    [Scenario]
    public static async Task Existing_states_in_shards_are_indexed_and_paged_in_both_directions(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { HasShards = true, Place = Settings.Set });
        string[] words = ["", "a", "a\0", "ab", "b", "é", "\uffff"];
        var tags = Enumerable.Range(0, 700).ToDictionary(
            i => $"g{i}", i => words.Where((_, bit) => (i >> bit) % 2 == 1).ToArray());
        foreach (var some in tags.Chunk(100))
            await Task.WhenAll(some.Select(grain => it.WriteAsync(grain.Key, false, grain.Value)));
        await it.RollOutAsync(Never);
        var all = tags.SelectMany(grain => grain.Value.Select(tag => (Tag: tag, Grain: grain.Key)))
            .OrderBy(hit => hit.Tag, StringComparer.Ordinal).ThenBy(hit => hit.Grain, StringComparer.Ordinal).ToList();
        await it.RequireHitsAsync(false, string.Join(' ', all.Take(100).Select(hit => $"{hit.Tag}:{hit.Grain}")));
        (ItemRange<string> Range, string[] Tags)[] ranges =
        [
            (default, words), (ItemRange.Only("a"), ["a"]), (ItemRange.StartsWith("a"), words[1..4]),
            (ItemRange.After("a").Through("b"), words[2..5]), (ItemRange.From("é"), words[5..]),
            (ItemRange.From("b").Before("a"), []),
        ];
        foreach (var ((range, wanted), descending) in ranges.SelectMany(one => new[] { (one, false), (one, true) }))
        {
            var (found, query) = (new List<(string, string)>(),
                new IndexQuery<string> { Range = range, Descending = descending, Limit = 170 });
            do
            {
                var page = await it.QueryAsync(false, query);
                found.AddRange(page.Hits.Select(hit => (hit.Key, $"{hit.Grain.Key}")));
                query = query with { Continuation = page.Continuation };
            }
            while (query.Continuation is not null);
            var expected = all.Where(hit => wanted.Contains(hit.Tag));
            sim.Require(found.SequenceEqual(descending ? expected.Reverse() : expected),
                $"Wrong hits for {string.Join(',', wanted)}.");
        }

        await it.RequireAsync(
            () => it.RunAsync("indexes find stored-tags --prefix ab --descending --limit 1"), "\"ab\"\tvisitor/g95");
        await it.RequireAsync(() => it.RunAsync("indexes"), "2 of 2");
        await it.RequireAsync(() => it.RunAsync("indexes find missing"), "There is no index 'missing'");
    }

    [Scenario]
    public static async Task A_failing_selector_refuses_a_write_and_a_skipped_state_fails_queries(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings);
        await Task.WhenAll(it.WriteAsync("bad", true, VisitorGrain.Poison), it.WriteAsync("good", true, "x"));
        await it.RollOutAsync(Never);
        await it.RequireAsync(
            async () => await it.ShowAsync(true), "It has skipped a state. The state of visitor/bad makes the selector fail");
        await it.RequireAsync(it.FindAlarmAsync, "visitor/bad");
        sim.Require(
            !(await it.FindAlarmAsync())!.Contains("secret", StringComparison.Ordinal), "The alarm quotes the exception.");
        sim.Require(await it.QueryAsync(true, new() { AllowPartial = true }) is { IsPartial: true, Hits.Count: 1 },
            "No partial answer.");
        string[][] refused = [[VisitorGrain.Poison], [new('x', 512)], [.. Enumerable.Range(0, 101).Select(i => $"{i}")]];
        foreach (var (tags, isReplicated) in refused.SelectMany(tags => new[] { (tags, false), (tags, true) }))
        {
            var error = (await Task.WhenAny(it.WriteAsync("good", isReplicated, tags))).Exception?.InnerException;
            sim.Require(
                error?.Message.Contains("For index", StringComparison.Ordinal) == true, $"The write has ended with {error}.");
        }

        await it.WriteAsync("bad", true, "y");
        sim.Require(await it.ShowAsync(true) == "x:good y:bad", "The repaired state is not found at once.");
        await it.RequireAsync(it.FindAlarmAsync, "no alarm");
    }

    [Scenario]
    public static async Task An_index_waits_for_all_silos_survives_a_rollout_and_is_erased_after_its_removal(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings);
        await it.WriteAsync("a", false, "x");
        await it.RollOutAsync(Never, it.Silos[0], it.Silos[1]);
        await it.World.Terminal.RequireAsync($"transfer --to {it.Silos[0].PeerId}", "already");
        await it.RequireAsync(it.FindAlarmAsync, "waits for these silos");
        await it.RequireAsync(async () => await it.ShowAsync(false), "does not have it yet");
        await it.RollOutAsync(Never, it.Silos[2]);
        await it.RequireHitsAsync(false, "x:a");
        await sim.Delay(Seconds(3));
        var before = await it.ReadVersionsAsync();
        await it.RollOutAsync(Never);
        await it.WriteAsync("a", false, "x");
        sim.Require(
            before.SequenceEqual(await it.ReadVersionsAsync()), "A rollout or an unchanged key has written to the index.");
        await it.RollOutAsync(null);
        await it.RequireAsync(async () => $"{(await it.ReadVersionsAsync()).Count} records.", "0 records.");
    }

    [Scenario]
    public static async Task A_leader_without_the_declaration_drops_the_index_with_its_first_write(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Never });
        await it.WriteAsync("a", false, "x");
        await it.RequireHitsAsync(false, "x:a");
        await it.RollOutAsync(null, it.Silos[2]);
        await it.World.Terminal.RequireAsync($"transfer --to {it.Silos[2].PeerId}", "already");
        await it.WriteAsync("a", false, "y");
        await it.RollOutAsync(Never, it.Silos[2]);
        await it.RequireHitsAsync(false, "y:a");
    }

    [Scenario]
    public static async Task A_late_step_of_a_build_has_no_effect(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings);
        await Task.WhenAll(Enumerable.Range(1000, 1100).Select(i => it.WriteAsync($"g{i}", true, i == 2099 ? ["x"] : [])));
        await it.RollOutAsync(Never);
        await it.RequireHitsAsync(true, "x:g2099");
        var old = await it.Silos[0].CallAsync(ReadHeaderAsync);
        await it.Silos[0].CallAsync(async services =>
        {
            var group = services.GetRequiredService<DataRoutes>().ClientOf(ReplicationGroups.Default);
            await group.ProposeAsync(IndexTable.ToCommand(old, IndexTable.StepKind.Drop), default);
            while (await Task.WhenAny(
                ReadHeaderAsync(services)) is not { IsCompletedSuccessfully: true, Result.Phase: IndexPhase.Building })
                await Task.Delay(1);
            return await group.ProposeAsync(IndexTable.ToCommand(old, IndexTable.StepKind.Fill), default);
        });
        await it.RequireHitsAsync(true, "x:g2099");

        static Task<IndexHeader> ReadHeaderAsync(IServiceProvider services) =>
            services.GetRequiredService<StateIndexes>().FindAsync(VisitorGrain.ReplicatedTags.Name, default);
    }

    [Scenario]
    public static async Task A_load_that_is_too_large_with_its_entries_drops_the_index_and_succeeds(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with
        {
            Expiry = Never,
            More = silo => silo.Configure<RaftReplicationOptions>(options => options.MaxCommandBytes = 64 << 10),
        });
        await it.RequireHitsAsync(true, "");
        var visit = new Visit { Number = 1, Tags = [.. Enumerable.Range(0, 100).Select(i => $"{i}")] };
        var result = await it.Silos[0].CallAsync(services =>
        {
            byte[] value = [1, .. services.GetRequiredService<Serializer>().SerializeToArray(visit)];
            var records = Enumerable.Range(0, 60).Select(
                i => new LoadedRecord(
                    StateKey.Encode(GrainId.Create(VisitorGrain.Type, $"g{i}"), VisitorGrain.Replicated), value));
            return services.GetRequiredService<DataRoutes>().ClientOf(ReplicationGroups.Default)
                .ProposeAsync(LoadTable.Load(IStatesTable.TableName, [.. records]), default).AsTask();
        });
        sim.Require(result.Status == CommandStatus.Ok, "The load was refused.");
        sim.Require((await it.ShowAsync(true)).Contains("cannot give a complete answer", StringComparison.Ordinal),
            "The index was kept.");
        await it.RequireAsync(async () =>
            await it.ShowAsync(true, new() { Range = ItemRange.Only("99"), Descending = true, Limit = 1 }), "99:g9");
    }

    [Scenario]
    public static async Task A_client_that_knows_the_former_place_finds_moved_states(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Never });
        await Task.WhenAll(it.WriteAsync("a", false, "x"), it.WriteAsync("b", false, "y"));
        await it.RequireHitsAsync(false, "x:a y:b");
        foreach (var target in (string[])["--shards 2", "--to default", $"--to {Settings.Group}"])
        {
            for (var moving = it.World.Terminal.RequireAsync(
                $"move storage/Default {target} --yes"); !moving.IsCompleted; await sim.Delay(Ms(10)))
                await it.RequireHitsAsync(false, "x:a y:b");
        }
    }

    /// <summary>Until a silo learns of a move, only the former group's gate prevents a wrong answer.</summary>
    [Scenario]
    public static async Task A_silo_with_an_outdated_catalog_finds_moved_states(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Never });
        await it.WriteAsync("a", false, "x");
        await it.RequireHitsAsync(false, "x:a");
        var silo = it.Silos[0];
        var outdated = await silo.CallAsync(services => Task.FromResult(services.GetRequiredService<DataRoutes>().View));
        await it.World.Terminal.RequireAsync($"move storage/Default --to {Settings.Group} --yes");
        await it.WriteAsync("b", false, "y");

        var page = await silo.CallAsync(services =>
        {
            services.GetRequiredService<DataRoutes>().View = outdated;
            return services.GetRequiredService<IStateIndexes>().QueryAsync(VisitorGrain.IndexOf(false), new());
        });

        var hits = string.Join(' ', page.Hits.Select(hit => $"{hit.Key}:{hit.Grain.Key}"));
        sim.Require(hits == "x:a y:b", $"The index has '{hits}' instead of both states.");
    }

    [Scenario]
    public static async Task A_query_fails_while_the_catalog_names_a_wrong_place(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Never });
        await it.WriteAsync("a", false, "x");
        await it.RequireHitsAsync(false, "x:a");
        await it.World.Terminal.RequireAsync($"catalog set storage/Default {Settings.Group}");
        await sim.Delay(Seconds(3));
        await it.RequireAsync(async () => await it.ShowAsync(false), "Nothing was read");
        await it.RequireAsync(() => it.RunAsync("indexes find stored-tags"), "Nothing was read");
        await it.World.Terminal.RequireAsync("catalog set storage/Default default");
        await it.RequireAsync(async () => await it.ShowAsync(false), "x:a");
    }

    [Scenario]
    public static async Task A_row_of_a_former_store_that_waits_for_its_grain_fails_queries(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(
            sim, settings => settings with { OldStore = new(sim, OldKeys.AdoNet), Store = StorePhase.Before });
        await Task.WhenAll(it.WriteAsync("plain", false, "x"), it.WriteAsync("42", false, "y"),
            it.WriteAsync("43", false, VisitorGrain.Poison));
        await it.World.Deployment.RestartAsync(it.World.Settings with { Store = StorePhase.MovingIn, Expiry = Never });
        await it.RequireAsync(async () => await it.ShowAsync(false), "still waits for its grain");
        sim.Require(await it.ExistsAsync("42", false) && await it.ExistsAsync("43", false), "A grain has not got its row.");
        await it.RequireAsync(async () => await it.ShowAsync(false), "visitor/43 makes the selector fail");
        await it.WriteAsync("43", false);
        await it.RequireHitsAsync(false, "x:plain y:42");
    }
}
