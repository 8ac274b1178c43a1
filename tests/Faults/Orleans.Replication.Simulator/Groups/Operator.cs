namespace Orleans.Replication.Simulator;

/// <summary>Does at random what operators do to a cluster, without waiting for a good moment.</summary>
internal sealed class Operator
{
    private const int MinVoters = 3;

    private readonly Cluster _cluster;
    private readonly Simulation _sim;
    private readonly List<(string Name, Func<Member, string, Task> Act)> _kinds;
    private RaftBackupInfo? _backup;
    private string _backupPath = string.Empty;
    private bool _isChangingMembers;
    private bool _hasTriedToRaise;
    private int _running;

    /// <param name="upgrades">True if founders start with the software of the last release.</param>
    public Operator(Cluster cluster, bool upgrades)
    {
        (_cluster, _sim) = (cluster, cluster.Sim);
        _kinds =
        [
            ("transfer", (member, group) => member.CallAsync(g => g.TransferLeadershipAsync(_sim.Pick(Any.Id, null)), group)),
            ("snapshot", (member, group) => member.CallAsync(g => g.TakeSnapshotAsync(), group)),
            ("settings", ChangeSettingsAsync),
            ("new disk", (_, _) => ReplaceDiskAsync()),
        ];
        if (cluster.Layout.Groups == 1 && !upgrades)
            _kinds.Add(("backup or restore", BackUpOrRestoreAsync));
        _kinds.RemoveAll(kind => kind.Name != "transfer" && _sim.Chance(0.5));
        if (cluster.Layout.Voters + cluster.Layout.Spares > MinVoters)
            Add("members", ChangeMembersAsync, weight: _sim.Pick(1, 4));
        if (cluster.Layout is { Voters: >= MinVoters, Spares: > 0 })
            Add("replace", ReplaceMemberAsync, weight: _sim.Pick(1, 4, 12));
        if (upgrades)
            Add("upgrade", UpgradeAsync, weight: 4);

        void Add(string name, Func<Member, string, Task> act, int weight) => _kinds.AddRange(Enumerable.Repeat((name, act), weight));
    }

    /// <summary>True while a command has not returned.</summary>
    public bool IsBusy => _running > 0;

    private Member Any => _sim.Pick(_cluster.Members);

    /// <summary>Starts a command, and does not wait for it.</summary>
    public void Act() => _sim.Spawn(async () =>
    {
        var group = _sim.Pick([.. _cluster.Groups.Keys]);
        var member = _sim.Pick(_cluster.LeaderOf(group), null) ?? Any;
        var (name, act) = _sim.Pick(_kinds);
        if (!member.IsUp)
            return;
        _running++;
        try
        {
            _sim.Note($"operator: {name} of {group} through {member}");
            await act(member, group);
            _sim.Count("commands of operators");
        }
        catch (Exception e) when (e is RaftException or ArgumentException or OperationCanceledException or ProcessKilledException
            || (e is IOException && member.Machine.Disk.HasEverFailed))
        {
            _sim.Note($"operator: {name} failed: {e.Message}");
        }
        finally
        {
            _running--;
        }
    });

    /// <summary>Checks that no group has a version that one of its members does not speak.</summary>
    public void CheckVersions()
    {
        foreach (var view in _cluster.Groups.Values.SelectMany(group => group.Invariants.Views.Values).Where(view => view.IsAdmitted))
        {
            // A replica that is behind may still list a member that was removed before the rise.
            var older = view.Committed.Configuration.Members.FirstOrDefault(one => _cluster[one.Id].Speaks < view.Status.ClusterVersion);
            if (older is not null && view.Status.Role == RaftRole.Leader)
                _sim.Fail(Rules.Version, $"{view.Status.Name} has version {view.Status.ClusterVersion}, but {older} is older.");
        }
    }

    private Task ChangeSettingsAsync(Member member, string group)
    {
        var min = Ms(_sim.Between(100, 3000));
        var max = min * _sim.Pick(2, 3);
        return member.CallAsync(g => g.ChangeSettingsAsync(now => now with { MinElectionTimeout = min, MaxElectionTimeout = max }), group);
    }

    /// <summary>Replaces a member, or makes one step toward that. The group keeps at least three voters.</summary>
    private Task ChangeMembersAsync(Member member, string group) => AloneAsync(async () =>
    {
        for (var steps = _sim.Pick(1, 1, 3); steps > 0; steps--)
            await ChangeOneMemberAsync(member, group);
    });

    /// <summary>Adds a voter, and then removes another one.</summary>
    private Task ReplaceMemberAsync(Member member, string group) => AloneAsync(async () =>
    {
        var outside = _cluster.Members.Where(one => one.Speaks == ClusterVersions.Newest && Possible(group) is [.., var newest]
            && !newest.IsVoter(one.Id)).ToList();
        if (outside.Count == 0)
            return;
        var next = _sim.Pick(outside);
        _sim.Note($"operator: adds the voter {next}");
        await member.CallAsync(AddAsync, group);
        if (Possible(group) is not [.., var members] possible || possible.Exists(one => one.Voters.Count <= MinVoters))
            return;
        var old = _sim.Pick([.. members.Voters.Select(voter => voter.Id).Where(id => id != next.Id)]);
        _sim.Note($"operator: remove {old}");
        await member.CallAsync(g => g.RemoveAsync(old), group);
        _sim.Count("replaced members");

        async Task AddAsync(RaftGroup g)
        {
            using var patience = new CancellationTokenSource(Seconds(15));
            await g.AddVoterAsync(next.Peer, patience.Token);
        }
    });

    /// <summary>Operators make one change of the members at a time.</summary>
    private async Task AloneAsync(Func<Task> change)
    {
        if (_isChangingMembers)
            return;
        _isChangingMembers = true;
        try
        {
            await change();
        }
        finally
        {
            _isChangingMembers = false;
        }
    }

    private List<GroupConfiguration> Possible(string group)
    {
        _cluster.Groups[group].Invariants.Look();
        return Quorums.Possible(_cluster.Groups[group].Invariants);
    }

    private Task ChangeOneMemberAsync(Member member, string group)
    {
        var possible = Possible(group);
        if (possible.Count == 0)
            return Task.CompletedTask;
        var newest = possible[^1];
        var mayShrink = possible.TrueForAll(members => members.Voters.Count > MinVoters);
        var changes = new List<(string Text, Func<RaftGroup, Task> Call)>();
        foreach (var one in _cluster.Members)
        {
            if (newest.Find(one.Id) is null && one.Speaks == ClusterVersions.Newest)
                changes.Add(($"add {one}", g => g.AddLearnerAsync(one.Peer)));
            else if (newest.Find(one.Id) is { Role: RaftMemberRole.Learner })
                changes.AddRange(Enumerable.Repeat(($"promote {one}", (Func<RaftGroup, Task>)(g => g.PromoteAsync(one.Id))), 3));
            else if (mayShrink && newest.IsVoter(one.Id))
                changes.Add(_sim.Chance(0.5) ? ($"remove {one}", g => g.RemoveAsync(one.Id)) : ($"demote {one}", g => g.DemoteAsync(one.Id)));
        }

        if (changes.Count == 0)
            return Task.CompletedTask;
        var (text, call) = _sim.Pick(changes);
        _sim.Note($"operator: {text}");
        return member.CallAsync(call, group);
    }

    /// <summary>Empties one disk, but only while all other voters have their data. The group survives no more than that.</summary>
    private Task ReplaceDiskAsync()
    {
        var victim = Any;
        foreach (var invariants in _cluster.Groups.Values.Select(group => group.Invariants))
        {
            var possible = Quorums.Possible(invariants);
            var others = possible.SelectMany(members => members.Voters).Where(voter => voter.Id != victim.Id);
            if (_isChangingMembers || possible.Count == 0 || possible.Exists(members => members.Voters.Count < MinVoters)
                || others.Any(voter => invariants.Views.GetValueOrDefault(_cluster[voter.Id].Machine) is not { IsAdmitted: true }))
            {
                return Task.CompletedTask;
            }
        }

        _sim.Note($"operator: {victim} gets an empty disk");
        _sim.Count("emptied disks");

        // The founders may have left. So the member asks all machines for the group.
        if (_cluster.Members.Count > MinVoters)
            victim.Voters = [.. _cluster.Members.Where(other => other != victim).Select(other => other.Peer)];
        victim.Wipe();
        _sim.Spawn(victim.StartAsync);
        return Task.CompletedTask;
    }

    private async Task BackUpOrRestoreAsync(Member member, string group)
    {
        if (_backup is not { Index: > 0 } backup || _running > 1)
        {
            var (path, info) = (_sim.PathOf($"backup-{_sim.Scheduler.Steps}"), (RaftBackupInfo?)null);
            await member.CallAsync(async g => info = await g.BackupAsync(path), group);
            (_backup, _backupPath) = (info, path);
            return;
        }

        _sim.Note($"operator: restores the backup of entry {backup.Index}");
        _sim.Count("restores");
        var (founders, incarnation, from) = (_cluster.Founders, $"restore-{_sim.Scheduler.Steps}", _backupPath);
        _backup = null;
        foreach (var one in founders)
        {
            var options = new RaftRestoreOptions
            {
                DataDirectory = _sim.PathOf($"{incarnation}-{one}"),
                Member = one.Id,
                Voters = [.. founders.Select(peer => peer.Id)],
                Incarnation = incarnation,
            };
            await RaftBackup.RestoreAsync(from, options);
        }

        // The machines get their new folders in one step, so that no fault starts one of them in between.
        foreach (var one in _cluster.Members)
        {
            one.Wipe();
            one.Voters = founders;
            if (founders.Contains(one.Peer))
                Directory.Move(_sim.PathOf($"{incarnation}-{one}"), one.Machine.Folder);
        }

        _backup = null;
        _cluster.Groups[group].History.Restore(backup.Commands);
        _cluster.Groups[group].Invariants.Reset();
        foreach (var one in _cluster.Members)
            _sim.Spawn(one.StartAsync);
    }

    /// <summary>Upgrades a member, goes back with one, or tries to raise the cluster version.</summary>
    private async Task UpgradeAsync(Member member, string group)
    {
        var older = _cluster.Members.Where(one => one.Speaks < ClusterVersions.Newest).ToList();
        if (older.Count == 0 || _sim.Chance(0.25))
        {
            _hasTriedToRaise = true;
            await member.CallAsync(g => g.RaiseClusterVersionAsync(), group);
            _sim.Count("raised versions");
            return;
        }

        var goesBack = !_hasTriedToRaise && _sim.Chance(0.1);
        var next = goesBack ? Any : _sim.Pick(older);
        next.Speaks = goesBack ? ClusterVersions.Oldest : ClusterVersions.Newest;
        _sim.Note($"operator: {next} restarts with version {next.Speaks}");
        _sim.Spawn(next.StartAsync);
    }
}
