namespace Orleans.Replication.Simulator.Applications;

/// <summary>Orders of acts that have lost data, or have stopped a cluster.</summary>
internal static class Procedures
{
    [Scenario]
    public static async Task A_new_silo_is_ready_only_when_it_has_the_vote_of_the_removed_one(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim), [Kind.Named("replicated")]);
        await world.StartAsync();
        foreach (var silo in world.Deployment.Silos)
        {
            var lost = silo.PeerId;
            silo.Wipe();
            await world.Terminal.RequireAsync($"members remove {lost}");
            await silo.StartAsync();
            await world.Deployment.WaitForAsync([silo], "ready");
        }

        await world.Users.CheckAsync(wakesAll: true);
    }
}
