namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// An orchestrator replaces silos and their disks by a random plan, and waits only for readiness. A stop comes beside a ready
/// spare, and a kill only while the other running voters are a majority. Then the last silos must serve all acknowledged writes.
/// That also holds if silos are silent for some seconds during a handover. An outage or a long stall breaks these rules. It may halt
/// the cluster, but its disks return.
/// </summary>
internal sealed class OrchestratorWorld(Fleet fleet, OrchestratorWorld.Disks disks)
{
    /// <summary>For an election between running voters, with the time to connect again.</summary>
    private static readonly TimeSpan ElectionLimit = Seconds(15);

    private readonly List<Task> _stops = [];

    /// <summary>The silos that were asked to stop, or are about to be.</summary>
    private readonly HashSet<Pod> _leaving = [];

    /// <summary>Which silos have <c>DisposableDataDirectory</c>. The orchestrator discards the disks of the others too.</summary>
    internal enum Disks
    {
        NoneDisposable,
        AllDisposable,
        LaterOnesDisposable,
        Mixed,
    }

    private Simulation Sim => fleet.Sim;

    private List<Pod> Serving => [.. fleet.Pods.Where(pod => pod.Node.IsServing && !_leaving.Contains(pod))];

    [World("orchestrator", share: 1)]
    public static async Task RunAsync(Simulation sim)
    {
        var voters = sim.Pick(3, 3, 3, 5);
        var disks = sim.Pick(Enum.GetValues<Disks>());
        var grace = Seconds(sim.Pick(8, 20));
        var settings = Settings.Default(sim) with { HasZones = sim.Chance(0.4) };
        sim.Network.RoundTrip = Ms(sim.Pick(0.3, 4, 20));
        sim.Network.FailsFast = sim.Chance(0.5);
        sim.Description = $"{voters} voters{(settings.HasZones ? " in zones" : "")}, {disks}, grace {grace.TotalSeconds} s";
        var first = new PodTemplate { IsDisposable = disks == Disks.AllDisposable };
        var fleet = await Fleet.StartAsync(sim, first, voters, settings, options => options.DeadVoterGracePeriod = grace);
        await new OrchestratorWorld(fleet, disks).RunAsync();
    }

    private async Task RunAsync()
    {
        for (var left = Sim.Dice.Next(2, 5); left > 0 && Sim.Violation is null; left--)
        {
            var act = Sim.Pick([.. Acts().SelectMany(act => Enumerable.Repeat(act, act.Weight))]);
            Sim.Note($"ACT: {act.Name}");
            Sim.Count($"acts ({act.Name})");
            await act.RunAsync();
        }

        await Task.WhenAll(_stops);
        await fleet.RequireReadyAsync(fleet.Pods);
        await fleet.RequireDataAsync();
        if (!await Sim.UntilAsync(Seconds(60), () => Fleet.Groups.All(HasNoSurplusVoter)))
            Sim.Fail(Rules.Progress, "An even number of voters remains above the setting.");
    }

    private bool HasNoSurplusVoter(string group) =>
        fleet.MembersOf(group).Count(member => member.Role == RaftMemberRole.Voter) is var count and > 0
        && (count <= fleet.Voters || count % 2 == 1);

    private Act[] Acts() =>
    [
        new("surge", 5, () => ReplaceAsync(Sim.Dice.Next(1, fleet.Voters + 1), kills: false)),
        new("surge with a kill", 3, () => ReplaceAsync(Sim.Dice.Next(1, 4), kills: true)),
        new("surge with a stall", 4, ReplaceWithStallAsync),
        new("stop with a long stall", 3, StopWithLongStallAsync),
        new("scale out and in", 2, ScaleAsync),
        new("a build that never gets ready", 2, FailAsync),
        new("restart in place", 1, RestartAsync),
        new("outage", 2, OutageAsync),
    ];

    private PodTemplate DrawTemplate() =>
        new() { IsDisposable = disks == Disks.Mixed ? Sim.Chance(0.5) : disks != Disks.NoneDisposable };

    /// <summary>Starts new silos, and then ends as many old ones. With an overlap, the next act begins while they stop.</summary>
    private async Task ReplaceAsync(int count, bool kills)
    {
        var old = Serving.Take(count).ToList();
        await SurgeAsync(count);
        await EndAsync(old, kills);
    }

    /// <summary>The stall leaves the old silos half of their <c>PeerShutdownTimeout</c>.</summary>
    private async Task ReplaceWithStallAsync()
    {
        var old = await PrepareHandoverAsync();
        await Task.WhenAll(StallAsync(old, Seconds(Sim.Between(1.5, 8))), EndAsync(old, kills: false));
        await Task.WhenAll(_stops);
        await fleet.RequireReadyAsync(fleet.Pods);
    }

    private async Task StopWithLongStallAsync()
    {
        var old = await PrepareHandoverAsync();
        await Task.WhenAll([StallAsync(old, Seconds(Sim.Between(8, 25))), .. old.Select(pod => pod.StopAsync())]);
        await ReturnAsync(old);

        // Without this, the running silos of a few acts would exceed MaxMembers.
        await EndAsync([.. Serving.Take(old.Count)], kills: false);
    }

    /// <summary>Starts spares.</summary>
    /// <returns>The silos to stop. Without disposable ones, they are enough to put the majority at stake.</returns>
    private async Task<List<Pod>> PrepareHandoverAsync()
    {
        await Task.WhenAll(_stops);
        var least = disks == Disks.AllDisposable ? 1 : (fleet.Voters / 2) + 1;
        var old = Serving.Take(Sim.Dice.Next(least, fleet.Voters + 1)).ToList();
        await SurgeAsync(old.Count);
        return old;
    }

    /// <summary>Pauses or cuts off silos: at once, or just after a vote has moved. Then the running voters must elect a leader.</summary>
    private async Task StallAsync(List<Pod> old, TimeSpan time)
    {
        var all = fleet.Pods.ToList();
        List<Pod> moved = [Sim.Pick(all)];
        List<Pod> leader = [fleet.FindLeader(ReplicationGroups.Default) ?? all[0]];
        if (Sim.Chance(0.8))
        {
            var move = fleet.Moves.NextAsync(isPromotion: Sim.Chance(0.7));
            if (await Task.WhenAny(move, Sim.Delay(Seconds(4))) == move)
                moved = [await move];
            await Sim.Delay(Ms(Sim.Pick(0, 1, 3, 30, 300) * Sim.Dice.NextDouble()));
        }

        List<Pod>[] choices = [moved, moved, leader, old, [.. all.Except(old)], [.. all.Where(_ => Sim.Chance(0.4))]];
        await fleet.StallAsync(Sim.Pick(StallKind.Pause, StallKind.Pause, StallKind.Cut, StallKind.OneWayCut), Sim.Pick(choices), time);
        foreach (var group in Fleet.Groups)
        {
            if (!await Sim.UntilAsync(ElectionLimit, () => fleet.FindLeader(group) is not null || !HasRunningMajority(group)))
                Sim.Fail(Rules.Progress, $"A majority of {group} runs, but has elected nobody for {ElectionLimit}.");
        }
    }

    /// <summary>True if the running voters are a majority in the log of each of them.</summary>
    private bool HasRunningMajority(string group)
    {
        var running = fleet.Pods.Select(pod => pod.Replica(group)).OfType<RaftGroup>().Where(replica => replica.HasVote).ToList();
        return running.Count > 0 && running.TrueForAll(replica =>
            replica.KnownVoters.Count(voter => running.Exists(other => other.LocalId == voter.Id)) > replica.KnownVoters.Count / 2);
    }

    /// <summary>The orchestrator does not know who votes. So it may stop voters and spares together.</summary>
    private async Task ScaleAsync()
    {
        var count = Sim.Dice.Next(2, 4);
        await SurgeAsync(count);
        var all = Serving.ToArray();
        Sim.Dice.Shuffle(all);
        await EndAsync([.. all.Take(count)], kills: false);
    }

    private Task SurgeAsync(int count) =>
        fleet.RequireReadyAsync([.. Enumerable.Range(0, count).Select(_ => fleet.Add(DrawTemplate()))]);

    private async Task EndAsync(List<Pod> old, bool kills)
    {
        _leaving.UnionWith(old);
        var victim = kills ? Sim.Pick(old) : null;
        var pause = Ms(Sim.Pick(0, 0, 100, 1000, 4000));
        foreach (var pod in old)
        {
            if (pod == victim && MayKill(pod))
            {
                Sim.Count("kills");
                pod.Kill();
            }

            _stops.Add(fleet.DeleteAsync(pod));
            if (pause > TimeSpan.Zero)
                await Sim.Delay(pause);
        }

        if (Sim.Chance(0.5))
            await Task.WhenAll(_stops);
    }

    /// <summary>
    /// A vote may be free for the new build, because an old silo was replaced just before. Then the rollout is undone.
    /// </summary>
    private async Task FailAsync()
    {
        var failing = fleet.Add(DrawTemplate() with { Startup = Sim.Pick(Startup.Throws, Startup.Hangs) });
        var trial = Sim.Delay(Seconds(Sim.Between(5, 50)));
        if (Sim.Chance(0.7))
            await ReplaceAsync(Sim.Dice.Next(1, 3), kills: false);
        await trial;

        // A process that has not started ends without a notice.
        if (!await Sim.UntilAsync(Patience.Limit, () => MayKill(failing)))
            Sim.Fail(Rules.Progress, $"The majority depends on {failing}, which never gets ready.");
        failing.Kill();
        await fleet.DeleteAsync(failing);
    }

    private async Task RestartAsync()
    {
        await SurgeAsync(1);
        var pod = Sim.Pick(Serving);
        await pod.StopAsync();
        pod.Start();
        await fleet.RequireReadyAsync(pod);
    }

    /// <summary>Stops and kills most or all silos without a spare, and starts them again on their disks.</summary>
    private async Task OutageAsync()
    {
        await Task.WhenAll(_stops);
        await SurgeAsync(Sim.Dice.Next(3));
        var all = Serving.ToArray();
        Sim.Dice.Shuffle(all);
        var down = all.Take(all.Length - Sim.Dice.Next(2)).ToList();
        var spread = Sim.Pick(100, 2000, 10_000);
        await Task.WhenAll(down.Select(async pod =>
        {
            await Sim.Delay(Ms(Sim.Dice.Next(spread)));
            var stop = Sim.Chance(0.8) ? pod.StopAsync() : Task.CompletedTask;
            await Task.WhenAny(stop, Sim.Delay(Sim.Chance(0.3) ? Ms(Sim.Between(100, 3000)) : Patience.Limit));
            pod.Kill();
        }));
        await ReturnAsync(down);
    }

    /// <summary>Starts silos again on their disks.</summary>
    private async Task ReturnAsync(List<Pod> down)
    {
        down.ForEach(pod => pod.Start());
        if (!await Sim.UntilAsync(Patience.Limit, () => Fleet.Groups.All(group => fleet.FindLeader(group) is not null)))
            Sim.Fail(Rules.Progress, "All disks have returned, but a group has no leader.");
        await ReplaceRemovedAsync(down);
        await fleet.RequireDataAsync();
    }

    /// <summary>
    /// A silo that was killed between its removal and the mark in its folder fails its next start. A real host then writes
    /// the mark, but a simulated one does not stop after a failed start.
    /// </summary>
    private async Task ReplaceRemovedAsync(List<Pod> started)
    {
        await Sim.Delay(Seconds(5));
        var removed = started.FindAll(pod => Fleet.Groups.Any(group => IsRemoved(pod, group)));
        removed.ForEach(pod => pod.Kill());
        await fleet.DeleteAsync(removed);
        await SurgeAsync(removed.Count);
        await fleet.RequireReadyAsync(fleet.Pods);
    }

    private bool IsRemoved(Pod pod, string group) => pod.Replica(group) is { Role: RaftRole.Removed, HasLeft: true }
        || (Raft.Storage.GroupFolder.HasData(pod.Folder, group) && fleet.MembersOf(group) is [_, ..] members
            && members.All(member => member.Id != pod.Id));

    /// <summary>A learner counts as a voter here, because the leader may be about to promote it.</summary>
    private bool MayKill(Pod victim) => Fleet.Groups.All(group =>
    {
        var voters = fleet.MembersOf(group).Where(member => member.Role == RaftMemberRole.Voter).Select(member => member.Id)
            .ToList();
        var staying = voters.Count(voter => fleet.Find(voter) is { Stays: true } pod && pod != victim);
        return staying > voters.Union([victim.Id]).Count() / 2;
    });
}
