namespace Orleans.Replication.Simulator.Applications;

/// <summary>Faults that make calls fail, although no replica of the calling silo has a problem.</summary>
internal static class Alarms
{
    [Scenario]
    public static async Task An_alarm_names_the_group_that_a_silo_without_a_replica_cannot_reach(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { Silos = 1, HasWorker = true }, []);
        await world.StartAsync();
        var worker = world.Deployment.Nodes[^1];
        sim.Network[world.Deployment.Silos[0].Machine, worker.Machine].Fault = LinkFault.Cut;
        await RequireAlarmUntilHealedAsync(world, worker, "group 'default'");
    }

    [Scenario]
    public static async Task An_alarm_names_the_silo_that_only_one_other_cannot_reach(Simulation sim)
    {
        var world = new ApplicationWorld(sim, Settings.Default(sim) with { HasWorker = true }, []);
        await world.StartAsync();
        var (silo, worker) = (world.Deployment.Silos[2], world.Deployment.Nodes[^1]);
        sim.Network[silo.Machine, worker.Machine].Fault = sim.Network[worker.Machine, silo.Machine].Fault = LinkFault.Cut;
        await RequireAlarmUntilHealedAsync(world, silo, $"{worker.Address}");
    }

    private static async Task RequireAlarmUntilHealedAsync(ApplicationWorld world, Node node, string cause)
    {
        await world.Sim.Delay(Seconds(60));
        var alarm = await node.FindAlarmAsync();
        world.Sim.Require(alarm?.Contains(cause, StringComparison.Ordinal) == true, $"No alarm names {cause}. {alarm}");
        world.Sim.Require(await node.FindAlarmAsync("live", "ready") is null, "The alarm would stop the silo, or a rollout.");
        world.Heal();
        await world.Deployment.WaitForAsync(world.Deployment.Nodes, "reach");
    }
}
