using Orleans.GrainDirectory;
using Orleans.Metadata;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Placement;

/// <summary>
/// The directory of replicated grains. It stores nothing, because every silo with a replica can have an activation. So the first call to a replicated grain on a silo needs no request to another silo.
/// </summary>
/// <remarks>
/// A silo caches where it sends the calls of a grain. When the replica has moved away from there, <see cref="Register(GrainAddress)"/> returns a silo that has one, and Orleans forwards the calls and
/// corrects the caches.
/// </remarks>
internal sealed class ReplicaDirectory(IReplicaLocator replicas, IClusterManifestProvider manifest, ISiloStatusOracle silos) : IGrainDirectory
{
    /// <inheritdoc/>
    public Task<GrainAddress?> Register(GrainAddress address)
    {
        ArgumentNullException.ThrowIfNull(address);
        var grain = address.GrainId;
        if (replicas.IsHere(grain))
            return Task.FromResult<GrainAddress?>(address);
        var others = manifest.FindSilos(grain.Type, silos).Where(silo => !silo.Equals(address.SiloAddress));
        return Task.FromResult<GrainAddress?>(replicas.FindReplica(grain, others) is { } other ? new() { GrainId = grain, SiloAddress = other } : address);
    }

    /// <inheritdoc/>
    public Task<GrainAddress?> Register(GrainAddress address, GrainAddress? previousAddress) => Register(address);

    /// <inheritdoc/>
    public Task Unregister(GrainAddress address) => Task.CompletedTask;

    /// <inheritdoc/>
    public Task<GrainAddress?> Lookup(GrainId grainId) => Task.FromResult<GrainAddress?>(null);

    /// <inheritdoc/>
    public Task UnregisterSilos(List<SiloAddress> siloAddresses) => Task.CompletedTask;
}
