using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A new build keeps the name of an index. Only the last of many states has another key with the new selector.</summary>
internal static class ChangedSelectors
{
    private const int States = 1500;

    [Scenario]
    public static async Task An_index_with_a_changed_selector_is_incomplete_until_all_states_are_compared(Simulation sim)
    {
        var it = await StartAsync(sim, silos: 1);
        var index = Declare(state => Slowly(sim, state.Address)?.Replace('Z', 'z'));
        await it.Deployment.RestartAsync(With(it, index));

        var claim = it.TryClaimAsync(GrainId.Create(Senders.Stored, "other"), "zoe");
        await it.RequireOutputAsync("indexes find name", "selector has changed");
        var first = await Patience.RetryAsync(sim, async () => await CountAsync(it.Silos[0], index) is var hits and not "1" ? Check(hits) : null);

        sim.Require(first is null, $"The index does not answer: {first}");
        sim.Require(await claim is not null, "A taken key was accepted.");

        string Check(string hits)
        {
            sim.Require(hits != "0", "The query has missed the state.");
            return hits;
        }
    }

    [Scenario]
    public static async Task A_silo_with_a_changed_selector_takes_no_hits_from_the_former_one(Simulation sim)
    {
        var it = await StartAsync(sim, silos: 3);
        var index = Declare(state => Slowly(sim, state.Address)?.Replace('Z', 'z'));
        var follower = await UniqueRollouts.FindFollowerAsync(it);
        await it.Deployment.RollOutAsync(With(it, index), [follower]);

        var hits = await CountAsync(follower, index);
        sim.Require(hits.Contains("another selector", StringComparison.Ordinal), $"The query: {hits}");

        await it.Deployment.RollOutAsync(With(it, index));
        await it.RequireAsync(async () => $"[{await CountAsync(follower, index)}]", "[1]");
    }

    [Scenario]
    public static async Task An_unchanged_selector_in_a_new_build_answers_during_the_comparison(Simulation sim)
    {
        var it = await StartAsync(sim, silos: 1);

        // The compiler gives this copy other names and tokens, as it does after an edit elsewhere in the program.
        var index = Declare(state => Slowly(sim, state.Address));
        await it.Deployment.RestartAsync(With(it, index));

        for (var began = sim.Now; sim.Now - began < Seconds(20); await sim.Delay(Ms(200)))
        {
            var reply = await it.Terminal.RunAsync("indexes find name --limit 1");
            sim.Require(reply.IsDone && await it.FindAlarmAsync() == "", $"{reply} {await it.FindAlarmAsync()}");
        }
    }

    [Scenario]
    public static async Task A_selector_that_does_not_return_raises_an_alarm(Simulation sim)
    {
        var it = await SenderCluster.StartAsync(sim, SenderRules.None, settings => settings with { Silos = 1 });
        await it.TryClaimAsync(GrainId.Create(Senders.Stored, "ann"), "x");
        IServiceProvider? services = null;
        string? alarm = null;
        var declare = With(it, Declare(Hang)).More + (silo => silo.AddStartupTask((all, _) => Task.FromResult(services = all)));
        await it.Deployment.RestartAsync(it.World.Settings with { More = declare });
        await it.RequireOutputAsync("indexes find name", "exit code 0");
        await it.Terminal.RequireAsync("indexes rebuild name");

        await it.RequireAsync(() => Task.FromResult(alarm ?? ""), "Index 'name': Its selector has run for more than 10 s on the state of sender/ann");
        await it.Deployment.WaitForAsync(it.Silos, "rules");

        // The simulator has one thread, so the selector itself must look at the alarm.
        string? Hang(Sender state)
        {
            if (services is null || alarm is not null)
                return state.Address;
            sim.Scheduler.Compute(Seconds(11));
            var rules = Hosting.Health.Alarms.All.Single(one => one.Name == "rules");
            var check = rules.Check!(services).CheckHealthAsync(new() { Registration = rules.ToRegistration() });
            alarm = check.GetAwaiter().GetResult().Description ?? "no alarm";
            return state.Address;
        }
    }

    private static async Task<SenderCluster> StartAsync(Simulation sim, int silos)
    {
        var index = Declare(state => Slowly(sim, state.Address));
        var it = await SenderCluster.StartAsync(
            sim, SenderRules.None, settings => settings with { Silos = silos, More = silo => silo.AddStateIndex(index) });
        foreach (var some in Enumerable.Range(0, States).Chunk(100))
            await Task.WhenAll(some.Select(number => it.TryClaimAsync(GrainId.Create(Senders.Stored, $"{number}"), $"name-{number}")));
        sim.Require(await it.TryClaimAsync(GrainId.Create(Senders.Stored, "zzzzzzzz"), "Zoe") is null, "The last claim has failed.");
        return it;
    }

    private static string? Slowly(Simulation sim, string? key)
    {
        sim.Scheduler.Compute(Ms(2));
        return key;
    }

    private static StateIndex<Sender, string> Declare(Func<Sender, string?> key) =>
        new("name", Senders.Stored, Senders.State, key) { Unique = true };

    private static Settings With(SenderCluster it, StateIndex index) => it.World.Settings with { More = silo => silo.AddStateIndex(index) };

    /// <returns>The number of hits, or why the index does not answer.</returns>
    private static async Task<string> CountAsync(Node silo, StateIndex<Sender, string> index)
    {
        try
        {
            return $"{await silo.CallAsync(services => services.GetRequiredService<IStateIndexes>().CountAsync(index, "zoe"))}";
        }
        catch (ReplicationUnavailableException error)
        {
            return error.Message;
        }
    }
}
