using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Counts of an index, and the sizes that the tool shows.</summary>
internal static class Counts
{
    private static readonly TimeSpan Never = TimeSpan.FromDays(30);

    [Scenario]
    public static async Task A_count_is_complete_or_fails_while_its_states_move_to_shards_and_back(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings with { Expiry = Never });
        await Task.WhenAll(Enumerable.Range(0, 30).Select(i => it.WriteAsync($"g{i}", false, "all", i % 3 == 0 ? "some" : "all")));
        await it.RequireAsync(() => ShowAsync(it.Client, isReplicated: false), "all:30 some:10");
        var answered = 0;
        foreach (var target in (string[])["--shards 2", "--to default"])
        {
            var moving = it.World.Terminal.RequireAsync($"move storage/Default {target} --yes");
            for (; !moving.IsCompleted; await sim.Delay(Ms(10)))
            {
                var shown = await ShowAsync(sim.Pick(it.Client, it.Silos[1]), isReplicated: false);
                sim.Require(shown is "all:30 some:10" or ['!', ..], $"The counts are '{shown}'.");
                answered += shown is ['!', ..] ? 0 : 1;
            }

            await moving;
            await it.RequireAsync(() => ShowAsync(it.Client, isReplicated: false), "all:30 some:10");
        }

        sim.Require(answered > 0, "No count was answered during the moves.");
    }

    [Scenario]
    public static async Task A_skipped_state_fails_a_count_and_the_tool_still_shows_the_size(Simulation sim)
    {
        var it = await RuledCluster.StartAsync(sim, settings => settings);
        await Task.WhenAll(it.WriteAsync("bad", true, VisitorGrain.Poison), it.WriteAsync("good", true, "x", "y", "z"));
        await it.RequireAsync(() => ShowAsync(it.Client, isReplicated: true), "does not have it yet");
        await it.RollOutAsync(Never);
        await it.RequireAsync(() => ShowAsync(it.Client, isReplicated: true), "It has skipped a state");
        await it.RequireAsync(ShowSizeAsync, "visits string partial 1 of 1 3 ");

        await it.WriteAsync("bad", true, "x", "w");
        sim.Require(await ShowAsync(it.Client, isReplicated: true) == "w:1 x:2 y:1 z:1", "The repaired state is not counted at once.");
        await it.RequireAsync(ShowSizeAsync, "visits string ready 1 of 1 5 ");

        async Task<string?> ShowSizeAsync() =>
            string.Join(' ', (await it.RunAsync("indexes"))!.Split([' ', '│'], StringSplitOptions.RemoveEmptyEntries));
    }

    /// <summary>Returns the counts as <c>tag:number</c>, or <c>!</c> and the reason why they would be incomplete.</summary>
    private static async Task<string?> ShowAsync(Node node, bool isReplicated)
    {
        try
        {
            var counts = await node.CallAsync(
                services => services.GetRequiredService<IStateIndexes>().CountByKeyAsync(VisitorGrain.IndexOf(isReplicated)));
            return string.Join(' ', counts.Select(count => $"{count.Key}:{count.Value}"));
        }
        catch (ReplicationUnavailableException error)
        {
            return $"!{error.Message}";
        }
    }
}
