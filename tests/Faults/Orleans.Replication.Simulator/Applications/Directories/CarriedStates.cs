using Microsoft.Extensions.DependencyInjection;
using Orleans.GrainDirectory;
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

    [Scenario]
    public static async Task A_migration_keeps_unsaved_memory_behind_a_wrapper_of_the_directory(Simulation sim)
    {
        var cluster = await StartMigrationAsync(sim, Wrapper.AddTo);
        await sim.Delay(Lease);

        var target = await AddressOfAsync(cluster.Silos[2]);
        await CallAllAsync(cluster.Silos[1], grains: 1, async grain => sim.Require(target.Equals(await grain.Where()), "No migration."));
        await RequireNumbersAsync(cluster.Silos[1], grains: 1, 1, 9);
    }

    /// <summary>The grain has stored 1, has 9 only in memory, and is leaving the first silo for the third.</summary>
    private static async Task<Deployment> StartMigrationAsync(Simulation sim, Action<ISiloBuilder>? more = null)
    {
        var settings = ForAllGrains(sim, options => options.ActivationLease = Lease);
        var cluster = await StartAsync(sim, settings with { More = settings.More + more });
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

    /// <summary>Has only the required methods. So Orleans removes the previous entry, and registers without it.</summary>
    private sealed class Wrapper(IGrainDirectory inner) : IGrainDirectory
    {
        public static void AddTo(ISiloBuilder silo)
        {
            const string Name = GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY;
            var raft = silo.Services.Last(one => one.ServiceType == typeof(IGrainDirectory) && Name.Equals(one.ServiceKey));
            silo.Services.AddKeyedSingleton<IGrainDirectory>(
                Name, (services, key) => new Wrapper((IGrainDirectory)raft.KeyedImplementationFactory!(services, key)));
        }

        public Task<GrainAddress?> Register(GrainAddress address) => inner.Register(address);

        public Task Unregister(GrainAddress address) => inner.Unregister(address);

        public Task<GrainAddress?> Lookup(GrainId grainId) => inner.Lookup(grainId);

        public Task UnregisterSilos(List<SiloAddress> siloAddresses) => inner.UnregisterSilos(siloAddresses);
    }
}
