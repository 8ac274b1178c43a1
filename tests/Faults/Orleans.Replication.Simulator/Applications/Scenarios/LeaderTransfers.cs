namespace Orleans.Replication.Simulator.Applications;

/// <summary>An operator who stops a bad release relies on the answer of <c>transfer</c>.</summary>
internal static class LeaderTransfers
{
    [Scenario]
    public static async Task The_tool_says_whether_the_leader_has_changed(Simulation sim)
    {
        var it = await RaffleCluster.StartAsync(sim, settings => settings with { HasShards = true });
        var terminal = it.World.Terminal;
        var leader = await it.FindLeaderAsync();
        var follower = it.Silos.First(silo => silo != leader);

        var same = await terminal.RunAsync($"transfer --to {leader.PeerId}");
        sim.Require(same.IsDone && same.Says("leads already"), $"{same}");
        sim.Require(await it.FindLeaderAsync() == leader, "The leader has changed.");

        var other = await terminal.RunAsync($"transfer --to {follower.PeerId}");
        sim.Require(other.IsDone && other.Says("has stepped down"), $"{other}");
        await sim.Delay(Seconds(2));
        sim.Require(await it.FindLeaderAsync() == follower, "The chosen silo does not lead.");

        var set = await terminal.RunAsync($"transfer --group {Settings.Set}");
        sim.Require(!set.IsDone && set.Says($"such as '{Settings.Set}.0'"), $"{set}");
    }
}
