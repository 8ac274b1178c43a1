using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>The machines of a <see cref="SiloCluster"/>, and the settings that all of them have.</summary>
internal sealed record SiloLayout
{
    public int Silos { get; init; } = 3;

    public int Voters { get; init; } = 3;

    public int MaxMembers { get; init; } = 16;

    public bool ClocksDrift { get; init; } = true;

    public int Shards { get; init; }

    public int Replicas { get; init; } = 3;

    /// <summary>True if all silos have the group <see cref="SiloCluster.FurtherGroup"/>.</summary>
    public bool HasFurtherGroup { get; init; }

    /// <summary>The number of silos with a name of their own in the settings; 0 for one name for all.</summary>
    public int Names { get; init; }

    public TimeSpan GracePeriod { get; init; } = Seconds(20);
}

/// <summary>Silos with the same settings on the machines A, B, C and so on. Checks that no group is founded twice.</summary>
internal sealed class SiloCluster
{
    public const int Port = 4001;
    public const string OneGroup = "SAFETY 12: the cluster and each shard are founded once";
    public const string Set = "s";
    public const string FurtherGroup = "g";

    private readonly Dictionary<string, string> _incarnations = [];
    private readonly Dictionary<(string Group, long Term), string> _leaders = [];

    /// <summary>The incarnations and the silos that are not part of the <see cref="Histories"/>.</summary>
    private readonly HashSet<string> _others = [];

    /// <summary>Creates the machines. Starts nothing.</summary>
    public SiloCluster(Simulation sim, SiloLayout layout)
    {
        (Sim, Layout, Names) = (sim, layout, new(this));
        Silos =
        [
            .. Enumerable.Range(0, layout.Silos).Select(i => new Silo(
                this, sim.AddMachine(i < 26 ? $"{(char)('A' + i)}" : $"M{i}", layout.ClocksDrift ? Conditions.DrawClockRate(sim) : 1))),
        ];
        Histories = Enumerable.Range(0, layout.Shards).Select(i => ShardSets.GroupOf(Set, i)).Prepend(ReplicationGroups.Default)
            .Concat(layout.HasFurtherGroup ? [FurtherGroup] : []).ToDictionary(name => name, name => new History(sim, name));
        sim.Reporters.Add(Describe);
        sim.Spawn(CheckAsync);
    }

    public Simulation Sim { get; }

    public SiloLayout Layout { get; }

    public NameServer Names { get; }

    /// <summary>Receives the services of each new process.</summary>
    public Action<IServiceProvider>? Starting { get; init; }

    /// <summary>True leaves the shard set out of the settings of new processes.</summary>
    public bool OmitsShards { get; set; }

    public IReadOnlyList<Silo> Silos { get; }

    /// <summary>The history of the group <c>default</c> and of each shard.</summary>
    public IReadOnlyDictionary<string, History> Histories { get; }

    /// <summary>The time to find the others, to give up a lost silo, and to move every shard.</summary>
    public TimeSpan Bound => (2 * Layout.GracePeriod) + (20 * Names.Delay)
        + ((2 + Layout.Shards) * Conditions.Bound(Sim, Seconds(1), Histories.Values.Sum(history => history.WrittenBytes)));

    public static bool IsShard(string group) => group is not (ReplicationGroups.Default or FurtherGroup);

    /// <summary>Goes back to a backup of a group. Its present incarnation becomes a former one. All processes must have ended.</summary>
    public void GoBack(string group, long commands)
    {
        Histories[group].Restore(commands);
        _others.UnionWith(Silos.Select(silo => IncarnationIn(silo, group)).OfType<string>());
        _incarnations.Remove(group);
        _leaders.Clear();
    }

    /// <summary>Expects replicas of an incarnation that the cluster must not use.</summary>
    public void Ignore(string incarnation) => _others.Add(incarnation);

    /// <summary>Expects that these silos have another cluster.</summary>
    public void IgnoreGroupsOf(IEnumerable<Silo> silos) => _others.UnionWith(silos.Select(silo => silo.PeerId));

    /// <summary>True if a silo's folder of a group is not part of its history.</summary>
    public bool HasOther(Silo silo, string group) => _others.Count > 0 && IsOther(silo, IncarnationIn(silo, group));

    public void Configure(RaftReplicationOptions options, Machine machine)
    {
        var names = Silos.Take(Layout.Names).Select(NameServer.NameOf).DefaultIfEmpty(NameServer.NameOfAll);
        options.Discovery = [.. names.Select(name => $"{name}:{Port}")];
        (options.ClusterId, options.ClusterSecret, options.DataDirectory) = ("simulated", "the secret of all silos", machine.Folder);
        (options.Voters, options.DeadVoterGracePeriod, options.LogSegmentBytes) = (Layout.Voters, Layout.GracePeriod, 64 << 10);
        options.MaxMembers = Layout.MaxMembers;
        options.RequireExistingCluster = false;
        if (Layout.HasFurtherGroup)
            options.Groups.Add(FurtherGroup);
        if (Layout.Shards > 0 && !OmitsShards)
            options.Shards[Set] = new() { Count = Layout.Shards, Replicas = Layout.Replicas };
    }

    public void Start(IEnumerable<Silo> silos)
    {
        foreach (var silo in silos)
            Sim.Spawn(silo.StartAsync);
    }

    /// <summary>The running leader with the highest term.</summary>
    public Silo? LeaderOf(string group) => Silos.Where(silo => StatusOf(silo, group)?.Role == RaftRole.Leader)
        .MaxBy(silo => StatusOf(silo, group)!.Term);

    /// <summary>
    /// Requires that these silos become the whole cluster: each is a member, they have all votes and all replicas,
    /// and every replica accepts a write and a read.
    /// </summary>
    /// <param name="leaving">One of the silos, which must end up without a replica of a shard.</param>
    public async Task RequireSettledAsync(IReadOnlyList<Silo> silos, Silo? leaving = null)
    {
        var bound = Bound;
        if (!await Sim.UntilAsync(bound, () => FindUnsettled(silos, leaving) is null))
            Sim.Fail(Rules.Progress, $"After {bound.TotalSeconds:F0} s: {FindUnsettled(silos, leaving)}");
        await Task.WhenAll(Histories.Keys.SelectMany(group => silos.Select(silo => RequireServingAsync(silo, group))));
    }

    /// <summary>Requires that each group accepts a write and a read on one of these silos.</summary>
    public async Task RequireServedAsync(IReadOnlyList<Silo> silos)
    {
        foreach (var group in Histories.Keys)
        {
            var end = Sim.Now + Bound;
            while (!(Sim.Pick(silos).Client(group) is { } client && await client.WriteAsync() && await client.ReadAsync()))
            {
                if (Sim.Now > end)
                    Sim.Fail(Rules.Progress, $"{group}: no silo serves a write and a read.");
                await Sim.Delay(Ms(250));
            }
        }
    }

    private static string? IncarnationIn(Silo silo, string group) => GroupRestore.ReadIncarnation(GroupFolder.PathOf(silo.Machine.Folder, group));

    private bool IsOther(Silo silo, string? incarnation) => _others.Contains(silo.PeerId) || _others.Contains(incarnation ?? string.Empty);

    private RaftGroupStatus? StatusOf(Silo silo, string group) =>
        silo.Read(group, replica => replica.GetStatus()) is { } status && !IsOther(silo, status.Incarnation) ? status : null;

    private async Task RequireServingAsync(Silo silo, string group)
    {
        for (var end = Sim.Now + Bound; silo.Find(group) is not null; await Sim.Delay(Ms(250)))
        {
            if (silo.Client(group) is { } client && await client.WriteAsync() && await client.ReadAsync())
                return;
            if (Sim.Now > end)
                Sim.Fail(Rules.Progress, $"{group}: {silo} does not serve a write and a read.");
        }
    }

    private string? FindUnsettled(IReadOnlyList<Silo> silos, Silo? leaving)
    {
        if (silos.FirstOrDefault(silo => StatusOf(silo, ReplicationGroups.Default) is null) is { } outside)
            return $"{outside} is not a member of the cluster.";
        foreach (var group in Histories.Keys)
        {
            if (LeaderOf(group)?.Read(group, replica => replica.LedMembers) is not { } members)
                return $"{group} has no leader, or its members change.";
            var isShard = IsShard(group);
            var fit = silos.Where(silo => !isShard || silo != leaving).ToList();
            var voters = fit.Count(silo =>
                StatusOf(silo, group) is not null && members.Any(member => member.Id == silo.PeerId && member.Role == RaftMemberRole.Voter));
            var wanted = Math.Min(fit.Count, isShard ? Layout.Replicas : Layout.Voters);
            if (voters < wanted || voters < members.Count(member => isShard || member.Role == RaftMemberRole.Voter))
                return $"{group} has {voters} good voters among {members.Count} members, and needs {wanted}.";
            if (isShard && silos.Count(silo => silo.Find(group) is not null) != wanted)
                return $"{group} does not have exactly {wanted} replicas.";
        }

        var loads = silos.Where(silo => silo != leaving).Select(silo => Histories.Keys.Count(group => silo.Find(group) is not null)).ToList();
        return loads.Max() - loads.Min() > 1 ? "The replicas are not spread evenly." : null;
    }

    private async Task CheckAsync()
    {
        for (; ; await Sim.Delay(Ms(500)))
        {
            foreach (var (silo, group) in Silos.SelectMany(silo => Histories.Keys.Select(group => (silo, group))))
            {
                if (StatusOf(silo, group) is { Incarnation: { Length: > 0 } incarnation } status)
                    Check(silo, status, incarnation);
            }
        }
    }

    private void Check(Silo silo, RaftGroupStatus status, string incarnation)
    {
        var (group, term) = (status.Name, status.Term);
        if (!_incarnations.TryAdd(group, incarnation) && _incarnations[group] != incarnation)
            Sim.Fail(OneGroup, $"{group}: {silo} has the incarnation {incarnation}, another silo {_incarnations[group]}.");
        if (status.Role == RaftRole.Leader && !_leaders.TryAdd((group, term), silo.PeerId) && _leaders[(group, term)] != silo.PeerId)
            Sim.Fail(Rules.OneLeader, $"{group}: {silo} is the second leader of term {term}.");
        if ((status.Quarantine ?? status.Divergence) is { } damage && !silo.Machine.HasOlderCopy)
            Sim.Fail(Rules.Intact, $"{group}: {silo}: {damage}");
    }

    private IEnumerable<string> Describe() =>
        from name in Histories.Keys
        from silo in Silos
        let replica = silo.Find(name)
        where replica is not null
        let status = Sim.Scheduler.Call(silo.Machine.Process!, replica.GetStatus)
        select $"{name} {silo}: {status.Role}, term {status.Term}, applied {status.AppliedIndex}, members "
            + string.Join(' ', status.Members.Select(member => $"{member.Id[^6..]}{(member.Role == RaftMemberRole.Voter ? "" : "?")}"))
            + $" {status.Fault} {status.WaitsFor}";
}
