namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>One thread of a leader loses the processor, while its other threads run (SAFETY 27).</summary>
internal static class DeposedLeaders
{
    [Scenario]
    public static async Task A_leader_that_has_stored_the_next_term_gives_no_stale_read(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (old, others) = (cluster.Leader, cluster.Followers);
        await old.Client().ReadAsync();
        old.Machine.Process!.Pause();
        await cluster.RequireWriteAsync(others, Seconds(10));

        Task<bool> read;
        using (await ResumeUntilNextTermAsync(sim, old))
        {
            read = old.Client().ReadAsync();
            await sim.Delay(Ms(100));
        }

        sim.Require(await read, "The read has failed.");
    }

    /// <summary>The emptied voter would take the old leader's read index as proof that it has every committed entry.</summary>
    [Scenario]
    public static async Task A_leader_that_has_stored_the_next_term_admits_no_emptied_voter(Simulation sim)
    {
        var cluster = new Cluster(sim, new() { Voters = 5 });
        var (old, next, emptied, behind) = (cluster["A"], cluster["B"], cluster["C"], cluster["E"]);
        Member[] near = [old, emptied, behind];
        var toFar = sim.Machines.Where(far => near.All(member => member.Machine != far))
            .SelectMany(_ => near, (far, member) => new[] { sim.Network[far, member.Machine], sim.Network[member.Machine, far] })
            .SelectMany(links => links)
            .ToList();
        toFar.ForEach(link => link.RoundTrip = Ms(20));
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        foreach (var member in cluster.Members)
            await cluster.RequireWriteAsync([member], Seconds(60));
        await LeadAsync(cluster, old);
        await cluster.RequireWriteAsync([old], Seconds(10));
        await sim.Delay(Ms(100));

        // Some heartbeats for C pile up. They later show A that C is near, so that a read asks it.
        sim.Network[old.Machine, emptied.Machine].Fault = LinkFault.Cut;
        await sim.Delay(Ms(280));
        var known = old.Status.CommitIndex;
        old.Machine.Process!.Pause();
        toFar.FindAll(link => link.From == old.Machine || link.To == old.Machine).ForEach(link => link.Fault = LinkFault.Cut);
        await cluster.RequireWriteAsync([next], Seconds(20));
        await LeadAsync(cluster, next);

        // The write reaches B, C and D. Then C loses its disk, and gets all entries before that write again.
        sim.Network[next.Machine, behind.Machine].Megabits = 2;
        sim.Require(await next.Client().WriteAsync(3 << 20), "The large write has failed.");
        emptied.Wipe();
        sim.Network[next.Machine, emptied.Machine].Megabits = 2;
        sim.Network[old.Machine, emptied.Machine].Fault = LinkFault.None;
        await emptied.StartAsync();
        sim.Require(await sim.UntilAsync(Seconds(8), () => emptied.Status.AppliedIndex >= known), "C gets no entries.");
        sim.Require(emptied.Status.Role == RaftRole.Learner, "C votes already.");

        toFar.ForEach(link => link.Fault = LinkFault.Cut);
        using (await ResumeUntilNextTermAsync(sim, old))
        {
            // The result is not checked, so that a stale read does not hide the loss.
            await sim.Delay(Ms(30));
            _ = old.CallAsync(group => group.ReadBarrierAsync().AsTask());
            await sim.Delay(Seconds(1));
        }

        sim.Require(await cluster.TryWriteAsync(near, Seconds(15)) is null, "A, C and E write without the large write.");
        toFar.ForEach(link => (link.Fault, link.Megabits) = (LinkFault.None, 1000));
        foreach (var member in cluster.Members)
            await cluster.RequireWriteAsync([member], Seconds(60));
    }

    /// <summary>
    /// The successor runs the commands that the loop was about to take. The loop's sessions do not have them.
    /// </summary>
    [Scenario]
    public static async Task A_leader_that_is_elected_again_runs_no_command_twice(Simulation sim)
    {
        const string Loop = "ProposalRounds.RunAsync";
        var cluster = await Cluster.StartAsync(sim);
        var (first, second, writer) = (cluster.Leader, cluster.Followers[0], cluster.Followers[1]);
        for (var skipped = 0; skipped < 12; skipped++)
        {
            var (left, isWriting) = (skipped, true);
            using (var hold = sim.Delays.HoldAt(first.Machine.Process!, (at, _) => at.Method == Loop && left-- == 0))
            {
                var writers = Enumerable.Range(0, 4).Select(_ => WriteAsync()).ToList();
                sim.Require(await sim.UntilAsync(Seconds(1), () => hold.IsHolding, Ms(1)), "The loop was not held.");
                await sim.Delay(Ms(10));
                isWriting = false;
                await LeadAsync(cluster, second);
                await Task.WhenAll(writers);
                await LeadAsync(cluster, first);
            }

            await cluster.RequireWriteAsync([writer], Seconds(10));

            async Task WriteAsync()
            {
                for (; isWriting; await sim.Delay(Ms(sim.Between(0.01, 1))))
                    sim.Require(await writer.Client().WriteAsync(), "A write has failed.");
            }
        }
    }

    [Scenario]
    public static async Task A_leader_that_was_cut_off_confirms_no_removal_of_a_member_that_it_does_not_know(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Spares = 1, SharesSecret = true });
        var (old, added) = (cluster.Leader, cluster["D"]);
        var others = cluster.Followers.Where(member => member != added).ToList();
        old.Machine.Process!.Pause();
        foreach (var link in sim.Network.LinksOf(old.Machine))
            link.Fault = LinkFault.Cut;
        await cluster.RequireWriteAsync(others, Seconds(10));
        await others[0].CallAsync(group => group.AddLearnerAsync(added.Peer));

        var removal = old.CallAsync(group => group.RemoveAsync(added.Id));
        old.Machine.Process!.Resume();

        await Task.WhenAny(removal);
        sim.Require(removal.Exception?.InnerException is RaftException, "The removal is confirmed, but D is still a member.");
    }

    private static async Task LeadAsync(Cluster cluster, Member next)
    {
        for (var i = 0; i < 5 && cluster.LeaderOf(cluster.FirstGroup) != next; i++)
        {
            if (cluster.LeaderOf(cluster.FirstGroup) is { } leader)
                _ = leader.CallAsync(group => group.TransferLeadershipAsync(next.Id));
            await cluster.Sim.UntilAsync(Seconds(3), () => cluster.LeaderOf(cluster.FirstGroup) == next, Ms(2));
        }

        cluster.Sim.Require(cluster.Leader == next, $"{next} does not become the leader.");
    }

    /// <summary>
    /// Resumes a paused leader, and holds DotNext after it has stored a later term, before it leaves its role.
    /// </summary>
    private static async Task<IDisposable> ResumeUntilNextTermAsync(Simulation sim, Member leader)
    {
        var hold = sim.Delays.HoldAt(
            leader.Machine.Process!, (at, _) => at.Method == "RaftCluster.UpdateTermAndStepDownAsync");
        leader.Machine.Process!.Resume();
        sim.Require(await sim.UntilAsync(Seconds(3), () => hold.IsHolding, Ms(1)), $"{leader} stores no later term.");
        return hold;
    }
}
