using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Orleans.GrainDirectory;
using Orleans.Metadata;
using Orleans.Runtime;
using Orleans.Runtime.GrainDirectory;
using Orleans.Runtime.Placement;

namespace Orleans.Replication.Providers.GrainDirectories;

/// <summary>
/// Lets Orleans' placement get "no entry" from the local replica (SAFETY 36). Orleans gets its own view of each Raft
/// directory from this resolver. A program that takes a directory from the services does not get that view.
/// </summary>
/// <param name="services">For Orleans' services that depend on the resolvers, and so cannot be injected.</param>
internal sealed class PlacementLookups(IServiceProvider services) : IGrainDirectoryResolver
{
    /// <summary>Chooses the directory that Orleans would choose without this resolver.</summary>
    public bool TryResolveGrainDirectory(
        GrainType grainType, GrainProperties? properties, [NotNullWhen(true)] out IGrainDirectory? grainDirectory)
    {
        grainDirectory = null;

        // Orleans first asks about the definition of a generic class. An answer would hide the resolvers of the application.
        if (GenericGrainType.TryParse(grainType, out var generic) && !generic.IsConstructed)
            return false;
        foreach (var later in services.GetServices<IGrainDirectoryResolver>().SkipWhile(one => one != this).Skip(1))
        {
            if (later.TryResolveGrainDirectory(grainType, properties!, out grainDirectory))
                return true;
        }

        if (services.GetKeyedService<IGrainDirectory>(ClassDirectories.ServiceKeyOf(properties)) is not RaftGrainDirectory raft)
            return false;
        grainDirectory = new View(raft, services, new(() => HasOnlyKnownPlacement(grainType, properties)));
        return true;
    }

    private static bool IsKnown(object? part) => part?.GetType().Assembly is { } assembly
        && (assembly == typeof(RandomPlacement).Assembly || assembly == typeof(PlacementStrategyResolver).Assembly
            || assembly == typeof(PlacementLookups).Assembly || assembly == typeof(ReplicatedAttribute).Assembly);

    /// <summary>
    /// False if a director of the application or a filter takes part. A wrong "no entry" would ask it about an active grain,
    /// and it may then refuse the call or reserve something.
    /// </summary>
    private bool HasOnlyKnownPlacement(GrainType grainType, GrainProperties? properties)
    {
        if (properties?.Properties.ContainsKey(WellKnownGrainTypeProperties.PlacementFilter) == true)
            return false;
        try
        {
            var strategy = services.GetRequiredService<PlacementStrategyResolver>().GetPlacementStrategy(grainType);
            return IsKnown(strategy) && IsKnown(services.GetKeyedService<IPlacementDirector>(strategy.GetType()));
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // A silo that cannot place a grain can still call it while it is active. Orleans reports the error if it places.
            return false;
        }
    }

    /// <summary>The directory for one grain type.</summary>
    /// <param name="hasOnlyKnownPlacement">Lazy, because Orleans' placement depends on the resolvers.</param>
    internal sealed class View(RaftGrainDirectory directory, IServiceProvider services, Lazy<bool> hasOnlyKnownPlacement)
        : IGrainDirectory
    {
        private static readonly Task<GrainAddress?> NoEntry = Task.FromResult<GrainAddress?>(null);

        private IGrainContextAccessor Contexts => field ??= services.GetRequiredService<IGrainContextAccessor>();

        /// <summary>
        /// Placement runs outside any grain, where the context is that of the silo's own client. Orleans' other lookups,
        /// such as that of <see cref="IManagementGrain"/>, run in a grain.
        /// </summary>
        private bool IsCalledByPlacement => Contexts.GrainContext.GrainId.IsClient();

        public Task<GrainAddress?> Lookup(GrainId grainId) => Lookup(grainId, CancellationToken.None);

        public Task<GrainAddress?> Lookup(GrainId grainId, CancellationToken cancellationToken) =>
            IsCalledByPlacement && hasOnlyKnownPlacement.Value && directory.IsProbablyAbsent(grainId)
                ? NoEntry
                : directory.Lookup(grainId, cancellationToken);

        public Task<GrainAddress?> Register(GrainAddress address) => directory.Register(address);

        public Task<GrainAddress?> Register(GrainAddress address, CancellationToken cancellationToken) =>
            directory.Register(address, cancellationToken);

        public Task<GrainAddress?> Register(GrainAddress address, GrainAddress? previousAddress) =>
            directory.Register(address, previousAddress);

        public Task<GrainAddress?> Register(GrainAddress address, GrainAddress? previousAddress, CancellationToken cancellationToken) =>
            directory.Register(address, previousAddress, cancellationToken);

        public Task Unregister(GrainAddress address) => directory.Unregister(address);

        public Task Unregister(GrainAddress address, CancellationToken cancellationToken) =>
            directory.Unregister(address, cancellationToken);

        public Task UnregisterSilos(List<SiloAddress> siloAddresses) => directory.UnregisterSilos(siloAddresses);

        public Task UnregisterSilos(List<SiloAddress> siloAddresses, CancellationToken cancellationToken) =>
            directory.UnregisterSilos(siloAddresses, cancellationToken);
    }
}
