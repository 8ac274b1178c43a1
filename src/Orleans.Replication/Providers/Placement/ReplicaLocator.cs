using Orleans.Metadata;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.ProviderSupport;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Placement;

/// <summary>Finds the silos with a replica of a grain's group. The class of the grain names the group, or a shard set. Then the group is the shard of the grain.</summary>
internal interface IReplicaLocator
{
    /// <summary>
    /// True when this silo has such a replica, and it is in service. A replica that leaves counts while it votes,
    /// whatever the map says. Two silos with different maps would otherwise pass a call to and fro, until Orleans fails it.
    /// </summary>
    bool IsHere(GrainId grain);

    /// <summary>Returns one of the silos that has such a replica: always the same one for the same grain, until the replicas move. Null if this silo knows none.</summary>
    /// <exception cref="ReplicationConfigurationException">The grain is in a shard set, and this silo cannot find other silos.</exception>
    SiloAddress? FindReplica(GrainId grain, IEnumerable<SiloAddress> silos);

    /// <summary>Returns the silo that leads the group. Null if it is unknown, or not one of the silos.</summary>
    SiloAddress? FindLeader(GrainId grain, IEnumerable<SiloAddress> silos);
}

/// <inheritdoc/>
/// <remarks>Knows the replicas from the shard map, or from the replica of this silo.</remarks>
internal sealed class ReplicaLocator(
    ILocalReplicas host,
    ShardReplicas shards,
    GrainGroups groups,
    KnownSets sets,
    ISiloPeers? peers = null) : IReplicaLocator
{
    /// <inheritdoc/>
    public bool IsHere(GrainId grain)
    {
        var group = groups.GroupOf(grain);
        var replica = host.Find(group);
        if (!sets.IsShard(group))
            return replica?.GetStatus() is { Fault: null, Quarantine: null, Role: not (RaftRole.Stopped or RaftRole.Removed) };
        if (replica is null || shards.FindPlacement(group) is not { } shard || shard.IsOther(replica))
            return false;
        if (replica is { IsServing: true, Role: not RaftRole.Learner })
            return true;

        // The only replica is arriving here, and does not know yet from where. Any other silo might pass the call back.
        return shard.Silos is [var only] && only == host.PeerId && replica.GetStatus() is { Leader: null, Fault: null };
    }

    /// <inheritdoc/>
    public SiloAddress? FindReplica(GrainId grain, IEnumerable<SiloAddress> silos)
    {
        var group = groups.GroupOf(grain);
        if (Find(group, silos) is { Count: > 0 } found)
            return found[(int)(grain.GetUniformHashCode() % (uint)found.Count)].Silo;

        // While the only replica of a shard moves here, the map no longer lists the silo that serves.
        if (sets.IsShard(group) && host.Find(group)?.GetStatus() is { Fault: null, Leader: { } leader }
            && peers?.Identify(silos)?[leader].FirstOrDefault() is { } serving)
            return serving;
        return peers is null && groups.NamesSet(grain) && sets.IsShard(group) && silos.Any()
            ? throw new ReplicationConfigurationException($"This silo cannot find the silos with a replica of shard '{group}', so it cannot call {grain}. Call UseRaftClustering() on every silo.")
            : null;
    }

    /// <inheritdoc/>
    public SiloAddress? FindLeader(GrainId grain, IEnumerable<SiloAddress> silos)
    {
        var group = groups.GroupOf(grain);
        var leader = host.Find(group) is { } replica ? replica.GetStatus().Leader : shards.FindPlacement(group)?.Leader;
        return Find(group, silos).Find(found => found.Peer == leader).Silo;
    }

    /// <summary>Returns those of the silos that have a replica. Their order depends only on the members of the group.</summary>
    private List<(string Peer, SiloAddress Silo)> Find(string group, IEnumerable<SiloAddress> silos)
    {
        IEnumerable<string> members = shards.FindPlacement(group)?.Silos ?? host.Find(group)?.GetStatus().Members.Select(member => member.Id) ?? [];
        return peers?.Identify(silos) is { } addresses
            ? [.. members.SelectMany(member => addresses[member].Select(silo => (member, silo)))]
            : [];
    }
}

/// <summary>Finds the silos that can run a grain class.</summary>
internal static class GrainClassSilos
{
    /// <summary>Returns the active silos that have the class.</summary>
    public static IEnumerable<SiloAddress> FindSilos(this IClusterManifestProvider manifest, GrainType grainClass, ISiloStatusOracle silos) =>
        manifest.Current.Silos.Where(silo => silo.Value.Grains.ContainsKey(grainClass) && silos.GetApproximateSiloStatus(silo.Key) == SiloStatus.Active).Select(silo => silo.Key);
}

/// <summary>For a silo without replicas, which does not know where the replicas are.</summary>
internal sealed class NoReplicas : IReplicaLocator
{
    /// <inheritdoc/>
    public bool IsHere(GrainId grain) => false;

    /// <inheritdoc/>
    public SiloAddress? FindReplica(GrainId grain, IEnumerable<SiloAddress> silos) => null;

    /// <inheritdoc/>
    public SiloAddress? FindLeader(GrainId grain, IEnumerable<SiloAddress> silos) => null;
}
