using System.Diagnostics.CodeAnalysis;
using Orleans.GrainDirectory;
using Orleans.Metadata;
using Orleans.Runtime.GrainDirectory;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>A directory that accepts each activation of one grain type. So two silos can each have their own.</summary>
/// <param name="homeOf">Returns the silo on which this silo looks for a grain.</param>
internal sealed class SplitDirectory(string type, Func<GrainId, SiloAddress> homeOf, Action activated)
    : IGrainDirectory, IGrainDirectoryResolver
{
    public bool TryResolveGrainDirectory(
        GrainType grainType, GrainProperties? properties, [NotNullWhen(true)] out IGrainDirectory? grainDirectory)
    {
        grainDirectory = this;
        return grainType.ToString() == type;
    }

    public Task<GrainAddress?> Lookup(GrainId grainId) =>
        Task.FromResult<GrainAddress?>(new() { GrainId = grainId, SiloAddress = homeOf(grainId) });

    public Task<GrainAddress?> Register(GrainAddress address)
    {
        activated();
        return Task.FromResult<GrainAddress?>(address);
    }

    public Task Unregister(GrainAddress address) => Task.CompletedTask;

    public Task UnregisterSilos(List<SiloAddress> siloAddresses) => Task.CompletedTask;
}
