using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Backups.Restores;

/// <summary>
/// Creates the group folders that a <see cref="RestorePlan"/> gives to one silo, one after the other. It can be repeated
/// after an interruption. The restored group <c>default</c> knows the new incarnation and the silos of every group and
/// shard, so it never founds one of them empty.
/// </summary>
/// <param name="backup">The backup.</param>
/// <param name="plan">The plan.</param>
/// <param name="dataDirectory">The data folder. No group in it is open.</param>
/// <param name="silo">The peer id of the silo.</param>
/// <param name="cluster">The name of the restored cluster; null for the one in the backup.</param>
internal sealed class ClusterRestore(BackupArchive backup, RestorePlan plan, string dataDirectory, string silo, string? cluster)
{
    private readonly Dictionary<string, IReadOnlyList<string>> _shards = plan.Sets
        .SelectMany(set => Enumerable.Range(0, set.Count), (set, i) => (ShardSets.GroupOf(set.Name, i), VotersOf(plan.Silos, i, set.Replicas)))
        .ToDictionary();

    /// <summary>The groups and shards of this silo.</summary>
    public IEnumerable<string> Share => backup.Groups.Where(group => VotersOf(group).Contains(silo));

    private DateTimeOffset? Time => plan.Ticks == 0 ? null : new(plan.Ticks, TimeSpan.Zero);

    /// <summary>Assigns the replicas to the silos in turn. The first voters are an odd number; the silos add a missing replica later.</summary>
    public static IReadOnlyList<string> VotersOf(IReadOnlyList<string> silos, int shard, int replicas)
    {
        var count = (Math.Min(replicas, silos.Count) - 1) | 1;
        return [.. Enumerable.Range(shard * count, count).Select(i => silos[i % silos.Count]).Order(StringComparer.Ordinal)];
    }

    /// <summary>True if an earlier run has restored a group, and the group has never been opened.</summary>
    public bool IsDone(string group) =>
        GroupFolder.FindRestored(dataDirectory, group) is { IsUnopened: true } found && found.Incarnation == plan.Incarnation;

    /// <summary>Restores one group of the <see cref="Share"/>.</summary>
    /// <exception cref="RaftStorageException">The backup is damaged, or the group's folder has data.</exception>
    public Task<RaftRestoreResult> RestoreAsync(string group, CancellationToken cancellationToken)
    {
        var options = new RaftRestoreOptions
        {
            DataDirectory = dataDirectory,
            Member = silo,
            Voters = VotersOf(group),
            Cluster = cluster,
            Incarnation = plan.Incarnation,
        };
        return new GroupRestore(backup.FilePath, options)
        {
            Unpack = (folder, stop) => backup.UnpackAsync(group, folder, stop),
            Now = Time,
            Edit = group == ReplicationGroups.Default ? EditDefault : null,
            IsImplied = group != ReplicationGroups.Default,
        }.RunAsync(cancellationToken);
    }

    private IReadOnlyList<string> VotersOf(string group) => _shards.GetValueOrDefault(group) ?? plan.Voters;

    private IEnumerable<(string Table, byte[] Key, byte[]? Value)> EditDefault(Func<string, byte[], byte[]?> read)
    {
        foreach (var name in plan.Empty)
        {
            yield return (ShardTable.TableName, ShardTable.Key(name), null);
            yield return (IncarnationTable.TableName, IncarnationTable.Key(name), null);
        }

        foreach (var set in plan.Sets)
        {
            var map = read(ShardTable.TableName, ShardTable.Key(set.Name)) is { } stored
                ? ShardTable.Decode(stored)
                : ShardMap.Create(set.Count, set.Replicas);
            var shards = map.Shards.Select((shard, i) => ShardSuccession.Adopt(shard, plan.Incarnation, VotersOf(ShardSets.GroupOf(set.Name, i))));
            yield return (ShardTable.TableName, ShardTable.Key(set.Name), ShardTable.Encode(new(set.Replicas, [.. shards])));
        }

        foreach (var group in (backup.Manifest?.Groups ?? []).Where(group => group.Name != ReplicationGroups.Default))
        {
            var key = IncarnationTable.Key(group.Name);
            var identity = new GroupIdentity(plan.Incarnation, OriginKind.Restored)
            {
                Former = [group.Incarnation],
                Since = Time,
                Voters = [.. VotersOf(group.Name)],
            }.After(read(IncarnationTable.TableName, key) is { } stored ? IncarnationTable.Decode(stored) : null);
            yield return (IncarnationTable.TableName, key, IncarnationTable.Write(group.Name, identity, 0).Payload.ToArray());
        }
    }
}
