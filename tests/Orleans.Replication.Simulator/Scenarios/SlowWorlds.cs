namespace Orleans.Replication.Simulator.Scenarios;

/// <summary>Groups with default settings, in worlds that are slow or half broken.</summary>
internal static class SlowWorlds
{
    [Scenario]
    public static Task A_leader_is_elected_with_flushes_of_120_ms(Simulation sim) => LoseLeaderAsync(sim, Ms(120), Ms(1), Seconds(10));

    [Scenario]
    public static Task A_leader_is_elected_with_flushes_of_2_s(Simulation sim) => LoseLeaderAsync(sim, Seconds(2), Ms(1), Seconds(90));

    [Scenario]
    public static Task A_leader_is_elected_with_round_trips_of_300_ms(Simulation sim) => LoseLeaderAsync(sim, Ms(1), Ms(300), Seconds(20));

    [Scenario]
    public static async Task A_large_write_crosses_a_slow_link_once(Simulation sim)
    {
        const int Bytes = 7_000_000;
        var cluster = await Cluster.StartAsync(sim);
        var (leader, follower) = (cluster.Leader, cluster.Followers[0]);
        sim.Network.Megabits = 1;
        await leader.Client().WriteAsync(Bytes);
        await cluster.RequireWriteAsync([follower], Seconds(90));
        var sent = sim.Network[leader.Machine, follower.Machine].SentBytes;
        sim.Require(sent is > Bytes and < Bytes * 5 / 4, $"{sent} bytes were sent.");
    }

    [Scenario]
    public static async Task A_leader_that_receives_only_small_messages_gives_way(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        foreach (var follower in cluster.Followers)
            sim.Network[follower.Machine, cluster.Leader.Machine].Fault = LinkFault.DropsLarge;
        await cluster.RequireWriteAsync([cluster.Followers[0]], Seconds(40), bytes: 1500);
    }

    [Scenario]
    public static async Task A_leader_that_sends_only_small_messages_gives_way(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        foreach (var follower in cluster.Followers)
            sim.Network[cluster.Leader.Machine, follower.Machine].Fault = LinkFault.DropsLarge;
        await cluster.RequireWriteAsync([cluster.Followers[0]], Seconds(40), bytes: 1500);
    }

    [Scenario]
    public static async Task A_leader_with_a_hanging_disk_gives_way(Simulation sim)
    {
        var cluster = await Cluster.StartAsync(sim);
        cluster.Leader.Machine.Disk.Fault = DiskFault.Hangs;
        await cluster.RequireWriteAsync(cluster.Followers, Seconds(10));
    }

    private static async Task LoseLeaderAsync(Simulation sim, TimeSpan flush, TimeSpan roundTrip, TimeSpan limit)
    {
        var cluster = await Cluster.StartAsync(sim);
        var (leader, followers) = (cluster.Leader, cluster.Followers);
        new Conditions(flush, roundTrip, 1000, 0).Apply(sim);
        await cluster.RequireWriteAsync([leader], limit);
        leader.Machine.Kill();
        await cluster.RequireWriteAsync(followers, limit);
    }
}
