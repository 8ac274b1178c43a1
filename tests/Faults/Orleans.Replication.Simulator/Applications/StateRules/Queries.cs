using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Pages with states, listings of shards, and entries that another build has derived.</summary>
internal static class Queries
{
    private static readonly TimeSpan Never = TimeSpan.FromDays(30);

    [Scenario]
    public static async Task A_listing_of_uneven_shards_has_each_hit_once_and_in_order(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(
            sim, settings => settings with { HasShards = true, Place = Settings.Set, Expiry = Never });
        var tags = Enumerable.Range(0, 40).ToDictionary(
            grain => $"g{grain}", grain => Enumerable.Range(0, 60).Select(tag => $"{grain % 7}-{tag}").ToArray());
        await Task.WhenAll(tags.Select(grain => it.WriteAsync(grain.Key, false, grain.Value)));
        var all = tags.SelectMany(grain => grain.Value.Select(tag => $"{tag} {grain.Key}")).Order(StringComparer.Ordinal);

        var found = await it.Client.CallAsync(services => services.GetRequiredService<IStateIndexes>()
            .FindAsync(VisitorGrain.StoredTags, default(ItemRange<string>)).Select(hit => $"{hit.Key} {hit.Grain.Key}")
            .ToListAsync().AsTask());

        sim.Require(found.SequenceEqual(all), $"The listing has {found.Count} hits, or another order.");
    }

    [Scenario]
    public static async Task Each_state_of_a_page_has_its_key_while_states_change_and_move(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Never });
        await Task.WhenAll(it.WriteAsync("a", true, "fixed"), it.WriteAsync("b", true, "fixed"));
        await it.RequireHitsAsync(true, "fixed:a fixed:b");
        var moving = it.World.Terminal.RequireAsync("move states/default --shards 2 --yes");
        var (writing, dropped) = (ChangeAsync(), 0);
        while (!writing.IsCompleted)
        {
            var asking = await Task.WhenAny(it.Client.CallAsync(services =>
                services.GetRequiredService<IStateIndexes>().QueryStatesAsync(VisitorGrain.ReplicatedTags, new())));
            if (asking.Exception?.InnerException is ReplicationUnavailableException)
                continue;
            var hits = (await asking).Hits;
            sim.Require(hits.All(hit => hit.State.Tags.Contains(hit.Key)), "A state lacks its key.");
            sim.Require(hits.Count(hit => hit.Key == "fixed") == 2, "An unchanged state is missing.");
            dropped += hits.Count == 2 ? 1 : 0;
        }

        await writing;
        sim.Require(dropped > 5, "Hardly any state has changed between the two reads of a page.");
        var refused = await Task.WhenAny(it.Client.CallAsync(services =>
            services.GetRequiredService<IStateIndexes>().QueryStatesAsync(VisitorGrain.StoredTags, new())));
        sim.Require($"{refused.Exception}".Contains("lacks the serializer", StringComparison.Ordinal), $"{refused.Exception}");

        async Task ChangeAsync()
        {
            for (var round = 0; round < 100 || !moving.IsCompleted; round++, await sim.Delay(Ms(5)))
                await it.WriteAsync("c", true, $"tag{round}");
            await moving;
        }
    }

    [Scenario]
    public static async Task A_page_on_a_silo_has_the_last_write_after_one_round_trip(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Never });
        await it.WriteAsync("a", true, "fixed");
        await it.RequireHitsAsync(true, "fixed:a");
        var roundTrip = sim.Network.RoundTrip = Ms(50);
        await sim.Delay(Seconds(3));
        var query = new IndexQuery<string> { Range = ItemRange.Only("fixed") };
        foreach (var silo in it.Silos)
        {
            List<double> waits = [];
            for (var round = 0; round < 5; round++)
            {
                await it.WriteAsync("a", true, "fixed", $"{round}");
                var began = sim.Now;
                var page = await silo.CallAsync(services =>
                    services.GetRequiredService<IStateIndexes>().QueryStatesAsync(VisitorGrain.ReplicatedTags, query));
                waits.Add((sim.Now - began) / roundTrip);
                sim.Require(page.Hits is [var hit] && hit.State.Tags[1] == $"{round}", "The page lacks the last write.");
            }

            sim.Require(waits.Order().ElementAt(2) < 1.5, $"The pages took {string.Join(", ", waits)} round trips.");
        }
    }

    [Scenario]
    public static async Task Each_leader_repairs_the_entries_of_another_build_and_queries_keep_answering(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { More = Declare(tag => tag) });
        await Task.WhenAll(Enumerable.Range(1000, 1200).Select(i => it.WriteAsync($"g{i}", true, i % 1199 == 1000 ? ["x"] : [])));
        await it.WriteAsync("odd", true, "y");
        await it.RequireHitsAsync(true, "x:g1000 x:g2199 y:odd");
        await LeadAsync(it.Silos[0]);

        // The new build cannot select one state. That keeps its entry, and fails no query.
        var newer = it.World.Settings with { More = Declare(tag => tag == "y" ? throw new FormatException() : "z") };
        await it.World.Deployment.RollOutAsync(newer, [it.Silos[2]]);
        foreach (var silo in (int[])[2, 0, 2])
        {
            await LeadAsync(it.Silos[silo]);
            await it.RequireHitsAsync(true, silo == 2 ? "y:odd z:g1000 z:g2199" : "x:g1000 x:g2199 y:odd");
        }

        async Task LeadAsync(Node silo)
        {
            await it.World.Terminal.RequireAsync($"transfer --to {silo.PeerId}", "already");
            await sim.Delay(Seconds(3));
        }

        static Action<ISiloBuilder> Declare(Func<string, string> keyOf) => silo => silo.AddStateIndex(
            new StateIndex<Visit, string>(
                VisitorGrain.ReplicatedTags.Name, VisitorGrain.Type, VisitorGrain.Replicated, visit => visit.Tags.Select(keyOf)));
    }

    [Scenario]
    public static async Task The_tool_takes_the_names_of_an_enum_and_a_key_with_an_at_sign(Simulation sim)
    {
        var index = new StateIndex<Visit, (string, DayOfWeek)>(
            "day", VisitorGrain.Type, VisitorGrain.Replicated, visit => (visit.Tags[0], (DayOfWeek)visit.Number));
        var it = await RuledCluster.StartAsync(sim, settings => settings with { More = silo => silo.AddStateIndex(index) });
        await it.WriteAsync("a", true, "@ann");

        foreach (var day in (string[])["Monday", "monday", "1", "--from Sunday --before Tuesday"])
            await it.RequireAsync(() => it.RunAsync($"indexes find day @ann {day}"), "visitor/a");
        await it.RequireAsync(() => it.RunAsync("indexes find day @ann Mondya"), "Write one of: Sunday, Monday");
    }
}
