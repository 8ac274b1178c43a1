using Orleans.Replication.Simulator;

// In the namespace of its folder, the namespace Orleans.Replication.Cluster would hide this class.
namespace Orleans.Replication.Simulator;

/// <summary>The size and the options of a <see cref="Cluster"/>.</summary>
internal sealed record Layout
{
    /// <summary>The number of machines that found the groups.</summary>
    public int Voters { get; init; } = 3;

    /// <summary>The number of further machines. They run, and wait until they are added.</summary>
    public int Spares { get; init; }

    public int Groups { get; init; } = 1;

    public bool ClocksDrift { get; init; }

    /// <summary>True if all machines have proven a common secret to each other (<see cref="RaftNodeOptions.IsTrusted"/>).</summary>
    public bool SharesSecret { get; init; }

    /// <summary>Tables besides the ledger. All replicas share them, so they must keep nothing in memory.</summary>
    public IReadOnlyList<IReplicatedTable> MoreTables { get; init; } = [];

    public Action<RaftGroupOptions> Configure { get; init; } = _ => { };
}

/// <summary>The checks of one group.</summary>
internal sealed record CheckedGroup(History History, Invariants Invariants);

/// <summary>Raft nodes on the machines A, B, C and so on. All safety rules are checked while they run.</summary>
internal sealed class Cluster
{
    private static readonly TimeSpan CheckInterval = Ms(500);

    /// <summary>Creates the machines. Starts nothing.</summary>
    public Cluster(Simulation sim, Layout layout)
    {
        (Sim, Layout) = (sim, layout);
        Members =
        [
            .. Enumerable.Range('A', layout.Voters + layout.Spares).Select(letter =>
                new Member(this, sim.AddMachine($"{(char)letter}", layout.ClocksDrift ? Conditions.DrawClockRate(sim) : 1))),
        ];
        foreach (var member in Members)
            member.Voters = Founders;
        Groups = Enumerable.Range(0, layout.Groups).Select(i => $"g{i}").ToDictionary(
            name => name, name => new CheckedGroup(new(sim, name) { MinCopies = layout.Voters > 1 ? 2 : 1 }, new(sim, name)));
        sim.Reporters.Add(Describe);
        sim.Spawn(CheckAsync);
    }

    public Simulation Sim { get; }

    public Layout Layout { get; }

    public IReadOnlyList<Member> Members { get; }

    public IReadOnlyList<RaftPeer> Founders => [.. Members.Take(Layout.Voters).Select(member => member.Peer)];

    public IReadOnlyDictionary<string, CheckedGroup> Groups { get; }

    public string FirstGroup => Groups.Keys.First();

    /// <summary>The leader of the first group.</summary>
    public Member Leader => LeaderOf(FirstGroup) ?? throw new InvalidOperationException("The group has no leader.");

    /// <summary>The members that are up, without the leader of the first group.</summary>
    public IReadOnlyList<Member> Followers => [.. Members.Where(member => member.IsUp && member != LeaderOf(FirstGroup))];

    public Member this[string id] => Members.Single(member => member.Id == id);

    /// <summary>For scenarios: starts a cluster, and waits until each founder has written to each group.</summary>
    public static async Task<Cluster> StartAsync(Simulation sim, Layout? layout = null)
    {
        var cluster = new Cluster(sim, layout ?? new());
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        foreach (var group in cluster.Groups.Keys)
        {
            foreach (var member in cluster.Members.Take(cluster.Layout.Voters))
                await cluster.RequireWriteAsync([member], cluster.Bound(), group: group);
        }

        return cluster;
    }

    public Member? LeaderOf(string group) => Groups[group].Invariants.Leader is { } machine ? this[machine.Id] : null;

    /// <inheritdoc cref="Conditions.Bound"/>
    public TimeSpan Bound() => Conditions.Bound(
        Sim,
        Members.Where(member => member.IsUp)
            .SelectMany(member => Groups.Keys.Select(name => member.Read(group => group.Started?.Options.MaxElectionTimeout, name)))
            .Max() ?? Seconds(1),
        WrittenBytes);

    private long WrittenBytes => Groups.Values.Sum(group => group.History.WrittenBytes);

    /// <summary>Writes through all these members again and again, until one write is acknowledged.</summary>
    /// <param name="goOn">Ends the attempt early if it returns false.</param>
    /// <returns>The time until then; null if there was none within the limit.</returns>
    public async Task<TimeSpan?> TryWriteAsync(
        IReadOnlyCollection<Member> members, TimeSpan limit, int bytes = 0, string? group = null, Func<bool>? goOn = null)
    {
        var (began, hasEnded, acknowledged) = (Sim.Now, false, (TimeSpan?)null);
        foreach (var member in members)
        {
            Sim.Spawn(async () =>
            {
                for (; !hasEnded && acknowledged is null; await Sim.Delay(Ms(250)))
                {
                    if (member.IsUp && await member.Client(group).WriteAsync(bytes))
                        acknowledged ??= Sim.Now - began;
                }
            });
        }

        await Sim.UntilAsync(limit, () => acknowledged is not null || goOn?.Invoke() == false);
        hasEnded = true;
        return acknowledged;
    }

    /// <summary>Like <see cref="TryWriteAsync"/>, but fails the run if no write is acknowledged.</summary>
    public async Task<TimeSpan> RequireWriteAsync(IReadOnlyCollection<Member> members, TimeSpan limit, int bytes = 0, string? group = null)
    {
        var time = await TryWriteAsync(members, limit, bytes, group);
        if (time is null)
            FailProgress(members, limit, group ?? FirstGroup);
        return time ?? limit;
    }

    public void FailProgress(IEnumerable<Member> members, TimeSpan limit, string group) => Sim.Fail(
        Rules.Progress, $"{group}: no write through {string.Join(", ", members)} was acknowledged within {limit.TotalSeconds:F0} s.");

    private async Task CheckAsync()
    {
        for (; ; await Sim.Delay(CheckInterval))
        {
            foreach (var group in Groups.Values)
                group.Invariants.Look();
            Bounds.Check(this);
        }
    }

    private IEnumerable<string> Describe() =>
    [
        .. Groups.Values.SelectMany(group => group.Invariants.Describe()),
        .. Sim.Machines.Select(machine =>
            $"{machine}: flush {machine.Disk.FlushTime.TotalMilliseconds:F1} ms, disk fault {machine.Disk.Fault}, "
            + $"process {(machine.Process is { } process ? process.IsPaused ? "paused" : "runs" : "none")}, sent "
            + string.Join(", ", Sim.Network.Links.Where(link => link.From == machine && link.To != machine)
                .Select(link => $"{link.SentBytes >> 10} KiB to {link.To}{(link.Fault == LinkFault.None ? "" : $" ({link.Fault})")}"))),
    ];
}
