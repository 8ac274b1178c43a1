using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Builds and comparisons of several indexes of one state, which share their pages.</summary>
internal static class SharedPasses
{
    /// <summary>Enough for three pages of a build.</summary>
    private const int States = 2500;

    [Scenario]
    public static async Task Two_indexes_share_one_pass_and_their_builder_does_not_compare_them(Simulation sim)
    {
        var selectors = new Selectors();
        var it = await BuildAsync(sim, selectors);
        await sim.Delay(Seconds(30));

        // The second index may be created after the first page, which is then read again.
        sim.Require(selectors.Decoded.Count <= States + 1024, $"The build has deserialized {selectors.Decoded.Count} states.");

        selectors.Decoded.Clear();
        await it.World.Deployment.RestartAsync(it.World.Settings);
        await sim.Delay(Seconds(30));

        sim.Require(selectors.Decoded.Count == States, $"The comparison has deserialized {selectors.Decoded.Count} states.");
    }

    [Scenario]
    public static async Task A_step_does_not_store_the_keys_of_a_state_that_has_changed_since_its_page(Simulation sim)
    {
        var selectors = new Selectors();
        var it = await BuildAsync(sim, selectors);
        SlowDownDisks(sim);

        // Each state is written once, so no later write hides an outdated key. Each moment has a write in each page.
        var rebuilding = it.World.Terminal.RequireAsync($"indexes rebuild {selectors.First.Name}");
        List<Task> writes = [];
        for (var number = 0; number < States; number++)
        {
            writes.Add(it.WriteAsync(KeyOf(number * 331 % States), isReplicated: true, "new"));
            await sim.Delay(Ms(4));
        }

        await Task.WhenAll([rebuilding, .. writes]);
        await selectors.RequireHitsAsync(it, "new", States);
        await selectors.RequireHitsAsync(it, "old", 0);
    }

    [Scenario]
    public static async Task An_index_that_is_dropped_during_a_shared_build_is_built_from_its_start(Simulation sim)
    {
        var selectors = new Selectors();
        var it = await BuildAsync(sim, selectors);
        SlowDownDisks(sim);

        for (var round = 0; round < 12; round++)
        {
            var index = round % 3 == 0 ? selectors.First : selectors.Second;
            await it.World.Terminal.RunAsync($"indexes rebuild {index.Name}");
            await sim.Delay(Ms(170 * round));
        }

        await selectors.RequireHitsAsync(it, "old", States);
    }

    private static string KeyOf(int number) => $"g{number:D4}";

    /// <summary>A build then lasts long enough for other calls to meet it.</summary>
    private static void SlowDownDisks(Simulation sim)
    {
        foreach (var machine in sim.Machines)
            machine.Disk.FlushTime = Ms(50);
    }

    /// <summary>Stores the states, and then builds both indexes.</summary>
    private static async Task<RuledCluster> BuildAsync(Simulation sim, Selectors selectors)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings);
        foreach (var some in Enumerable.Range(0, States).Chunk(250))
            await Task.WhenAll(some.Select(number => it.WriteAsync(KeyOf(number), isReplicated: true, "old")));
        await it.World.Deployment.RestartAsync(selectors.AddTo(it.World.Settings));
        await selectors.RequireHitsAsync(it, "old", States);
        return it;
    }

    /// <summary>Two indexes of the tags of a visit, which note the objects that they get.</summary>
    private sealed class Selectors
    {
        public Selectors()
        {
            First = new("first", VisitorGrain.Type, VisitorGrain.Replicated, TagsOf);
            Second = new("second", VisitorGrain.Type, VisitorGrain.Replicated, TagsOf);
        }

        public StateIndex<Visit, string> First { get; }

        public StateIndex<Visit, string> Second { get; }

        public HashSet<object> Decoded { get; } = new(ReferenceEqualityComparer.Instance);

        public Settings AddTo(Settings settings) => settings with { More = silo => silo.AddStateIndex(First).AddStateIndex(Second) };

        /// <summary>Waits until each index answers, and requires this count in its first answer.</summary>
        public async Task RequireHitsAsync(RuledCluster it, string tag, int expected)
        {
            foreach (var index in (StateIndex<Visit, string>[])[First, Second])
            {
                var hits = -1L;
                await it.RequireAsync(CountAsync, "counted");
                it.World.Sim.Require(hits == expected, $"Index '{index.Name}' has {hits} hits for '{tag}' instead of {expected}.");

                async Task<string?> CountAsync()
                {
                    try
                    {
                        hits = await it.Silos[0].CallAsync(services => services.GetRequiredService<IStateIndexes>().CountAsync(index, tag));
                        return "counted";
                    }
                    catch (ReplicationUnavailableException error)
                    {
                        return error.Message;
                    }
                }
            }
        }

        private string[] TagsOf(Visit visit)
        {
            Decoded.Add(visit);
            return visit.Tags;
        }
    }
}
