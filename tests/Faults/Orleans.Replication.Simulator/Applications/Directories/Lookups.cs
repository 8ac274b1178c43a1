using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Orleans.GrainDirectory;
using Orleans.Metadata;
using Orleans.Placement;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Runtime.GrainDirectory;
using Orleans.Runtime.Placement;
using static Orleans.Replication.Simulator.Applications.Activations;
using static Orleans.Replication.Simulator.Applications.DirectoryCluster;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>Only Orleans' placement gets "no entry" from a replica that lags (SAFETY 36).</summary>
internal static class Lookups
{
    public enum Asker
    {
        Program,

        /// <summary>It also serves the notices for silos that take them only as grain calls.</summary>
        ManagementGrain,
        Placement,
    }

    public enum OwnCode
    {
        Director,
        Filter,
    }

    [Scenario]
    public static async Task A_grain_is_found_whose_entry_the_replica_lacks(Simulation sim, Asker asker)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim) with { IsRelaxed = false });
        var lagging = await FindFollowerAsync(cluster);
        var host = cluster.Silos.First(silo => silo != lagging);
        var grain = new OrdinaryHistory(cluster, "one", isHeir: false);
        await lagging.CallAsync(services => ManagementOn(services).GetHosts());
        lagging.Machine.Disk.Fault = DiskFault.Hangs;
        await RequireAsync(sim, grain.TryCheckAsync(writes: true, host));
        var isAbsent = await lagging.CallAsync(services => Task.FromResult(DirectoryOf(services).IsProbablyAbsent(grain.Id)));
        sim.Require(isAbsent, "The replica does not lag.");

        var asking = lagging.CallAsync(services => FindAsync(services, asker, grain.Id));
        await sim.Delay(Ms(100));
        lagging.Machine.Disk.Fault = DiskFault.None;

        var found = await asking;
        sim.Require((await AddressOfAsync(host)).Equals(found), $"The grain on {host} was found at '{found}'.");
    }

    [Scenario]
    public static async Task The_placement_code_of_the_application_is_not_asked_about_an_active_grain(Simulation sim, OwnCode code)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim) with { IsRelaxed = false, More = silo => OnlyWithHint.AddTo(silo, code) });
        var lagging = await FindFollowerAsync(cluster);
        var host = cluster.Silos.First(silo => silo != lagging);
        lagging.Machine.Disk.Fault = DiskFault.Hangs;
        await host.CallAsync(services =>
        {
            PreferThisSilo(services);
            return WhereAsync(services);
        });

        var asking = lagging.CallAsync(WhereAsync);
        await sim.Delay(Ms(100));
        lagging.Machine.Disk.Fault = DiskFault.None;

        sim.Require((await AddressOfAsync(host)).Equals(await asking), $"The grain is not on {host}.");

        static Task<SiloAddress> WhereAsync(IServiceProvider services) =>
            services.GetRequiredService<IGrainFactory>().GetGrain<IOrdinary>(OnlyWithHint.Grain).Where();
    }

    [Scenario]
    public static async Task Placement_does_not_trust_an_old_replica(Simulation sim)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim) with { IsRelaxed = false });
        var silo = await FindFollowerAsync(cluster);
        sim.Require(await IsAbsentAsync(), "A recent replica does not answer.");
        foreach (var link in sim.Network.LinksOf(silo.Machine))
            link.Fault = LinkFault.Cut;
        await sim.Delay(Seconds(1.5));
        sim.Require(!await IsAbsentAsync(), "A replica without a leader answers.");

        Task<bool> IsAbsentAsync() =>
            silo.CallAsync(services => Task.FromResult(DirectoryOf(services).IsProbablyAbsent(GrainId.Create("ordinary", "one"))));
    }

    [Scenario]
    public static async Task A_resolver_of_the_application_still_chooses_the_directory(Simulation sim)
    {
        var cluster = await StartAsync(sim, ForAllGrains(sim) with
        {
            Silos = 1,
            More = silo => silo.Services.AddSingleton<IGrainDirectoryResolver, NamedForHeirs>(),
        });
        foreach (var isHeir in (bool[])[false, true])
        {
            var grain = new OrdinaryHistory(cluster, "one", isHeir);
            await RequireAsync(sim, grain.TryCheckAsync(writes: true));
            var entry = await cluster.CallAsync(services => DirectoryOf(services, Settings.Directory).Lookup(grain.Id));
            sim.Require(entry is not null == isHeir, $"The named directory has '{entry}' for {grain.Id}.");
        }
    }

    private static async Task<SiloAddress?> FindAsync(IServiceProvider services, Asker asker, GrainId id)
    {
        var grain = services.GetRequiredService<IGrainFactory>().GetGrain<IOrdinary>(id);
        PreferThisSilo(services);
        return asker switch
        {
            Asker.Program => (await DirectoryOf(services).Lookup(id))?.SiloAddress,
            Asker.ManagementGrain => await ManagementOn(services).GetActivationAddress(grain),
            _ => await grain.Where(),
        };
    }

    private static IManagementGrain ManagementOn(IServiceProvider services)
    {
        PreferThisSilo(services);
        return services.GetRequiredService<IGrainFactory>().GetGrain<IManagementGrain>(7);
    }

    private static void PreferThisSilo(IServiceProvider services) =>
        RequestContext.Set(IPlacementDirector.PlacementHintKey, services.GetRequiredService<ILocalSiloDetails>().SiloAddress);

    private static RaftGrainDirectory DirectoryOf(IServiceProvider services, string name = GrainDirectoryAttribute.DEFAULT_GRAIN_DIRECTORY) =>
        (RaftGrainDirectory)services.GetRequiredKeyedService<IGrainDirectory>(name);

    /// <summary>Places one grain only for a caller that names its silo.</summary>
    private sealed class OnlyWithHint : IPlacementDirector, IPlacementFilterDirector, IGrainPropertiesProvider
    {
        public static GrainId Grain => GrainId.Create("ordinary", "hinted");

        public static void AddTo(ISiloBuilder silo, OwnCode code)
        {
            if (code == OwnCode.Director)
            {
                silo.Services.AddKeyedSingleton<IPlacementDirector, OnlyWithHint>(typeof(RandomPlacement));
                return;
            }

            silo.Services.AddPlacementFilter<HintFilter, OnlyWithHint>(ServiceLifetime.Transient);
            silo.Services.AddSingleton<IGrainPropertiesProvider, OnlyWithHint>();
        }

        public Task<SiloAddress> OnAddActivation(PlacementStrategy strategy, PlacementTarget target, IPlacementContext context) =>
            Task.FromResult(Choose(target, context.GetCompatibleSilos(target)));

        public IEnumerable<SiloAddress> Filter(
            PlacementFilterStrategy filterStrategy, PlacementTarget target, IEnumerable<SiloAddress> silos) => [Choose(target, [.. silos])];

        public void Populate(Type grainClass, GrainType grainType, Dictionary<string, string> properties)
        {
            if (grainType == Grain.Type)
                new HintFilter().PopulateGrainProperties(null!, grainClass, grainType, properties);
        }

        private static SiloAddress Choose(PlacementTarget target, SiloAddress[] silos) =>
            IPlacementDirector.GetPlacementHint(target.RequestContextData, silos)
            ?? (target.GrainIdentity == Grain ? throw new InvalidOperationException("The caller has named no silo.") : silos[0]);
    }

    private sealed class HintFilter() : PlacementFilterStrategy(order: 0);

    private sealed class NamedForHeirs(IServiceProvider services) : IGrainDirectoryResolver
    {
        public bool TryResolveGrainDirectory(
            GrainType grainType, GrainProperties? properties, [NotNullWhen(true)] out IGrainDirectory? grainDirectory)
        {
            grainDirectory = grainType == GrainType.Create("heir") ? DirectoryOf(services, Settings.Directory) : null;
            return grainDirectory is not null;
        }
    }
}
