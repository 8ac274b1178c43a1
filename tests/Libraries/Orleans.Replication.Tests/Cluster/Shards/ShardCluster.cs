using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Rules;

namespace Orleans.Replication.Tests.Cluster.Shards;

/// <summary>
/// A model of a cluster with one shard set. The groups follow the map, each in its own time, and only while a majority of their voters is running. Every change of the map and of a group is checked.
/// </summary>
internal sealed class ShardCluster(Random random, int count, int replicas, int maxMoves)
{
    /// <summary>The members of each shard's group; empty before it is founded.</summary>
    private readonly Dictionary<string, RaftMemberRole>[] _groups = [.. Enumerable.Range(0, count).Select(_ => new Dictionary<string, RaftMemberRole>())];

    /// <summary>The silos with a folder for each shard.</summary>
    private readonly HashSet<string>[] _prepared = [.. Enumerable.Range(0, count).Select(_ => new HashSet<string>())];
    private int _started;

    /// <summary>The current map.</summary>
    public ShardMap Map { get; private set; } = ShardMap.Create(count, replicas);

    /// <summary>The silos, except the lost ones.</summary>
    public Dictionary<string, SiloPresence> Silos { get; } = [];

    /// <summary>The zones of the silos that have one.</summary>
    public Dictionary<string, string> Zones { get; } = [];

    /// <summary>The number of replicas that were copied to another silo.</summary>
    public int Copies { get; private set; }

    /// <summary>The number of replicas on each active silo.</summary>
    public IReadOnlyList<int> ReplicasPerSilo => PerSilo((shard, silo) => shard.Silos.Contains(silo));

    /// <summary>The number of shards that each active silo leads.</summary>
    public IReadOnlyList<int> LeadersPerSilo => PerSilo((shard, silo) => shard.Leader == silo);

    /// <summary>Starts new silos.</summary>
    public void Start(int silos)
    {
        for (; silos > 0; silos--)
            Silos.Add($"silo-{++_started}", SiloPresence.Active);
    }

    /// <summary>Changes the number of replicas of each shard.</summary>
    public void SetReplicas(int value) => Map = Map with { Replicas = value };

    /// <summary>True if every shard keeps a majority of running voters without this silo.</summary>
    public bool CanSpare(string silo) => _groups.All(group => group.Count == 0 || HasMajority(group, without: silo));

    /// <summary>Plans once, and lets the groups follow.</summary>
    /// <param name="speed">The probability that a group makes its next change now, and that a silo prepares a folder for a new shard.</param>
    /// <returns>False if nothing has changed.</returns>
    public bool Step(double speed = 1)
    {
        var next = ShardPlan.Next(Map, new()
        {
            Silos = Silos,
            Groups = [.. _groups.Select(group => HasMajority(group) ? group : null)],
            Prepared = [.. _prepared.Select((silos, i) => Silos.Keys.Where(IsRunning).Select(silo => new FounderReport(silo, FounderState.Ready) { Folder = silos.Contains(silo) ? $"{silo}/{i}" : string.Empty }))],
            Zones = new(Zones),
            MaxMoves = maxMoves,
        });
        var changed = !ReferenceEquals(Map, next);
        for (var i = 0; i < count; i++)
            CheckMap(_groups[i], Map.Shards[i], next.Shards[i]);
        var moves = Moves(next);
        Assert.True(moves <= Math.Max(Moves(Map), maxMoves), $"{moves} replicas move at the same time.");
        Map = next;
        for (var i = 0; i < count; i++)
            changed |= Map.Shards[i].Genesis is null ? Prepare(_prepared[i], Map.Shards[i], speed) : Follow(_groups[i], Map.Shards[i], speed);
        return changed;
    }

    /// <summary>Steps until nothing changes.</summary>
    public void Settle()
    {
        for (var steps = 0; Step(); steps++)
            Assert.True(steps < 10_000, $"The map still changes: {this}");
    }

    public override string ToString() => $"{string.Join(", ", Silos)}; {string.Join(" | ", Map.Shards.Select((shard, i) => $"{string.Join(' ', shard.Silos)} ({string.Join(' ', _groups[i])})"))}";

    private List<int> PerSilo(Func<Shard, string, bool> has) =>
        [.. Silos.Where(silo => silo.Value == SiloPresence.Active).Select(silo => Map.Shards.Count(shard => has(shard, silo.Key)))];

    private int Moves(ShardMap map) => _groups.Where((group, i) => HasMajority(group) && map.Shards[i].Silos.Any(silo => !IsVoter(group, silo))).Count();

    private bool IsRunning(string silo) => Silos.GetValueOrDefault(silo) is SiloPresence.Active or SiloPresence.Leaving;

    private static bool IsVoter(Dictionary<string, RaftMemberRole> group, string silo) => group.TryGetValue(silo, out var role) && role == RaftMemberRole.Voter;

    private bool HasMajority(Dictionary<string, RaftMemberRole> group, string? without = null)
    {
        var voters = group.Keys.Where(silo => IsVoter(group, silo)).ToList();
        return voters.Count(silo => silo != without && IsRunning(silo)) > voters.Count / 2;
    }

    private bool Prepare(HashSet<string> prepared, Shard shard, double speed)
    {
        var before = prepared.Count;
        prepared.UnionWith(shard.Silos.Where(silo => IsRunning(silo) && random.NextDouble() < speed));
        return prepared.Count > before;
    }

    /// <summary>Lets a group make its next change, as a Raft group does: it refuses a change that would take its majority.</summary>
    private bool Follow(Dictionary<string, RaftMemberRole> group, Shard shard, double speed)
    {
        if (group.Count == 0)
        {
            foreach (var founder in shard.Genesis!.Founders)
                group.Add(founder.Member, RaftMemberRole.Voter);
            return true;
        }

        if (!HasMajority(group) || random.NextDouble() >= speed || shard.NextChange(group, IsRunning) is not var (kind, changed))
            return false;
        var before = new Dictionary<string, RaftMemberRole>(group);
        switch (kind)
        {
            case ShardChangeKind.AddLearner:
                group.Add(changed, RaftMemberRole.Learner);
                return true;
            case ShardChangeKind.Promote when IsRunning(changed):
                Copies++;
                group[changed] = RaftMemberRole.Voter;
                break;
            case ShardChangeKind.Remove:
                group.Remove(changed);
                break;
            default:
                return false;
        }

        if (!HasMajority(group))
        {
            group.Clear();
            foreach (var (silo, role) in before)
                group.Add(silo, role);
            return false;
        }

        var (running, remaining) = (before.Keys.Count(silo => IsVoter(before, silo) && IsRunning(silo)), group.Keys.Count(silo => IsVoter(group, silo) && IsRunning(silo)));
        Assert.True(remaining >= Math.Min(running, shard.Silos.Length), $"The removal of {changed} leaves {remaining} running replicas of {running}: {this}");
        return true;
    }

    private void CheckMap(Dictionary<string, RaftMemberRole> group, Shard before, Shard after)
    {
        Assert.True(after.Leader.Length == 0 || after.Silos.Contains(after.Leader), "The preferred leader has no replica.");
        var leaders = after.Silos.Where(silo => Silos.GetValueOrDefault(silo) == SiloPresence.Active && (group.Count == 0 || IsVoter(group, silo))).ToList();
        Assert.True(leaders.Count == 0 || !HasMajority(group) || leaders.Contains(after.Leader), "The preferred leader cannot lead.");

        var (added, removed) = (after.Silos.Except(before.Silos).ToList(), before.Silos.Except(after.Silos).ToList());
        Assert.Equal(after.Silos.Length, after.Silos.Distinct().Count());
        Assert.True(before.Genesis is null || before.Genesis.Equals(after.Genesis), "The shard is founded twice.");
        Assert.True(before.Genesis is not null || after.Silos.Length is 0 or 1 or 3 or 5, "The number of first voters is even.");
        Assert.True(before.Genesis is not null || after.Genesis is null || after.Genesis.Founders.Select(founder => founder.Member).SequenceEqual(after.Silos.Order(StringComparer.Ordinal)), "Other silos found the shard.");
        Assert.All(added, silo => Assert.True(Silos.GetValueOrDefault(silo) == SiloPresence.Active || IsVoter(group, silo), $"{silo} cannot receive a replica."));
        if (group.Count == 0)
            return;
        Assert.True((added.Count == 0 && removed.Count == 0) || HasMajority(group), "The map changes while the shard has no leader.");
        Assert.InRange(added.Count, 0, 1);
        Assert.InRange(removed.Count, 0, 1);
        Assert.True(after.Silos.Count(silo => !IsVoter(group, silo)) <= 1, "Two replicas of a shard move at the same time.");
    }
}
