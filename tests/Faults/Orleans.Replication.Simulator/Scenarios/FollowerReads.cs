namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>When the request of a reader is enough to confirm the leader (<c>ReadRule</c>).</summary>
internal static class FollowerReads
{
    [Scenario]
    public static async Task With_three_voters_a_follower_reads_in_one_round_trip(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        sim.Network.RoundTrip = Ms(40);
        await cluster.RequireWriteAsync([cluster.Leader], Seconds(5));

        var reading = cluster.Followers[0].CallAsync(group => group.ReadBarrierAsync().AsTask());
        await sim.Delay(Ms(60));
        sim.Require(reading.IsCompletedSuccessfully, "The read needs more than one round trip.");
    }

    [Scenario]
    public static async Task A_leader_with_only_a_learner_or_a_minority_confirms_no_read(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim, new() { Voters = 5 });
        await RequireNoReadAsync(cluster, cluster.Followers[0]);

        var learners = cluster.Followers.Take(2).ToList();
        foreach (var learner in learners)
        {
            await cluster.Leader.CallAsync(group => group.DemoteAsync(learner.Id));
            await sim.Delay(Seconds(1));
        }

        await RequireNoReadAsync(cluster, learners[0]);
    }

    /// <summary>Cuts the leader and the reader off. The read begins before the leader can have noticed.</summary>
    private static async Task RequireNoReadAsync(Cluster cluster, Member reader)
    {
        var (sim, others) = (cluster.Sim, cluster.Followers.Where(member => member != reader).ToList());
        var links = others.SelectMany(member => sim.Network.LinksOf(member.Machine))
            .Where(link => !others.Exists(one => one.Machine == link.From) || !others.Exists(one => one.Machine == link.To)).ToList();
        links.ForEach(link => link.Fault = LinkFault.Cut);
        var reading = reader.CallAsync(group => group.ReadBarrierAsync().AsTask());
        await sim.Delay(Seconds(10));
        sim.Require(reading.IsFaulted, $"{reader} has read without a majority.");

        links.ForEach(link => link.Fault = LinkFault.None);
        await cluster.RequireWriteAsync([reader], Seconds(60));
        await sim.Delay(Seconds(30));
    }
}
