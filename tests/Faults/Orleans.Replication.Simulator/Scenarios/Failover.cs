using Orleans.Replication.Raft.Adapter;

namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>The loss of a leader in a fast world.</summary>
internal static class Failover
{
    /// <summary>A candidate's first wait allows for the flushes of its voters, up to a limit. Beyond it, the wait must grow with each term.</summary>
    internal enum Flush
    {
        WithinFirstWait,
        BeyondFirstWait,
    }

    /// <summary>The leader must store the epoch of the restarted member before it takes that member's commands.</summary>
    [Scenario]
    public static async Task A_leader_whose_disk_hangs_before_any_entry_is_replaced(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var writer = cluster.Followers[0];
        cluster.Leader.Machine.Disk.Fault = DiskFault.Hangs;
        await writer.StopAsync();
        await writer.StartAsync();
        await cluster.RequireWriteAsync([writer], Seconds(20));
    }

    [Scenario]
    public static async Task Writes_continue_about_a_second_after_the_leader_is_killed(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        List<TimeSpan> pauses = [];
        for (var i = 0; i < 9; i++)
        {
            var (leader, followers) = (cluster.Leader, cluster.Followers);
            leader.Machine.Kill();
            pauses.Add(await cluster.RequireWriteAsync(followers, Seconds(5)));
            await leader.StartAsync();
            await sim.Delay(Seconds(3));
        }

        var median = pauses.Order().ElementAt(pauses.Count / 2);
        sim.Note($"the median pause is {median}");
        sim.Require(median < Seconds(1.2), $"The median pause is {median}.");
    }

    /// <summary>DotNext ends a round of heartbeats with the first majority, and ignores the term in a later answer.</summary>
    [Scenario]
    public static async Task A_distant_voter_with_a_higher_term_gets_a_leader_again(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var distant = cluster.Followers[1];
        foreach (var link in sim.Network.LinksOf(distant.Machine))
            link.RoundTrip = Ms(80);
        await cluster.RequireWriteAsync([distant], Seconds(5));

        // As after an election that it has lost. It lacks the next entry, so it cannot win another one.
        await distant.CallAsync(group =>
            ((DotNextEngine)group.Started!.Engine).Context.Cluster.EnterTermAsync(group.GetStatus().Term + 1, default));
        await cluster.RequireWriteAsync([cluster.Leader], Seconds(10));
        await cluster.RequireWriteAsync([distant], Seconds(10));
    }

    /// <summary>After a long flush of its own, the candidate waits for more than a minute. Meanwhile, it refuses all others.</summary>
    [Scenario]
    public static async Task A_candidate_that_waits_for_a_hanging_disk_gets_the_vote_of_a_member_that_returns(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (absent, candidate, hanging) = (cluster.Leader, cluster.Followers[0], cluster.Followers[1]);

        // This member misses an entry, so it cannot be elected.
        hanging.Machine.Kill();
        await cluster.RequireWriteAsync([candidate], Seconds(5));
        absent.Machine.Kill();
        await sim.Delay(Seconds(2));
        candidate.Machine.Disk.Fault = DiskFault.Hangs;
        await hanging.StartAsync();
        await sim.Delay(Seconds(25));
        (hanging.Machine.Disk.Fault, candidate.Machine.Disk.Fault) = (DiskFault.Hangs, DiskFault.None);
        await sim.Delay(Seconds(2));
        await absent.StartAsync();
        await cluster.RequireWriteAsync([candidate, absent], Seconds(10));
    }

    /// <summary>
    /// Both have voted for themselves, and only the third voter could decide. The next term would have a leader.
    /// </summary>
    [Scenario]
    public static async Task A_candidate_that_was_refused_does_not_wait_long_for_a_hanging_disk(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (third, candidates) = (cluster.Leader, cluster.Followers);
        await sim.Delay(Seconds(3));
        third.Machine.Kill();
        foreach (var candidate in candidates)
            candidate.Machine.Disk.Fault = DiskFault.Hangs;
        sim.Network[candidates[0].Machine, candidates[1].Machine].Fault = LinkFault.Cut;
        sim.Network[candidates[1].Machine, candidates[0].Machine].Fault = LinkFault.Cut;
        await third.StartAsync();
        foreach (var link in sim.Network.LinksOf(third.Machine))
            link.RoundTrip = Ms(1);
        await sim.Delay(Seconds(25));

        third.Machine.Disk.Fault = DiskFault.Hangs;
        foreach (var link in sim.Network.Links)
            link.Fault = LinkFault.None;
        await sim.Delay(Seconds(2));
        foreach (var candidate in candidates)
            candidate.Machine.Disk.Fault = DiskFault.None;
        await cluster.RequireWriteAsync(candidates, Seconds(40));
    }

    /// <summary>
    /// Only the fast member has the last entry, so it refuses each candidate. It cannot be one, because it takes itself
    /// for removed. A leader of 0.5.0 can leave a member like that.
    /// </summary>
    [Scenario]
    public static async Task A_candidate_that_is_always_refused_by_one_voter_waits_for_several_slow_ones(Simulation sim, Flush flush)
    {
        var flushTime = Seconds(flush == Flush.WithinFirstWait ? 2 : 8);
        var cluster = await Cluster.StartAsync(sim, new() { Voters = 5 });
        await cluster.RequireWriteAsync([cluster.Leader], Seconds(5));
        await sim.Delay(Seconds(1));
        var (leader, fast, slow) = (cluster.Leader, cluster.Followers[0], cluster.Followers.Skip(1).ToList());
        foreach (var voter in slow)
        {
            voter.Machine.Disk.FlushTime = flushTime;
            sim.Network[leader.Machine, voter.Machine].Fault = LinkFault.Cut;
        }

        var last = fast.Read(group => group.Started!.Engine.LastIndex);
        await fast.CallAsync(group => group.Started!.Engine.LearnRemovalAsync(last + 1, CancellationToken.None));
        sim.Spawn(() => leader.Client().WriteAsync());
        while (fast.Read(group => group.Started!.Engine.LastIndex) == last)
            await sim.Delay(Ms(1));
        foreach (var link in sim.Network.LinksOf(leader.Machine))
            link.Fault = LinkFault.Cut;
        leader.Machine.Kill();
        await cluster.RequireWriteAsync([.. slow], 100 * flushTime);
    }

    [Scenario]
    public static async Task A_disk_error_in_an_election_closes_a_replica_only_until_the_disk_works(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        for (var i = 0; i < 10; i++)
        {
            var (leader, followers) = (cluster.Leader, cluster.Followers);
            leader.Machine.Kill();
            followers[0].Machine.Disk.Fault = DiskFault.Errors;
            await sim.Delay(Seconds(3));
            followers[0].Machine.Disk.Fault = DiskFault.None;
            await cluster.RequireWriteAsync(followers, Seconds(30));
            await leader.StartAsync();
            await sim.Delay(Seconds(1));
        }
    }
}
