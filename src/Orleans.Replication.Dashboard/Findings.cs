using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Dashboard;

/// <summary>The overview of a silo, or the reason why it is missing.</summary>
internal sealed record SiloAnswer(string Id, SiloOverview? Overview, string? Problem)
{
    public bool IsSilent => Overview is null;
}

/// <summary>Derives the parts of the page from the answers of the silos.</summary>
internal sealed class Findings(IReadOnlyList<SiloAnswer> answers, IReadOnlyList<ShardStatus> shards)
{
    private const string Leader = "leader";
    private const int MaxNamedShards = 12;

    private readonly ILookup<string, (string Silo, ReplicaOverview Replica)> _replicas = answers
        .SelectMany(answer => (answer.Overview?.Replicas ?? []).Select(replica => (Silo: answer.Id, Replica: replica)))
        .ToLookup(found => found.Replica.Group);

    public SiloView Silo(SiloAnswer answer, string name, string? address, bool isVoter)
    {
        if (answer.Overview is not { } silo)
            return new(answer.Id, name, address, isVoter, "no answer", null, null, null, null);
        return new(
            answer.Id, name, address, isVoter, silo.Problems.Any(problem => problem.IsFailure) ? "alarm" : "running", silo.Replicas.Count,
            silo.Replicas.Count(replica => replica.Role == Leader), silo.Replicas.Select(LagOf).DefaultIfEmpty().Max(),
            silo.HasFreeDiskBytes ? silo.FreeDiskBytes : null);
    }

    /// <param name="followed">The leader that this silo follows in the group <c>default</c>. It may be slow to answer.</param>
    public IEnumerable<GroupView> Groups(string? followed) =>
        from replicas in _replicas
        where replicas.All(found => found.Replica.Set.Length == 0) && shards.All(shard => shard.Name != replicas.Key)
        orderby replicas.Key != ReplicationGroups.Default, replicas.Key
        let leader = replicas.Where(found => found.Replica.Role == Leader).OrderByDescending(found => found.Replica.Term).FirstOrDefault().Silo
        select new GroupView(
            replicas.Key, leader ?? (replicas.Key == ReplicationGroups.Default ? followed : null), replicas.Max(found => found.Replica.Term),
            replicas.Max(found => found.Replica.CommitIndex), replicas.Max(found => LagOf(found.Replica)));

    public IEnumerable<ShardView> Shards() => shards.Select(shard => new ShardView(
        shard.Name, shard.State,
        shard.Silos.Union(shard.Members.Select(member => member.PeerId)).ToDictionary(silo => silo, silo => RoleOf(shard, silo))));

    public IEnumerable<WriteView> Writes() =>
        from found in _replicas.SelectMany(replicas => replicas)
        where found.Replica.StageSeconds.Count > 0
        group found.Replica.StageSeconds by found.Replica.Set.Length > 0 ? found.Replica.Set : found.Replica.Group into place
        orderby place.Key != ReplicationGroups.Default, place.Key
        select new WriteView(place.Key, [.. Enumerable.Range(0, place.Min(stages => stages.Count)).Select(i => place.Average(stages => stages[i]))]);

    public IEnumerable<RaisedAlarm> Alarms(IEnumerable<GroupView> groups, string? shardsProblem)
    {
        foreach (var group in groups.Where(group => group.Leader is null))
            yield return RaisedAlarm.Of("leader", true, $"Group '{group.Name}' has no leader among the silos that answer.");
        foreach (var silent in answers.Where(answer => answer.IsSilent))
            yield return RaisedAlarm.Of("silent", true, silent.Problem ?? "", [silent.Id]);
        if (shardsProblem is not null)
            yield return RaisedAlarm.Of("shards", false, shardsProblem);
        foreach (var alarm in ShardsCheck.AlarmsOf(shards, MaxNamedShards))
            yield return alarm;

        var problems = answers.SelectMany(answer => (answer.Overview?.Problems ?? []).Select(problem => (answer.Id, Problem: problem)));
        foreach (var same in problems.GroupBy(found => found.Problem, found => found.Id))
            yield return RaisedAlarm.Of(same.Key.Check, same.Key.IsFailure, same.Key.Text, same);
        if (answers.Where(answer => answer.Overview?.RelayedPeers.Count > 0).Select(answer => answer.Id).ToList() is { Count: > 0 } relayed)
            yield return RaisedAlarm.Of("relay", false, "These silos reach a peer only through a relay.", relayed);
    }

    private long LagOf(ReplicaOverview replica) =>
        Math.Max(0, _replicas[replica.Group].Max(found => found.Replica.CommitIndex) - replica.AppliedIndex);

    private string RoleOf(ShardStatus shard, string silo) =>
        answers.All(answer => answer.Id != silo || answer.IsSilent) ? "silent"
        : shard.Leader == silo ? Leader
        : !shard.Silos.Contains(silo) ? "leaving"
        : shard.Members.Count > 0 && !shard.Members.Any(member => member.PeerId == silo && member.Role == nameof(RaftMemberRole.Voter)) ? "arriving"
        : "follower";
}
