namespace Orleans.Replication.Simulator;

/// <summary>
/// Raft groups under random faults, commands of operators, and calls. After each series of faults, only a majority is
/// healed, and must serve while the others stay broken. At the end all are healed, and must have the same history.
/// </summary>
internal sealed class GroupsWorld
{
    private const int MaxLargeBytes = (8 << 20) - 64;

    /// <summary>Too large for a link that passes only small messages.</summary>
    private const int ProbeBytes = 2 * Link.PacketBytes;

    private const int BurstCalls = 128;

    private readonly Simulation _sim;
    private readonly Conditions _conditions;
    private readonly Cluster _cluster;
    private readonly Faults _faults;
    private readonly Operator _operator;
    private readonly double _callsPerEvent;
    private readonly double _burstChance;
    private int _largeWrites;

    private GroupsWorld(Simulation sim)
    {
        _sim = sim;
        var (snapshotEntries, replaces, upgrades) = (sim.Pick(100, 100_000), sim.Chance(0.15), sim.Chance(0.15));
        var maxQueued = sim.Pick(10_000, BurstCalls / 4);
        var layout = new Layout
        {
            Voters = sim.Pick(3, 3, 3, 3, 3, 3, 5, 1),
            Spares = sim.Pick(0, 1, 1, 2),
            Groups = sim.Chance(0.1) ? 4 : 1,
            ClocksDrift = sim.Chance(0.5),
            SharesSecret = sim.Chance(0.8),
            Configure = options =>
            {
                (options.SnapshotEntries, options.MaxQueuedProposals) = (snapshotEntries, maxQueued);
                (options.ReplaceDeadVoters, options.DeadVoterGracePeriod) = (replaces, Seconds(20));
            },
        };
        _cluster = new Cluster(sim, layout);
        _conditions = Conditions.Draw(sim);
        _faults = new Faults(sim, _cluster.Members);
        _faults.HeldLoop.Beginning += WriteInRows;
        _operator = new Operator(_cluster, upgrades);
        (_callsPerEvent, _largeWrites) = (sim.Pick(2, 8, 25), sim.Pick(0, 0, 0, 0, 0, 0, 1, 2));
        _burstChance = sim.Pick(0, 0, 0.01);
        foreach (var member in _cluster.Members.Take(upgrades ? sim.Pick(layout.Voters, layout.Voters, 1) : 0))
            member.Speaks = ClusterVersions.Oldest;
        sim.Description = $"{layout.Voters} voters, {layout.Spares} spares, {layout.Groups} groups, {_conditions}";
    }

    private Member Any => _sim.Pick(_cluster.Members);

    private string AnyGroup => _sim.Pick([.. _cluster.Groups.Keys]);

    [World("groups", share: 6)]
    public static Task RunAsync(Simulation sim) => new GroupsWorld(sim).RunAsync();

    private async Task RunAsync()
    {
        // Most clusters are founded in a good moment, and become slow later.
        if (_sim.Chance(0.2))
            _conditions.Apply(_sim);
        await FoundAsync();
        _conditions.Apply(_sim);
        for (var series = _sim.Pick(1, 2, 3); series > 0; series--)
        {
            await DisturbAsync();
            await ServeWithMajorityAsync(AnyGroup);

            // Groups without calls become quiescent, and dead voters are replaced.
            await _sim.Delay(Seconds(_sim.Pick(0, 3, 30)));
            if (_sim.Chance(0.5))
                _faults.Heal(_cluster.Members);
        }

        await ServeEverywhereAsync();

        // Among other faults, a leadership seldom returns in time. So loops are also held in a healed cluster.
        for (var holds = _sim.Pick(0, 0, 3, 10); holds > 0; holds--)
            await _faults.HeldLoop.RunAsync();
        await ServeEverywhereAsync();
        await Bounds.RequireRestAsync(_cluster);
    }

    private async Task FoundAsync()
    {
        var (isFounding, layout) = (true, _cluster.Layout);
        if (layout.Voters > 1 && _sim.Chance(0.15))
            _faults.AtFlush(_sim.Dice.Next(1, 14 * layout.Groups * _cluster.Members.Count), host => Empty(_sim.Pick((Member)host, Any)));
        await ServeEverywhereAsync();
        isFounding = false;

        void Empty(Member member)
        {
            if (!isFounding)
                return;
            _sim.Note($"the disk is lost: {member}");
            _sim.Count("lost disks");
            member.Wipe();
            _sim.Spawn(member.StartAsync);
        }
    }

    private async Task DisturbAsync()
    {
        _sim.Scheduler.Lateness = _conditions.Lateness;
        _sim.Delays.Began += CallDuring;

        // Each series has its own mix. Without healing, a member misses all that happens in the series.
        if (_sim.Chance(0.6) && Quorums.Possible(_cluster.Groups[AnyGroup].Invariants) is [var members, ..])
            _faults.TakeOut(_cluster[_sim.Pick(members.Voters).Id]);
        Action[] mix =
        [
            .. Enumerable.Repeat<Action>(() => _faults.Inject(_sim.Pick(_cluster.LeaderOf(AnyGroup), null) ?? Any), _sim.Pick(0, 1, 1, 2)),
            .. Enumerable.Repeat<Action>(() => _faults.HealOne(Any), _sim.Pick(0, 1, 1)),
            _operator.Act,
        ];
        var pace = _sim.Pick(Ms(300), Seconds(2), Seconds(6)) + (4 * (_conditions.FlushTime + _conditions.RoundTrip));
        for (var events = _sim.Pick(3, 8, 20); events > 0; events--)
        {
            var pause = pace * _sim.Between(0.01, 2);
            for (var i = 0; i < _callsPerEvent; i++)
                _sim.Scheduler.After(pause * 1.2 * _sim.Dice.NextDouble(), _sim.Scheduler.Outside, () => Call(Any));
            await _sim.Delay(pause);
            _sim.Pick(mix)();
            _operator.CheckVersions();
        }

        _sim.Scheduler.Lateness = 0;
        _sim.Delays.Began -= CallDuring;
    }

    /// <summary>A late thread does harm only if another one acts meanwhile. So some calls go to its member.</summary>
    private void CallDuring(SimProcess process, TimeSpan delay)
    {
        var member = _cluster[process.Machine!.Id];
        if (_sim.Chance(0.3))
            _sim.Scheduler.After(delay * _sim.Dice.NextDouble(), _sim.Scheduler.Outside, () => Call(member));
    }

    /// <summary>Some callers write again as soon as they have their answer.</summary>
    private void WriteInRows(string group)
    {
        var member = Any;
        for (var callers = 0; callers < 4; callers++)
        {
            _sim.Spawn(async () =>
            {
                for (var left = 8; left > 0 && member.IsUp && await member.Client(group).WriteAsync(); left--)
                    await _sim.Delay(Ms(_sim.Between(0.01, 1)));
            });
        }
    }

    private void Call(Member member)
    {
        if (!member.IsUp)
            return;
        var client = member.Client(AnyGroup);
        var bytes = _sim.Chance(0.1) ? (int)_sim.Between(100, 20_000) : 0;
        if (_largeWrites > 0 && _sim.Chance(0.1))
        {
            (bytes, _largeWrites) = (_sim.Pick(MaxLargeBytes, (int)_sim.Between(100_000, MaxLargeBytes)), _largeWrites - 1);
            _sim.Note($"a write of {bytes} bytes through {member}");
            _sim.Spawn(() => client.WriteAsync(bytes));
            return;
        }

        var call = _sim.Pick<Func<Task>>(
            () => client.WriteAsync(bytes),
            () => client.WriteAsync(bytes),
            () => client.ReadAsync(_sim.Pick<TimeSpan?>(null, null, Ms(_sim.Between(1, 300)))),
            client.ReadByLeaseAsync);
        for (var calls = _sim.Chance(_burstChance) ? BurstCalls : 1; calls > 0; calls--)
            _sim.Spawn(call);
    }

    /// <summary>Heals as few members as possible. Heals more only if the members of the group change meanwhile.</summary>
    private async Task ServeWithMajorityAsync(string group)
    {
        await _sim.UntilAsync(Seconds(15), () => !_operator.IsBusy);
        var invariants = _cluster.Groups[group].Invariants;
        var order = DrawOrderOfHealing(invariants);
        List<Member> healed = [];
        for (var losesOthers = _sim.Chance(0.7); ; losesOthers = false)
        {
            while (!Quorums.MustServe(invariants, healed) && healed.Count < order.Length)
                healed.Add(order[healed.Count]);
            foreach (var other in losesOthers ? order[healed.Count..] : [])
                _faults.TakeOut(other);
            _faults.Heal(healed);
            var bound = _cluster.Bound();
            if (await _cluster.TryWriteAsync(healed, bound, ProbeBytes, group, IsEnough) is not null)
                return;
            if (IsEnough())
            {
                _cluster.FailProgress(healed, bound, group);
                return;
            }
        }

        bool IsEnough() => healed.Count == order.Length || Quorums.MustServe(invariants, healed);
    }

    /// <summary>A majority has the most to do if its logs are the shortest ones, and if it lacks the leader.</summary>
    private Member[] DrawOrderOfHealing(Invariants group)
    {
        var (order, leader) = (_cluster.Members.ToArray(), group.Leader);
        _sim.Dice.Shuffle(order);
        return _sim.Chance(0.3)
            ? order
            : [.. order.OrderBy(one => one.Machine == leader).ThenBy(one => group.Views.GetValueOrDefault(one.Machine)?.LastIndex)];
    }

    /// <summary>Heals all. Then each member of each group must write, and its watch must have the whole history.</summary>
    private async Task ServeEverywhereAsync()
    {
        _faults.Heal(_cluster.Members);
        if (!await _sim.UntilAsync(_cluster.Bound(), () => !_operator.IsBusy))
            _sim.Fail(Rules.Progress, "A command of the operator does not return.");
        _faults.Heal(_cluster.Members);
        foreach (var (name, (history, invariants)) in _cluster.Groups)
        {
            await _cluster.RequireWriteAsync(_cluster.Members, _cluster.Bound(), ProbeBytes, name);
            invariants.Look();
            var members = Quorums.Possible(invariants)[0].Members.Select(one => _cluster[one.Id]).ToList();
            await Task.WhenAll(members.Select(member => ServeAsync(member, name)));
            var last = history.Last;
            if (!await _sim.UntilAsync(_cluster.Bound(), () => members.TrueForAll(one => !IsMember(one, name) || one.Client(name).Watched >= last)))
                _sim.Fail(Rules.Watches, $"{name}: not every watch has received change {last}.");
        }

        _operator.CheckVersions();
    }

    private async Task ServeAsync(Member member, string group)
    {
        var bound = _cluster.Bound();
        if (await _cluster.TryWriteAsync([member], bound, 0, group, () => IsMember(member, group)) is null && IsMember(member, group))
            _cluster.FailProgress([member], bound, group);
    }

    /// <summary>A change that was pending may still remove a member.</summary>
    private bool IsMember(Member member, string group) =>
        Quorums.Possible(_cluster.Groups[group].Invariants)[0].Find(member.Id) is not null;
}
