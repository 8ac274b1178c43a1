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
}
