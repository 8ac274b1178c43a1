using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;

namespace Orleans.Replication.Cluster.Shards;

/// <summary>Applies the rules of <see cref="ClusterFolders"/> to a shard of which the silos report several incarnations.</summary>
internal static class ShardSuccession
{
    /// <summary>True if the folders are needed to choose among the reports about a shard.</summary>
    public static bool IsContested(Shard shard, IEnumerable<GroupStatus> leaders, IEnumerable<FounderReport> prepared) => shard.Genesis is { } genesis
        ? leaders.Any(leader => leader.Incarnation != genesis.Incarnation && !shard.Replaced.Contains(leader.Incarnation))
        : IncarnationsIn(prepared).Count() > 1;

    /// <summary>Chooses the report of the leader that the map follows; null if there is none.</summary>
    /// <param name="name">The name of the shard's group.</param>
    /// <param name="shard">Its placement.</param>
    /// <param name="leaders">The reports of all silos that lead a group with this name. Terms count only within one incarnation.</param>
    /// <param name="folders">Null chooses only among the leaders of the map's incarnation.</param>
    /// <param name="recorded">The record of the shard; null if it has none.</param>
    public static GroupStatus? ChooseLeader(
        string name, Shard shard, IEnumerable<GroupStatus> leaders, ClusterFolders? folders = null, GroupIdentity? recorded = null)
    {
        var used = shard.Genesis?.Incarnation;
        var current = leaders.Where(leader => leader.Incarnation == used).MaxBy(leader => leader.Term);
        if (used is null || folders is null)
            return current;
        var known = recorded?.Incarnation == used ? recorded : new(used, OriginKind.Founded);
        known = known with { Voters = shard.Silos, Former = known.Former.AddRange(shard.Replaced) };
        return leaders.Where(leader => leader.Incarnation != used && MayFollow(leader.Incarnation))
            .MaxBy(leader => (leader.Incarnation, leader.Term)) ?? current;

        bool MayFollow(string other) => used == Incarnation.Unknown
            ? folders.Of(name, other).Exists(found => found.Folder is { Restored: true, Served: false }) || folders.ChooseFirst(name) == other
                && folders.Of(name, other).Exists(found => found.Folder.Restored)
            : folders.MayReplace(name, known, current is not null, other);
    }

    /// <summary>
    /// Returns the reports about a shard that the map does not know yet, as if only its latest incarnation existed. Returns
    /// none if that is unknown, so that the shard waits for an operator.
    /// </summary>
    public static IEnumerable<FounderReport> KeepLatest(string name, IEnumerable<FounderReport> prepared, ClusterFolders? folders)
    {
        if (IncarnationsIn(prepared).Count() <= 1)
            return prepared;
        return folders?.ChooseFirst(name) is { } latest && IncarnationsIn(prepared).Contains(latest)
            ? prepared.Select(report => report.Restored == latest ? report : new(report.Peer, FounderState.Ready))
            : [];
    }

    /// <summary>Returns the placement of a shard that an operator has given to an incarnation on these silos.</summary>
    public static Shard Adopt(Shard shard, string incarnation, IReadOnlyList<string> silos) =>
        shard.Genesis?.Incarnation == incarnation ? shard : new(
            [.. silos], string.Empty,
            new([.. silos.Order(StringComparer.Ordinal).Select(silo => new FoundingMember(silo, string.Empty))], incarnation))
        {
            Replaced = [.. shard.Replaced.Append(shard.Genesis?.Incarnation ?? Incarnation.Unknown).Except([incarnation, Incarnation.Unknown])],
        };

    public static IEnumerable<string> IncarnationsIn(IEnumerable<FounderReport> prepared) =>
        prepared.Select(report => report.Restored).Except([string.Empty, Incarnation.Unknown]);
}
