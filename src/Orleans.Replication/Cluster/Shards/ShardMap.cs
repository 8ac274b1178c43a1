using System.Collections.Immutable;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Cluster.Shards;

/// <summary>
/// The placement of a shard set: for each shard, the silos that should have its replicas, and the silo that should lead it. Immutable. <see cref="ShardPlan"/> decides how the map changes, and the group
/// of each shard follows it (<see cref="Shard.NextChange"/>). Only the group knows which of its members vote at present.
/// </summary>
/// <param name="Replicas">The number of replicas that each shard should have. Shards have fewer while the cluster has fewer silos.</param>
/// <param name="Shards">The shards. Their number never changes, because <see cref="Groups.ShardKey"/> depends on it.</param>
internal sealed record ShardMap(int Replicas, ImmutableArray<Shard> Shards)
{
    /// <summary>The maximum number of shards in a set.</summary>
    public const int MaxCount = 1024;

    /// <summary>The peer ids of the silos that an operator will remove from the cluster. Their replicas move to other silos.</summary>
    public ImmutableArray<string> Leaving { get; init; } = [];

    /// <summary>Creates the map of a new set. Its shards have no replicas yet.</summary>
    public static ShardMap Create(int count, int replicas) => new(replicas, [.. Enumerable.Repeat(new Shard([], string.Empty, Genesis: null), count)]);
}

/// <summary>The placement of one shard.</summary>
/// <param name="Silos">The peer ids of the silos that should have a replica. A peer id stays the same when the silo restarts.</param>
/// <param name="Leader">The silo that should lead the shard; empty while the shard has no replicas. The shard remains available when another silo leads it.</param>
/// <param name="Genesis">
/// The agreement that founds the shard's group; null until all of <paramref name="Silos"/> have a folder for it. Never changes, so there is only one group. Only the folders in the agreement can found the
/// group, and any other replica joins it. Before that, the shard has no data, and can be given to other silos. The only exception is a restored or recovered shard: it gets an agreement
/// without folders, which has the new incarnation and cannot found a group.
/// </param>
internal sealed record Shard(ImmutableArray<string> Silos, string Leader, Genesis? Genesis)
{
    /// <summary>The former incarnations of the shard, which a restore or a recovery has replaced. The map never returns to them, and their replicas serve no calls.</summary>
    public ImmutableArray<string> Replaced { get; init; } = [];

    /// <summary>
    /// True if a replica has another incarnation than the map: a former one, or a restored one that the map has not taken
    /// over. It serves no calls, and the map does not change its members or delete it.
    /// </summary>
    public bool IsOther(RaftGroup replica) => replica.Replica?.Incarnation is { } incarnation && incarnation != Genesis?.Incarnation;

    /// <summary>True if the voters of the shard's group are exactly <see cref="Silos"/>, and its learners the standbys.</summary>
    public bool IsPlacedOn(IReadOnlyList<RaftMember> members, ImmutableArray<string> standbys) =>
        members.Count == Silos.Length + standbys.Length
        && members.All(member => (member.Role == RaftMemberRole.Voter ? Silos : standbys).Contains(member.Id));

    /// <summary>
    /// Returns the next change of the shard's group, so that its voters become <see cref="Silos"/>. A new replica is added as a learner and becomes a voter, and then the old replica is removed. So the
    /// shard never has fewer replicas than before. <see cref="RaftGroup"/> refuses a change that would take its majority, and a learner that has not caught up. Retry later then.
    /// </summary>
    /// <param name="members">The members of the group. Its last change is committed.</param>
    /// <param name="isRunning">Whether a silo is running.</param>
    /// <param name="standbys">The silos that are learners of every shard.</param>
    /// <returns>The change; null if there is nothing to do, or if a silo must return first.</returns>
    public ShardChange? NextChange(
        IReadOnlyDictionary<string, RaftMemberRole> members, Func<string, bool> isRunning, params IReadOnlyCollection<string> standbys)
    {
        if (standbys.FirstOrDefault(silo => !members.ContainsKey(silo) && isRunning(silo)) is { } standby)
            return new(ShardChangeKind.AddLearner, standby);
        var learners = members.Where(member => member.Value == RaftMemberRole.Learner).Select(member => member.Key).Except(standbys).ToList();
        if (learners.Find(silo => !Silos.Contains(silo)) is { } cancelled)
            return new(ShardChangeKind.Remove, cancelled);
        if (learners.Count > 0)
            return new(ShardChangeKind.Promote, learners[0]);
        if (Silos.FirstOrDefault(silo => !members.ContainsKey(silo)) is { } added)
            return new(ShardChangeKind.AddLearner, added);

        // The map may have chosen a silo that has become a standby since. It replaces no voter.
        var voters = members.Keys.Where(silo => members[silo] == RaftMemberRole.Voter).ToList();
        if (voters.Except(Silos).FirstOrDefault() is not { } extra || Silos.Except(voters).Any() || (isRunning(extra) && !Silos.All(isRunning)))
            return null;
        return new(standbys.Contains(extra) ? ShardChangeKind.Demote : ShardChangeKind.Remove, extra);
    }
}

/// <summary>A change of one member of a shard's group.</summary>
internal readonly record struct ShardChange(ShardChangeKind Kind, string Silo);

/// <summary>The kind of a <see cref="ShardChange"/>.</summary>
internal enum ShardChangeKind
{
    /// <inheritdoc cref="RaftGroup.AddLearnerAsync"/>
    AddLearner,

    /// <inheritdoc cref="RaftGroup.PromoteAsync"/>
    Promote,

    /// <inheritdoc cref="RaftGroup.DemoteAsync"/>
    Demote,

    /// <inheritdoc cref="RaftGroup.RemoveAsync"/>
    Remove,
}
