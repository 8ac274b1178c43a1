using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Cluster.Backups;

/// <summary>What a backup must contain: the groups and shard sets of the catalog, and of this silo's options.</summary>
/// <param name="CatalogVersion">The version of the catalog. It rises with every change.</param>
/// <param name="Service">The service id; null before the cluster has a catalog.</param>
/// <param name="Groups">All groups and shards, <c>default</c> first. A shard has the incarnation of the map, if that is known.</param>
/// <param name="Sets">The shard sets.</param>
internal sealed record BackupPlan(
    long CatalogVersion, string? Service, IReadOnlyList<(string Name, string? Incarnation)> Groups, IReadOnlyList<ClusterBackupSet> Sets)
{
    /// <summary>The shards, by the names of their groups.</summary>
    private Dictionary<string, Shard> Shards { get; init; } = [];

    /// <summary>Reads the plan linearizably from the group <c>default</c>.</summary>
    /// <exception cref="ReplicationUnavailableException">A shard is not founded yet.</exception>
    /// <exception cref="GroupUnavailableException">The group has no leader.</exception>
    public static async Task<BackupPlan> ReadAsync(RaftGroup cluster, RaftReplicationOptions options, CancellationToken cancellationToken)
    {
        await cluster.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        using var pinned = cluster.Pin();
        var catalog = CatalogTable.Read(pinned.Table(CatalogTable.TableName));
        var names = catalog.Entries.Select(entry => DataNames.Split(entry.Name)).Where(entry => entry.Kind == DataNames.Group)
            .Select(entry => entry.Name).Union(options.Groups).Union(options.Shards.Keys).Except([ReplicationGroups.Default]);
        List<(string, string?)> groups = [(ReplicationGroups.Default, null)];
        List<ClusterBackupSet> sets = [];
        Dictionary<string, Shard> shards = [];
        foreach (var name in names.Order(StringComparer.Ordinal))
        {
            if (catalog.CountOf(name) == 0 && !options.Shards.ContainsKey(name))
            {
                groups.Add((name, null));
                continue;
            }

            var map = pinned.Table(ShardTable.TableName).TryGet(ShardTable.Key(name), out var record) ? ShardTable.Decode(record.Value) : null;
            if (map is null || map.Shards.Any(shard => shard.Genesis is null))
                throw new ReplicationUnavailableException($"Set '{name}' has shards that are not founded yet.");
            sets.Add(new() { Name = name, Count = map.Shards.Length, Replicas = map.Replicas });
            groups.AddRange(map.Shards.Select((shard, i) =>
                (ShardSets.GroupOf(name, i), shard.Genesis!.Incarnation is var used and not Incarnation.Unknown ? used : null)));
            foreach (var (i, shard) in map.Shards.Index())
                shards[ShardSets.GroupOf(name, i)] = shard;
        }

        return new(catalog.Version, catalog.Find(DataNames.Service)?.Places[0], groups, sets) { Shards = shards };
    }

    /// <summary>True if a silo's replica of a shard will be removed, because the map has the shard on other silos.</summary>
    public bool Leaves(string group, string silo) => Shards.TryGetValue(group, out var shard) && !shard.Silos.Contains(silo);

    /// <summary>True if the catalog has not changed between the two plans, and no shard was replaced. Replicas may have moved.</summary>
    public bool IsSame(BackupPlan later) => CatalogVersion == later.CatalogVersion && Groups.SequenceEqual(later.Groups);
}
