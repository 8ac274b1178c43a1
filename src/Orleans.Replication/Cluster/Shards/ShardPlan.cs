using System.Collections.Immutable;
using System.IO.Hashing;
using System.Text;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;

namespace Orleans.Replication.Cluster.Shards;

/// <summary>
/// Decides how the map of a shard set changes. The result depends only on the map and the given facts. It has these properties:
/// <list type="bullet">
/// <item>At most one replica of a shard moves at a time, and only if a majority of the shard's voters is running. The next move starts when the shard's group has followed the map.</item>
/// <item>Replicas on lost silos are replaced first, then replicas on silos that leave. Then replicas spread over the zones
/// (<see cref="ZoneRule"/>). Last, as far as the zones allow, they move from the silo with the most to the silo with the fewest,
/// while the difference is two or more. So a balanced map does not change.</item>
/// <item>A shard is founded when all its silos are ready, and no silo of the cluster has data of it. If one of its silos stops before that, the shard is given to running silos.</item>
/// <item>A restored shard is never founded again. The map takes over its voters.</item>
/// <item>Leaders are spread in the same way. A silo that is away for a short time loses its leaders, but keeps its replicas.</item>
/// </list>
/// </summary>
internal sealed class ShardPlan
{
    private readonly ShardMap _map;
    private readonly ShardFacts _facts;
    private readonly Shard[] _shards;

    /// <summary>The active silos, with the number of replicas that each will have after all moves.</summary>
    private readonly Dictionary<string, int> _load;

    /// <summary>The number of shards with a replica that is not a voter yet.</summary>
    private int _moves;

    private ShardPlan(ShardMap map, ShardFacts facts)
    {
        (_map, _facts, _shards) = (map, facts, [.. map.Shards]);
        _load = CountActive(map.Shards.SelectMany(shard => shard.Silos));
        _moves = Enumerable.Range(0, _shards.Length).Count(i => facts.Groups[i] is { } group && _shards[i].Silos.Any(silo => !IsVoter(group, silo)));
    }

    /// <summary>Returns the next map; the same instance if nothing should change.</summary>
    public static ShardMap Next(ShardMap map, ShardFacts facts)
    {
        var plan = new ShardPlan(map, facts);
        plan.FollowRestoredShards();
        plan.CorrectMoves();
        plan.PlaceNewShards();
        plan.FoundShards();
        plan.RepairShards();
        plan.SpreadOverZones();
        plan.BalanceReplicas();
        plan.SpreadLeaders();
        return plan._shards.AsSpan().SequenceEqual(map.Shards.AsSpan()) ? map : map with { Shards = [.. plan._shards] };
    }

    /// <summary>Takes over the voters of each shard whose group has another incarnation than the map. An operator has restored or recovered that group, possibly on other silos.</summary>
    private void FollowRestoredShards()
    {
        for (var i = 0; i < _facts.Incarnations.Count; i++)
        {
            if (_facts.Groups[i] is not { } group || _facts.Incarnations[i] is not { Length: > 0 } incarnation || _shards[i].Genesis is not { } genesis || genesis.Incarnation == incarnation)
                continue;
            if (genesis.Incarnation != Incarnation.Unknown)
                _shards[i] = _shards[i] with { Replaced = _shards[i].Replaced.Add(genesis.Incarnation) };
            Place(i, [.. group.Keys.Where(silo => IsVoter(group, silo))]);
            MarkRestored(i, _shards[i].Silos, incarnation);
        }
    }

    /// <summary>Gives a shard an agreement without folders. No replica can found a group with it.</summary>
    private void MarkRestored(int shard, IEnumerable<string> silos, string incarnation) =>
        _shards[shard] = _shards[shard] with
        {
            Genesis = new([.. silos.Order(StringComparer.Ordinal).Select(silo => new FoundingMember(silo, string.Empty))], incarnation),
        };

    /// <summary>Corrects moves in progress after a silo was lost or has begun to leave. Also ends moves to a silo that is away, because they would block other moves.</summary>
    private void CorrectMoves()
    {
        for (var i = 0; i < _shards.Length; i++)
        {
            if (_facts.Groups[i] is not { } group || IsSettled(i))
                continue;

            // A voter that was to be replaced can stay instead. It has the data.
            var replaced = group.Keys.Where(silo => IsVoter(group, silo) && !_shards[i].Silos.Contains(silo)).ToList();
            var lost = _shards[i].Silos.FirstOrDefault(IsLost);
            var unfit = lost ?? _shards[i].Silos.FirstOrDefault(IsUnfit);
            if (unfit is not null && (replaced.Find(_load.ContainsKey) ?? (lost is null ? null : replaced.Find(IsRunning))) is { } kept)
                Change(i, unfit, kept);
            else if (_shards[i].Silos.FirstOrDefault(silo => IsUnfit(silo) && !IsVoter(group, silo)) is { } joining)
                Change(i, joining, FindTarget(i, joining) ?? replaced.FirstOrDefault());
            else if (_shards[i].Silos.FirstOrDefault(silo => !IsRunning(silo) && !IsVoter(group, silo)) is { } away && (replaced.Find(IsRunning) ?? FindTarget(i, away)) is { } instead)
                Change(i, away, instead);
        }
    }

    /// <summary>Places new shards, and those with a silo that has stopped before they were founded. Their groups have no data yet, so this moves nothing.</summary>
    private void PlaceNewShards()
    {
        // Silos that are only away will probably return soon. With them, the shards are even from the start.
        if (_load.Count == 0 || (_load.Count < _map.Replicas && _facts.Silos.Values.Contains(SiloPresence.Away)))
            return;

        // The first voters are an odd number. With two silos, the second replica is added later.
        var voters = Math.Min(_map.Replicas, (_load.Count - 1) | 1);
        for (var i = 0; i < _shards.Length; i++)
        {
            var silos = _shards[i].Silos;
            if (_shards[i].Genesis is not null || (silos.Length > 0 && silos.All(_load.ContainsKey)))
                continue;
            foreach (var silo in silos)
                Change(i, silo, null);
            while (_shards[i].Silos.Length < voters && FindTarget(i, null) is { } added)
                Change(i, null, added);
        }
    }

    /// <summary>
    /// Founds the new shards for which all their silos have a folder. After a restore of the group <c>default</c>, the map may be older than the shard's group. So every silo must report first that it has no
    /// data of the shard. If some silos have data, the shard stays there, and other silos can only join (SAFETY 12).
    /// </summary>
    private void FoundShards()
    {
        for (var i = 0; i < _shards.Length; i++)
        {
            var reports = _facts.Prepared[i].ToList();
            if (_shards[i].Genesis is not null || _facts.Silos.Any(silo => silo.Value != SiloPresence.Lost && !reports.Exists(report => report.Peer == silo.Key)))
                continue;

            var founders = reports.Where(report => report.State == FounderState.Member).ToList();
            if (founders.Count > 0)
            {
                Place(i, [.. founders.Select(member => member.Peer)]);

                // A silo with a damaged folder does not know the incarnation of the group.
                if (founders.Exists(member => member.Restored.Length > 0))
                    founders.RemoveAll(member => member.Restored.Length == 0);
            }
            else if (reports.FindAll(report => report.Restored.Length > 0) is { Count: > 0 } restored)
            {
                // The silos with the backup found the group by themselves. Some of them may not have joined the cluster yet.
                // Wait for a silo that has the shard. Without one, the reports may come from a file that an earlier cluster has left.
                if (restored.Exists(report => report.Restored != Incarnation.Unknown))
                    MarkRestored(i, restored.Select(report => report.Peer), Incarnation.Unknown);
                continue;
            }
            else
            {
                founders = [.. reports.Where(report => report.Folder.Length > 0 && _shards[i].Silos.Contains(report.Peer))];
                if (founders.Count == 0 || founders.Count < _shards[i].Silos.Length)
                    continue;
            }

            _shards[i] = _shards[i] with { Genesis = FoundingRules.FindAgreement(founders) };
        }
    }

    /// <summary>Gives a new or restored shard to these silos.</summary>
    private void Place(int shard, List<string> silos)
    {
        foreach (var removed in _shards[shard].Silos.Except(silos).ToList())
            Change(shard, removed, null);
        foreach (var added in silos.Except(_shards[shard].Silos).ToList())
            Change(shard, null, added);
    }

    /// <summary>Replaces replicas on silos that are lost or leave, and corrects the number of replicas. Starts with the shards that have the fewest running replicas.</summary>
    private void RepairShards()
    {
        foreach (var i in Idle().OrderBy(i => _shards[i].Silos.Count(IsRunning)).ToList())
        {
            var silos = _shards[i].Silos;
            var (lost, unfit) = (silos.FirstOrDefault(IsLost), silos.FirstOrDefault(IsUnfit));
            if (silos.Length > _map.Replicas)
                Change(i, lost ?? unfit ?? FindCrowded(i), null);
            else if (silos.Length < _map.Replicas)
                TryMove(i, lost, FindTarget(i, lost));
            else if (unfit is not null)
                TryMove(i, lost ?? unfit, FindTarget(i, lost ?? unfit));
        }
    }

    private void SpreadOverZones()
    {
        foreach (var i in _facts.Zones.HasZones ? Idle().Where(i => _shards[i].Silos.All(_load.ContainsKey)) : [])
        {
            if (FindCrowded(i) is { } from && FindTarget(i, from) is { } to && _facts.Zones.Gain(_shards[i].Silos, from, to) > 0)
                TryMove(i, from, to);
        }
    }

    private void BalanceReplicas()
    {
        while (_moves < _facts.MaxMoves && FindUneven() is var (shard, from, to))
            TryMove(shard, from, to);
    }

    /// <summary>Finds a replica to move between the two silos with the greatest difference. Prefers a shard that the silo does not lead.</summary>
    private (int Shard, string From, string To)? FindUneven()
    {
        var movable = Idle().Where(i => _shards[i].Silos.All(_load.ContainsKey))
            .SelectMany(i => _shards[i].Silos, (i, silo) => (Shard: i, Silo: silo)).ToLookup(one => one.Silo, one => one.Shard);
        foreach (var from in _load.Keys.OrderByDescending(silo => _load[silo]))
        {
            foreach (var to in _load.Keys.Where(silo => _load[from] - _load[silo] >= 2).OrderBy(silo => _load[silo]))
            {
                var shards = movable[from].Where(i => !_shards[i].Silos.Contains(to) && _facts.Zones.Gain(_shards[i].Silos, from, to) >= 0).ToList();
                if (shards.Count > 0)
                    return (shards.MinBy(i => _shards[i].Leader == from), from, to);
            }
        }

        return null;
    }

    private void SpreadLeaders()
    {
        // A replica that does not vote yet cannot lead.
        var candidates = _shards.Select((shard, i) => shard.Silos.Where(silo => _load.ContainsKey(silo) && (_facts.Groups[i] is not { } group || IsVoter(group, silo))).ToList()).ToList();
        var led = CountActive(_shards.Where((shard, i) => candidates[i].Contains(shard.Leader)).Select(shard => shard.Leader));
        bool changed;
        do
        {
            changed = false;
            for (var i = 0; i < _shards.Length; i++)
            {
                var leader = _shards[i].Leader;
                var canLead = candidates[i].Contains(leader);
                if (candidates[i].Count == 0 || candidates[i].MinBy(silo => led[silo]) is not { } next || (canLead && led[leader] - led[next] < 2))
                    continue;
                if (canLead)
                    led[leader]--;
                led[next]++;
                _shards[i] = _shards[i] with { Leader = next };
                changed = true;
            }
        }
        while (changed);
    }

    /// <summary>The shards for which a move can start: the group has followed the map, and this call has not changed the shard.</summary>
    private IEnumerable<int> Idle() => Enumerable.Range(0, _shards.Length).Where(i => IsSettled(i) && ReferenceEquals(_shards[i], _map.Shards[i]));

    /// <summary>True if the voters of the shard's group are those of the map.</summary>
    private bool IsSettled(int shard) => _facts.Groups[shard] is { } group && group.Count == _shards[shard].Silos.Length && _shards[shard].Silos.All(silo => IsVoter(group, silo));

    private void TryMove(int shard, string? removed, string? added)
    {
        if (_moves >= _facts.MaxMoves || added is null)
            return;
        Change(shard, removed, added);
        _moves++;
    }

    private void Change(int shard, string? removed, string? added)
    {
        var (silos, leader, _) = _shards[shard];
        silos = [.. silos.Where(silo => silo != removed), .. added is null ? ImmutableArray<string>.Empty : [added]];
        _shards[shard] = _shards[shard] with { Silos = silos, Leader = leader == removed ? string.Empty : leader };
        CountReplica(removed, -1);
        CountReplica(added, 1);
    }

    private void CountReplica(string? silo, int change)
    {
        if (silo is not null && _load.TryGetValue(silo, out var load))
            _load[silo] = load + change;
    }

    /// <summary>The best active silo for a replica of a shard, by zone and then by load; null if there is none.</summary>
    /// <param name="shard">The number of the shard.</param>
    /// <param name="replaced">The silo that gives up its replica; null for none.</param>
    private string? FindTarget(int shard, string? replaced)
    {
        var staying = _shards[shard].Silos.Where(silo => silo != replaced).ToList();
        return _load.Keys.Except(_shards[shard].Silos).MinBy(silo => (_facts.Zones.Neighbours(silo, staying), _load[silo], Mix(shard, silo)));
    }

    /// <summary>The silo that a shard needs least, by zone and then by load.</summary>
    private string? FindCrowded(int shard) =>
        _shards[shard].Silos.MaxBy(silo => (_facts.Zones.Neighbours(silo, _shards[shard].Silos), _load.GetValueOrDefault(silo)));

    /// <summary>Counts how often each active silo occurs.</summary>
    private Dictionary<string, int> CountActive(IEnumerable<string> silos)
    {
        var counts = _facts.Silos.Where(silo => silo.Value == SiloPresence.Active).ToDictionary(silo => silo.Key, _ => 0);
        foreach (var silo in silos.Where(counts.ContainsKey))
            counts[silo]++;
        return counts;
    }

    private bool IsRunning(string silo) => _facts.Silos.GetValueOrDefault(silo) is SiloPresence.Active or SiloPresence.Leaving;

    private bool IsLost(string silo) => _facts.Silos.GetValueOrDefault(silo) == SiloPresence.Lost;

    private bool IsUnfit(string silo) => _facts.Silos.GetValueOrDefault(silo) is SiloPresence.Lost or SiloPresence.Leaving;

    private static bool IsVoter(IReadOnlyDictionary<string, RaftMemberRole> group, string silo) => group.TryGetValue(silo, out var role) && role == RaftMemberRole.Voter;

    /// <summary>A fixed order of the silos that is different for each shard. So the shards of one silo have their other replicas on many silos, which share the work when the silo is lost.</summary>
    private static ulong Mix(int shard, string silo) => XxHash64.HashToUInt64(Encoding.UTF8.GetBytes(silo), shard);
}

/// <summary>The facts that <see cref="ShardPlan"/> uses.</summary>
internal sealed record ShardFacts
{
    /// <summary>The silos of the cluster by their peer ids. A silo that is missing here is <see cref="SiloPresence.Lost"/>.</summary>
    public required IReadOnlyDictionary<string, SiloPresence> Silos { get; init; }

    /// <summary>The members of each shard's group, in the order of <see cref="ShardMap.Shards"/>, with all changes committed. Null for a group without a leader, and for a new shard.</summary>
    public required IReadOnlyList<IReadOnlyDictionary<string, RaftMemberRole>?> Groups { get; init; }

    /// <summary>The incarnation of each shard's group, in the same order. Null for a group without a leader. Never one of <see cref="Shard.Replaced"/>.</summary>
    public IReadOnlyList<string?> Incarnations { get; init; } = [];

    /// <summary>
    /// The reports of the silos about each shard that is not founded yet, in the same order. A silo without a folder for the shard reports an empty <see cref="FounderReport.Folder"/>. A silo without a report
    /// may have data of the shard.
    /// </summary>
    public required IReadOnlyList<IEnumerable<FounderReport>> Prepared { get; init; }

    public ZoneRule Zones { get; init; } = ZoneRule.None;

    /// <summary>The maximum number of shards of this set that receive a replica at the same time. A limit for the whole cluster is shared by its sets.</summary>
    public required int MaxMoves { get; init; }
}

/// <summary>Whether a silo can have replicas.</summary>
internal enum SiloPresence
{
    /// <summary>The silo has not been seen for longer than the grace period, or was removed. Its replicas are replaced.</summary>
    Lost,

    /// <summary>The silo is down or unreachable, but not for long. It keeps its replicas, and receives no more.</summary>
    Away,

    /// <summary>The silo is running, and is a standby or will be removed for good. Its replicas move to other silos. A silo that only restarts is <see cref="Away"/>.</summary>
    Leaving,

    /// <summary>The silo is running.</summary>
    Active,
}
