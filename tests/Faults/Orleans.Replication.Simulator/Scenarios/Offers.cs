namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>A follower commits a write that the leader has offered, before the leader knows of that (SAFETY 26).</summary>
internal static class Offers
{
    [Scenario]
    public static async Task No_read_misses_a_write_that_only_its_follower_has_committed(Simulation sim)
    {
        var (cluster, leader, writer, third) = await WriteUnnoticedAsync(sim);
        var acknowledged = sim.Now;
        var reads = new[] { leader, third }
            .SelectMany(one => new[] { one.Client().ReadByLeaseAsync(), one.Client().ReadAsync() }).ToList();
        await sim.Delay(Ms(600));

        // The age of a follower leaves out the time that the leader's message has needed.
        foreach (var (member, transit) in new[] { (leader, TimeSpan.Zero), (third, RoundTrips.Length / 2) })
        {
            var age = member.Read(group => group.GetStaleness()) + transit;
            sim.Require(age >= sim.Now - acknowledged, $"{member} takes its state for too fresh.");
        }

        third.Machine.Disk.Fault = DiskFault.None;
        sim.Require((await Task.WhenAll(reads)).All(hasRead => hasRead), "A read has failed.");
        sim.Network[writer.Machine, leader.Machine].Fault = LinkFault.None;
        await cluster.RequireWriteAsync([writer], cluster.Bound());
    }

    [Scenario]
    public static async Task Such_a_write_survives_the_loss_of_either_disk(Simulation sim)
    {
        var (cluster, leader, writer, third) = await WriteUnnoticedAsync(sim);
        var lost = sim.Pick(leader, writer);
        var holder = (lost == leader ? writer : leader).Machine.Process!;
        holder.Pause();
        lost.Wipe();
        third.Machine.LosePower();
        third.Machine.Disk.Fault = DiskFault.None;
        sim.Network[writer.Machine, leader.Machine].Fault = LinkFault.None;
        await Task.WhenAll(lost.StartAsync(), third.StartAsync());

        // The other two may be alone long enough for an election.
        await sim.Delay(Seconds(sim.Pick(0, 5)));
        holder.Resume();

        // Each write is checked against the history, which has the first one.
        foreach (var member in cluster.Members)
            await cluster.RequireWriteAsync([member], cluster.Bound());
    }

    [Scenario]
    public static async Task The_next_leader_reads_such_a_write(Simulation sim)
    {
        var (cluster, leader, writer, third) = await WriteUnnoticedAsync(sim);
        writer.Machine.LosePower();
        leader.Machine.Kill();
        third.Machine.Disk.Fault = DiskFault.None;
        await leader.StartAsync();
        await Task.WhenAll(leader.Client().ReadAsync(), third.Client().ReadAsync());
        await cluster.RequireWriteAsync([third], cluster.Bound());
        sim.Require(await leader.Client().ReadAsync(), "A read has failed.");
    }

    [Scenario]
    public static async Task A_leader_and_a_learner_or_a_minority_commit_nothing(Simulation sim)
    {
        var cluster = await RoundTrips.StartAsync(sim, new() { Voters = 5 });
        await RequireNoCommitAsync(cluster, cluster.Followers[0], cluster.Followers[0]);
        var followers = cluster.Followers;
        foreach (var learner in followers.Take(2))
        {
            await cluster.Leader.CallAsync(group => group.DemoteAsync(learner.Id));
            await sim.Delay(Seconds(1));
        }

        await RequireNoCommitAsync(cluster, followers[0], followers[0]);
        await RequireNoCommitAsync(cluster, writer: followers[2], flushing: followers[0]);
    }

    [Scenario]
    public static async Task Reads_by_lease_on_the_leader_wait_for_no_message(Simulation sim)
    {
        var cluster = await RoundTrips.StartAsync(sim);
        var (leader, follower) = (cluster.Leader.Client(), cluster.Followers[0].Client());
        await Task.WhenAll(
            RoundTrips.RequireAsync(sim, "A write", _ => follower.WriteAsync(), 2.2),
            RoundTrips.RequireAsync(sim, "A read by lease", _ => leader.ReadByLeaseAsync(), 0.05));
    }

    /// <summary>The writer's acknowledgement does not reach the leader, and the third voter cannot flush.</summary>
    public static async Task<(Cluster Cluster, Member Leader, Member Writer, Member Third)> WriteUnnoticedAsync(Simulation sim)
    {
        var cluster = await RoundTrips.StartAsync(sim);
        var (leader, writer, third) = (cluster.Leader, cluster.Followers[0], cluster.Followers[1]);
        third.Machine.Disk.Fault = DiskFault.Hangs;
        var writing = writer.Client().WriteAsync();
        await sim.Delay(RoundTrips.Length * 0.75);
        sim.Network[writer.Machine, leader.Machine].Fault = LinkFault.Cut;
        sim.Require(await writing && leader.Status.CommitIndex < writer.Status.CommitIndex, "The follower is not ahead of the leader.");
        return (cluster, leader, writer, third);
    }

    /// <summary>Only the leader and one other member can flush. That member also asks for a read index.</summary>
    private static async Task RequireNoCommitAsync(Cluster cluster, Member writer, Member flushing)
    {
        var (sim, history) = (cluster.Sim, cluster.Groups[cluster.FirstGroup].History);
        var (before, disks) = (history.Last, cluster.Followers.Where(one => one != flushing).Select(one => one.Machine.Disk).ToList());
        disks.ForEach(disk => disk.Fault = DiskFault.Hangs);
        var writing = writer.Client().WriteAsync();
        await sim.Delay(2 * RoundTrips.Length);
        var reading = flushing.Client().ReadAsync();
        await sim.Delay(Ms(500));
        sim.Require(history.Last == before, "A write was applied without a majority.");
        disks.ForEach(disk => disk.Fault = DiskFault.None);
        sim.Require(await writing && await reading, "A call has failed.");
        await sim.Delay(Seconds(1));
    }
}
