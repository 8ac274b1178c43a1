using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Administration;

/// <summary>Lists the incarnations of all groups for an operator, and changes to another one on purpose.</summary>
internal sealed class IncarnationRequests(
    IReplicationHost host, GroupIdentities identities, FolderSurvey survey, IOptions<RaftReplicationOptions> options,
    KnownSets sets, [SiloClock] TimeProvider time)
{
    /// <inheritdoc cref="GroupIdentities.Alarms"/>
    public IReadOnlyList<string> Alarms => identities.Alarms;

    /// <inheritdoc cref="FolderSurvey.DescribeLocal"/>
    public FoldersReply DescribeFolders() => survey.DescribeLocal();

    /// <exception cref="ArgumentException">The group or the incarnation to adopt is not in the cluster.</exception>
    /// <exception cref="RaftException">The group <c>default</c> is unavailable.</exception>
    public async Task<IncarnationsReply> AnswerAsync(IncarnationsRequest request, CancellationToken cancellationToken)
    {
        var folders = await survey.AskAllAsync(cancellationToken).ConfigureAwait(false);
        if (request.Group.Length > 0)
            await AdoptAsync(request.Group, request.Adopt, folders, cancellationToken).ConfigureAwait(false);
        var reply = new IncarnationsReply();
        var shards = sets.All.Keys.Order(StringComparer.Ordinal).SelectMany(ShardsOf);
        foreach (var name in options.Value.Groups.Prepend(ReplicationGroups.Default).Distinct().Concat(shards))
        {
            var recorded = identities.Find(name);
            reply.Groups.Add(new GroupIncarnation
            {
                Group = name,
                Incarnation = recorded?.Incarnation ?? string.Empty,
                Origin = recorded?.Kind.ToString().ToLowerInvariant() ?? string.Empty,
                SinceTicks = recorded?.Since?.UtcTicks ?? 0,
                Former = { recorded?.Former ?? [] },
                Folders = { folders.Of(name).ToDictionary(found => found.Silo, found => found.Folder.Incarnation) },
            });
        }

        return reply;
    }

    private IEnumerable<string> ShardsOf(string set) =>
        Enumerable.Range(0, sets.All[set].Count).Select(shard => ShardSets.GroupOf(set, shard));

    private async Task AdoptAsync(string name, string incarnation, ClusterFolders folders, CancellationToken cancellationToken)
    {
        var isSet = sets.All.ContainsKey(name);
        var set = isSet ? name : sets.SetOf(name);
        if (name == ReplicationGroups.Default || (set is null && !options.Value.Groups.Contains(name)))
            throw new ArgumentException($"'{name}' is not a further group, a shard or a shard set of this cluster. Nothing was changed.");
        List<string> groups = isSet ? [.. ShardsOf(name)] : [name];
        if (groups.Find(group => folders.Of(group, incarnation).Count == 0) is { } missing)
        {
            throw new ArgumentException(
                $"No running silo has the incarnation '{incarnation}' of '{missing}'. Nothing was changed. "
                + "'orleans-replication incarnations' lists the folders of the silos.");
        }

        var deciding = host.GetGroup(ReplicationGroups.Default);
        await deciding.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        while (set is not null && ShardMaps.Find(deciding, set) is var (map, version))
        {
            var shards = map.Shards.Select((shard, i) => ShardSets.GroupOf(set, i) is var group && groups.Contains(group)
                ? ShardSuccession.Adopt(shard, incarnation, folders.Of(group, incarnation).ConvertAll(found => found.Silo))
                : shard);
            if (await WriteAsync(new(ShardTable.TableName, ShardTable.Key(set), ShardTable.Encode(map with { Shards = [.. shards] }), version))
                .ConfigureAwait(false))
            {
                break;
            }
        }

        foreach (var group in groups)
        {
            while (!await WriteAsync(Record(group, incarnation, folders)).ConfigureAwait(false))
            {
                // The leader of the group has changed the record meanwhile.
            }
        }

        async Task<bool> WriteAsync(Command command) =>
            (await deciding.ProposeAsync(command, cancellationToken).ConfigureAwait(false)).Status != CommandStatus.VersionMismatch;
    }

    /// <summary>The record has no progress, so an older copy of the same incarnation is accepted too.</summary>
    private Command Record(string group, string incarnation, ClusterFolders folders)
    {
        var (recorded, version, _) = identities.Read(group);
        var found = folders.Of(group, incarnation);
        var kind = found.Exists(one => one.Folder.Recovered) ? OriginKind.Recovered
            : found.Exists(one => one.Folder.Restored) ? OriginKind.Restored
            : OriginKind.Founded;
        var next = recorded?.Incarnation == incarnation
            ? recorded with { ConfigurationIndex = 0, Version = 0 }
            : new GroupIdentity(incarnation, kind) { Since = time.GetUtcNow(), Voters = [.. found.Select(one => one.Silo)] }.After(recorded);
        return IncarnationTable.Write(group, next, version);
    }
}
