namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>The loss of a leader in a fast world.</summary>
internal static class Failover
{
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
