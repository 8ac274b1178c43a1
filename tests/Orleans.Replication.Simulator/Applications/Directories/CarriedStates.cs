using static Orleans.Replication.Simulator.Applications.DirectoryCluster;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>When a migrating grain of the Raft directory may use the state that it carries (SAFETY 34).</summary>
internal static class CarriedStates
{
    private static readonly TimeSpan Lease = Seconds(4);

    [Scenario]
    public static async Task A_state_that_was_carried_past_another_activation_is_dropped(Simulation sim)
    {
        var cluster = await StartMigrationAsync(sim);
        var origin = cluster.Silos[0].Machine.Process!;
        var caller = cluster.Silos[1];
        origin.Pause();
        await sim.Delay(2 * Lease);
        await CallAllAsync(caller, grains: 1, grain => grain.Add(2));
        await CallAllAsync(caller, grains: 1, grain => grain.Leave());
        await sim.Delay(Ms(500));

        origin.Resume();
        await sim.Delay(Lease);

        foreach (var silo in cluster.Silos)
            await RequireNumbersAsync(silo, grains: 1, 1, 2);
    }

    [Scenario]
    public static async Task A_migration_keeps_unsaved_memory_if_no_other_activation_came_between(Simulation sim)
    {
        var cluster = await StartMigrationAsync(sim);
        var origin = cluster.Silos[0].Machine.Process!;
        origin.Pause();
        await sim.Delay(Lease / 2);
        origin.Resume();
        await sim.Delay(Lease);

        var target = await AddressOfAsync(cluster.Silos[2]);
        await CallAllAsync(cluster.Silos[1], grains: 1, async grain => sim.Require(target.Equals(await grain.Where()), "No migration."));
        await RequireNumbersAsync(cluster.Silos[1], grains: 1, 1, 9);
    }

    /// <summary>The grain has stored 1, has 9 only in memory, and is leaving the first silo for the third.</summary>
    private static async Task<Deployment> StartMigrationAsync(Simulation sim)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim, options => options.ActivationLease = Lease));
        var target = await AddressOfAsync(cluster.Silos[2]);
        await CallAllAsync(cluster.Silos[0], grains: 1, async grain =>
        {
            await grain.Add(1);
            await grain.Remember(9);
            await grain.MigrateSlowly(target, Seconds(1));
        });
        await sim.Delay(Ms(300));
        return cluster;
    }
}
