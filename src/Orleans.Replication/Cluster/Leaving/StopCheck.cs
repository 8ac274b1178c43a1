using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Cluster.Leaving;

/// <summary>Answers <c>can-stop</c>: asks all silos about their replicas, and applies the <see cref="StopRule"/>.</summary>
internal sealed class StopCheck(
    IReplicationHost host, ISiloTransport transport, KnownSets sets, IOptions<RaftReplicationOptions> options,
    [SiloClock] TimeProvider time)
{
    private readonly RequestTimeouts<string> _timeouts = new(TimeSpan.FromSeconds(2), time);

    /// <param name="request">The question.</param>
    /// <param name="describeLocal">Returns the status of this silo.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="RaftException">The group <c>default</c> is unavailable.</exception>
    /// <exception cref="ArgumentException">The cluster does not know the silo.</exception>
    public async Task<CanStopReply> AnswerAsync(
        CanStopRequest request, Func<StatusReply> describeLocal, CancellationToken cancellationToken)
    {
        var (cluster, silo) = (host.GetGroup(ReplicationGroups.Default), request.Silo);
        await cluster.ReadBarrierAsync(cancellationToken).ConfigureAwait(false);
        sets.Learn(CatalogTable.ReadLocal(cluster));

        // Under load, every follower is a little behind. It has caught up if it reaches the earlier position of its leader.
        var committed = (await AskAllAsync().ConfigureAwait(false)).Values.SelectMany(status => status.Groups)
            .ToLookup(replica => (replica.Name, replica.Leader), replica => replica.CommitIndex);
        await Task.Delay(options.Value.MaxElectionTimeout, time, cancellationToken).ConfigureAwait(false);
        var statuses = await AskAllAsync().ConfigureAwait(false);
        var planned = options.Value.Groups.Prepend(ReplicationGroups.Default).Distinct()
            .ToDictionary(name => name, IReadOnlyList<string> (_) => []);
        foreach (var set in sets.Kept)
        {
            foreach (var (i, shard) in (ShardMaps.Find(cluster, set)?.Map.Shards ?? []).Index().Where(one => one.Item.Genesis is not null))
                planned[ShardSets.GroupOf(set, i)] = shard.Silos;
        }

        var rule = new StopRule(silo, request.Destroys, statuses, committed);
        var obstacles = planned.GroupBy(group => rule.FindObstacle(group.Key, group.Value), group => group.Key)
            .Where(alike => alike.Key is not null).Select(alike => $"{NameList.Of(alike)}: {alike.Key}").ToList();

        // A peer id of another cluster must not get a yes.
        return obstacles.Count > 0 || cluster.IsMember(silo)
            ? new() { Obstacles = { obstacles } }
            : throw new ArgumentException($"{silo} is not a silo of this cluster. If it was removed, no group needs it any more.");

        async Task<Dictionary<string, StatusReply>> AskAllAsync()
        {
            var answers = await Task.WhenAll(cluster.Peers.Where(peer => transport.IsConnected(peer.Id))
                .Select(peer => transport.AskSiloAsync(peer.Id, new() { Status = new() }, _timeouts, cancellationToken))).ConfigureAwait(false);
            return answers.Select(answer => answer.Status).OfType<StatusReply>().Append(describeLocal()).ToDictionary(status => status.PeerId);
        }
    }
}

/// <summary>
/// Decides whether a group can do without a silo. To stop it, the other voters that are in service and up to date must be a
/// majority. To destroy a running silo, all of them must be, so that only one repair is under way at a time. Writes that
/// work now must still work, so those voters that also have room on their disks must be a majority too.
/// </summary>
/// <param name="silo">The peer id of the silo.</param>
/// <param name="destroys">True if its disk is lost too.</param>
/// <param name="statuses">The answers of the silos.</param>
/// <param name="committed">The commit indexes in earlier answers.</param>
internal sealed class StopRule(
    string silo, bool destroys, IReadOnlyDictionary<string, StatusReply> statuses, ILookup<(string Group, string Leader), long> committed)
{
    private readonly ILookup<string, (string Silo, GroupStatus Status)> _replicas = statuses
        .SelectMany(answer => answer.Value.Groups, (answer, status) => (Silo: answer.Key, Status: status)).ToLookup(one => one.Status.Name);

    /// <param name="group">The group or the shard.</param>
    /// <param name="planned">The silos that the map has chosen for a shard. They may be its voters a moment later.</param>
    /// <returns>Null if there is no obstacle.</returns>
    public string? FindObstacle(string group, IReadOnlyList<string> planned)
    {
        var leader = _replicas[group].Where(one => one.Status.Leader == one.Silo).Select(one => one.Status).MaxBy(status => status.Term);
        if (leader is null)
        {
            // A silo that does not answer may have any replica.
            return planned.Contains(silo) || !statuses.ContainsKey(silo) || _replicas[group].Any(one => one.Silo == silo)
                ? "there is no leader, and the copy on this silo may be needed. Start the other silos."
                : null;
        }

        var voters = leader.Members.Where(member => member.Role == "voter").Select(member => member.PeerId).ToList();
        if (!voters.Contains(silo))
        {
            return planned.Contains(silo) && (destroys || planned.Count < 3) && statuses.ContainsKey(silo)
                ? "a replica is moving to this silo. Wait until it has arrived."
                : null;
        }

        var missing = voters.Where(voter => voter != silo && !IsUpToDate(voter, leader)).ToList();
        if (voters.Count - missing.Count - 1 > voters.Count / 2 && !(destroys && missing.Count > 0 && statuses.ContainsKey(silo)))
            return FindLostFolders(voters, missing) ?? FindLackOfRoom(leader, voters, missing);
        return missing.Count > 0
            ? $"the replica on {string.Join(", ", missing)} is down or has not caught up. Start that silo, or wait until it is replaced. "
                + "If it is gone for good, 'orleans-replication members remove' with that peer id starts the replacement now."
            : $"with {voters.Count} voter(s), there is no majority without this silo. Wait for a new silo, or add one"
                + (planned.Count > 0 ? ", or move the replicas away with 'orleans-replication shards --leave'." : ".");
    }

    private static bool HasAlarm(GroupStatus replica, string start) =>
        replica.DiskAlarm.StartsWith(start, StringComparison.Ordinal);

    /// <summary>A voter without its folder still serves, but a restart loses its data. So it does not count as a copy.</summary>
    private string? FindLostFolders(List<string> voters, List<string> missing)
    {
        var serving = voters.Except([silo, .. missing]).ToList();
        var lost = serving.FindAll(voter => statuses[voter].HasLostFolder);
        return serving.Count - lost.Count <= voters.Count / 2
            ? $"the data folder of {string.Join(", ", lost)} is gone, so the data on this silo may be the last copy on a disk. "
                + "Follow docs/repair/alarms.md#the-data-folder-is-gone first."
            : null;
    }

    /// <summary>
    /// Anticipates the leader's rule: while a disk is nearly full, a voter that does not answer counts as one without
    /// room. If the group refuses writes already, there is no obstacle, because a restart may be the remedy.
    /// </summary>
    private string? FindLackOfRoom(GroupStatus leader, List<string> voters, List<string> missing)
    {
        var serving = _replicas[leader.Name].Where(one => voters.Contains(one.Silo) && one.Status.Fault.Length == 0)
            .ToLookup(one => HasAlarm(one.Status, RaftGroupStatus.OwnDiskIsLow), one => one.Silo);
        var (low, withRoom) = (serving[true].ToList(), serving[false].ToList());
        var worksNow = withRoom.Count > voters.Count / 2 && !HasAlarm(leader, RaftGroupStatus.OtherDisksAreLow);
        return low.Count > 0 && worksNow && withRoom.Except([silo, .. missing]).Count() <= voters.Count / 2
            ? $"the disk of {string.Join(", ", low)} is nearly full. Without this silo, the voters with room are not a "
                + "majority, and writes would be refused. Free space there first."
            : null;
    }

    private bool IsUpToDate(string voter, GroupStatus leader) => _replicas[leader.Name].Any(one => one.Silo == voter
        && one.Status is { Role: "follower" or "leader", Fault: "", Quarantine: "", WaitsFor: "" } status
        && (status.Leader, status.Term) == (leader.Leader, leader.Term)
        && status.AppliedIndex >= committed[(leader.Name, leader.Leader)].DefaultIfEmpty(leader.CommitIndex).Max());
}
