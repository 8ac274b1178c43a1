using Microsoft.Extensions.DependencyInjection;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Batches under faults, and beside the other features of a state.</summary>
internal static class BatchedStates
{
    [Scenario]
    public static async Task Operations_that_throw_or_delete_harm_no_other(Simulation sim)
    {
        var it = await RaffleCluster.StartAsync(sim);
        await it.Callers.AccompanyAsync(() => sim.Delay(Ms(300)), pause: Ms(2));
        it.RequireNoFailure();
        it.RequireBatches(it.Callers.History.Calls);
    }

    /// <summary>The leader commits a batch with the third silo, and dies.</summary>
    [Scenario]
    public static async Task A_batch_of_a_follower_outlives_its_leader(Simulation sim)
    {
        var it = await RaffleCluster.StartAsync(sim, settings => settings with { IsRelaxed = false });
        var leader = await it.FindLeaderAsync();
        await LoseReplyAsync(it, leader, it.Silos.First(silo => silo != leader), leader.Machine.Kill);
    }

    /// <summary>A client has no log in which it could find the answer, so it must send the batch again.</summary>
    [Scenario]
    public static async Task A_batch_whose_reply_is_lost_runs_once(Simulation sim)
    {
        var it = await RaffleCluster.StartAsync(sim, settings => settings with { Silos = 1, IsRelaxed = false });

        // The link must work until the request has arrived, and fail during the flush.
        it.Silos[0].Machine.Disk.FlushTime = Ms(300);
        await LoseReplyAsync(it, it.Silos[0], it.Nodes[^1], () =>
        {
            it.Silos[0].Machine.LosePower();
            it.World.Heal();
        });
    }

    [Scenario]
    public static async Task A_nearly_full_disk_accepts_only_operations_that_free_space(Simulation sim)
    {
        var it = await RaffleCluster.StartAsync(sim, settings => settings with { Silos = 1 });
        await it.Callers.DrawAsync(it.Silos[0], 40);
        it.Silos[0].Machine.Disk.Fault = DiskFault.NearlyFull;
        await sim.Delay(Seconds(5));
        foreach (var node in it.Nodes)
        {
            var steps = Enumerable.Range(0, 18).Select(i => i % 6 < 2 ? RaffleStep.Draw : RaffleStep.RemoveLast);
            var calls = await it.Callers.BurstAsync(node, steps);
            it.RequireAll(calls, call => call.Step == RaffleStep.Draw ? call.Error is ReplicationDiskFullException : call.Error is null);
        }

        it.World.Heal();
        await it.EndAsync();
    }

    [Scenario]
    public static async Task Changes_that_cancel_each_other_renew_a_state_that_expires(Simulation sim)
    {
        var period = Declarations.Short;
        var it = await RaffleCluster.StartAsync(sim, settings => settings with
        {
            Silos = 1,
            More = silo => silo.ExpireState<RaffleGrain>(RaffleGrain.Plain, period),
        });
        for (var end = sim.Now + (3 * period); sim.Now < end; await sim.Delay(period / 4))
        {
            // The first call travels alone, so it is one that writes nothing.
            it.RequireBatches(await it.Callers.BurstAsync(it.Silos[0], [RaffleStep.Spoil, RaffleStep.Draw, RaffleStep.RemoveLast]));
            sim.Require(await CountAsync(it, it.Silos[0]) == 1, "The state has expired while it was changed.");
        }

        it.Callers.History.Check();
        await sim.Delay(2 * period);
        sim.Require(await CountAsync(it, it.Silos[0]) == 0, "The state does not expire.");
    }

    [Scenario]
    public static async Task Operations_of_a_leased_state_run_singly_and_no_read_is_stale(Simulation sim)
    {
        var it = await RaffleCluster.StartAsync(sim, stateName: RaffleGrain.Leased);
        foreach (var node in it.Nodes)
        {
            // Frequent reads store the lease.
            for (var i = 0; i < 3; i++, await sim.Delay(Ms(20)))
                await CountEverywhereAsync();
            sim.Require(await LeasedWorld.FindLeasesAsync(it.World.Deployment) is [_], "The state has no lease.");
            it.RequireAll(await it.Callers.DrawAsync(node, 6), call => call.Answer is { IsBatched: false });
            var counts = await CountEverywhereAsync();
            sim.Require(counts.All(count => count == it.Callers.History.Calls.Count), $"A read is stale: {string.Join(' ', counts)}.");
        }

        await it.Callers.CheckAsync();

        Task<int[]> CountEverywhereAsync() => Task.WhenAll(it.Silos.Select(silo => CountAsync(it, silo)));
    }

    [Scenario]
    public static async Task Transactions_and_batches_have_one_order(Simulation sim)
    {
        var it = await RaffleCluster.StartAsync(sim);
        await it.Callers.AccompanyAsync(() => Task.WhenAll(it.Nodes.Select(TransactOnAsync)), pause: Ms(2));
        it.RequireNoFailure();
        it.RequireBatches(it.Callers.History.Calls);

        async Task TransactOnAsync(Node node)
        {
            for (var i = 0; i < 20; i++)
                await node.CallAsync(services => it.Callers.History.RecordAsync(RaffleStep.Draw, call => DrawAsync(services, call)));
        }

        async ValueTask<RaffleAnswer> DrawAsync(IServiceProvider services, int call)
        {
            var transaction = new GroupTransaction().Apply(it.Callers.Reference, s => s.Draw(call, it.Callers.Padding), out var step);
            var result = await services.GetRequiredService<IReplicationGroup>().TransactAsync(transaction);
            return result.ResultOf(step);
        }
    }

    [Scenario]
    public static async Task A_state_moves_to_shards_and_back_under_load(Simulation sim)
    {
        var it = await RaffleCluster.StartAsync(sim);
        foreach (var target in (string[])["--shards 2", "--to default"])
        {
            await it.Callers.AccompanyAsync(() => it.World.Terminal.RequireAsync($"move states/default {target} --yes"), Ms(60));
            await it.EndAsync();
        }

        it.RequireNoFailure();
    }

    [Scenario]
    public static async Task Disks_that_are_100_times_slower_fail_no_call(Simulation sim)
    {
        var it = await RaffleCluster.StartAsync(sim);
        foreach (var machine in sim.Machines)
            machine.Disk.FlushTime *= 100;
        var bursts = await Task.WhenAll(it.Nodes.Select(node => it.Callers.DrawAsync(node, 50)));
        foreach (var calls in bursts)
        {
            it.RequireBatches(calls);
            it.RequireAll(calls, call => call.Took < 15 * it.Silos[0].Machine.Disk.FlushTime);
        }

        await it.Callers.AccompanyAsync(() => sim.Delay(Seconds(4)), pause: Ms(10));
        it.RequireNoFailure();
    }

    /// <param name="fault">Runs when the leader has committed a batch, and its reply is held up.</param>
    private static async Task LoseReplyAsync(RaffleCluster it, Node leader, Node caller, Action fault)
    {
        var sim = it.World.Sim;
        var history = it.Callers.History.Calls;
        await it.Callers.DrawAsync(caller, 4);
        var before = await CountAsync(it, leader);

        // The first call travels alone. So the replies stop when the others are under way.
        sim.Network.RoundTrip = Ms(20);
        var calling = it.Callers.DrawAsync(caller, 10);
        await sim.UntilAsync(Seconds(5), () => history.ElementAtOrDefault(before)?.Answer is not null, Ms(1));
        await sim.Delay(leader.Machine.Disk.FlushTime / 2);
        sim.Network[leader.Machine, caller.Machine].Fault = LinkFault.Cut;
        await sim.Delay(Ms(100) + (3 * leader.Machine.Disk.FlushTime));
        sim.Require(await CountAsync(it, leader) == before + 10 && !calling.IsCompleted, "No reply is lost.");
        fault();

        var calls = await calling;
        it.RequireNoFailure();
        it.RequireBatches(calls);
        await it.Callers.CheckAsync();
    }

    private static Task<int> CountAsync(RaffleCluster it, Node node) => node.CallAsync(services =>
    {
        var state = it.Callers.Reference;
        var grain = services.GetRequiredService<IGrainFactory>().GetGrain<IRaffle>(state.Grain);
        return grain.Count(isLeased: state.StateName == RaffleGrain.Leased);
    });
}
