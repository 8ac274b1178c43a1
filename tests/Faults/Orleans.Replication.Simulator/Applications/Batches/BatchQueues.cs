using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The limits, errors and cancellations of calls that wait for a batch.</summary>
internal static class BatchQueues
{
    private static readonly TimeSpan ProposalTimeout = Seconds(8);

    internal enum Limit
    {
        Proposals,
        Bytes,
    }

    [Scenario]
    public static async Task A_full_queue_refuses_as_busy(Simulation sim, Limit limit)
    {
        const int Room = 64;
        const int CallBytes = 16 << 10;
        var it = await StartAsync(sim, silos: 1, options =>
        {
            options.MaxCommandBytes = Room * CallBytes / 4;
            if (limit == Limit.Proposals)
                options.MaxQueuedProposals = Room;
            else
                options.MaxQueuedBytes = Room * CallBytes;
        });
        it.Callers.Padding = new byte[limit == Limit.Bytes ? CallBytes : 0];

        // The second burst shows that the first has given its room back.
        for (var burst = 0; burst < 2; burst++)
        {
            var calls = await it.Callers.DrawAsync(it.Silos[0], 4 * Room);
            var accepted = calls.Count(call => call.Error is null);
            it.RequireAll(calls, call => call.Error is null or ReplicationBusyException);
            it.RequireBatches(calls);
            sim.Require(accepted is >= Room / 2 and <= Room + 1, $"A queue for {Room} calls has accepted {accepted}.");
        }

        await it.EndAsync();
    }

    [Scenario]
    public static async Task The_time_in_the_queue_counts_for_the_timeout(Simulation sim)
    {
        var it = await StartAsync(sim, silos: 1, options => options.ProposalTimeout = ProposalTimeout);
        it.Silos[0].Machine.Disk.Fault = DiskFault.Hangs;
        var calls = await TrickleAsync(it, it.Silos[0], ProposalTimeout);
        it.RequireAll(calls, call => call.Error is ReplicationUnavailableException or ReplicationOutcomeUnknownException);

        // A clock may be 8 % slow.
        it.RequireAll(calls, call => call.Took < 1.2 * ProposalTimeout);
        it.World.Heal();
        await it.EndAsync();
    }

    /// <summary>The leader stores the first batch, but no reply arrives. The last calls outlast the fault.</summary>
    [Scenario]
    public static async Task Each_call_gets_the_error_that_is_true_for_it(Simulation sim)
    {
        var it = await StartAsync(sim, silos: 3, options => options.ProposalTimeout = ProposalTimeout);
        var leader = await it.FindLeaderAsync();
        var follower = it.Silos.First(silo => silo != leader);
        await it.Callers.DrawAsync(follower, 4);
        var replies = sim.Network[leader.Machine, follower.Machine];
        replies.Fault = LinkFault.Cut;
        var calling = TrickleAsync(it, follower, 2 * ProposalTimeout);
        await sim.Delay(1.5 * ProposalTimeout);
        replies.Fault = LinkFault.None;
        var calls = await calling;

        it.RequireAll(calls[..1], call => call.Error is ReplicationOutcomeUnknownException);
        it.RequireAll(calls[^1..], call => call.Error is null);
        it.RequireAll(calls, call => call.Error is null or ReplicationUnavailableException or ReplicationOutcomeUnknownException);
        sim.Require(calls.Any(call => call.Error is ReplicationUnavailableException), "Even unsent calls are in doubt.");
        await it.EndAsync();
    }

    [Scenario]
    public static async Task A_cancellation_ends_only_its_own_call_and_at_once(Simulation sim)
    {
        var it = await RaffleCluster.StartAsync(sim, settings => settings with { Silos = 1 });
        it.Silos[0].Machine.Disk.FlushTime = Ms(300);
        var calls = await it.Silos[0].CallAsync(async services =>
        {
            var state = it.Callers.StateIn(services);
            using var cancel = new CancellationTokenSource(Ms(50));
            var sent = BurstAsync();
            await Task.Delay(Ms(20));
            var waiting = BurstAsync();
            return (Sent: await sent, Waiting: await waiting);

            Task<RaffleCall[]> BurstAsync() => Task.WhenAll(Enumerable.Range(0, 10)
                .Select(i => it.Callers.CallAsync(state, RaffleStep.Draw, i % 2 == 0 ? cancel.Token : default)));
        });

        var pairs = calls.Sent.Concat(calls.Waiting).Chunk(2).ToList();
        it.RequireAll(pairs.Select(pair => pair[0]), call => call.Error is OperationCanceledException && call.Took < Ms(100));
        it.RequireAll(pairs.Select(pair => pair[1]), call => call.Error is null);
        var stored = calls.Waiting[^1].Answer!.After.Select(ticket => ticket.Call);
        it.RequireAll(calls.Waiting, call => call.Error is null || !stored.Contains(call.Number));
        it.RequireBatches(calls.Waiting);
        await it.EndAsync();
    }

    private static Task<RaffleCluster> StartAsync(Simulation sim, int silos, Action<RaftReplicationOptions> configure) =>
        RaffleCluster.StartAsync(sim, settings => settings with { Silos = silos, More = silo => silo.Configure(configure) });

    /// <summary>Spreads calls of one state object over a time, so that they have different deadlines.</summary>
    private static Task<RaffleCall[]> TrickleAsync(RaffleCluster it, Node node, TimeSpan time) => node.CallAsync(async services =>
    {
        const int Steps = 20;
        var state = it.Callers.StateIn(services);
        List<Task<RaffleCall>> calls = [];
        for (var step = 0; step < Steps; step++)
        {
            calls.AddRange(Enumerable.Range(0, 3).Select(_ => it.Callers.CallAsync(state, RaffleStep.Draw)));
            await Task.Delay(time / Steps);
        }

        return await Task.WhenAll(calls);
    });
}
