using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Cluster.Moves;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>
/// Moves the data of a provider between the group <c>default</c> and shard sets, while it is used. Faults and cancellations
/// follow the changes of the phase closely, so that they hit each step. So do backups, which new silos then restore.
/// </summary>
internal sealed class MovesWorld
{
    private const string Name = "storage/" + SimulatedClaims.Provider;

    private readonly Simulation _sim;
    private readonly SiloCluster _cluster;
    private readonly StoredStates _states;
    private readonly Faults _faults;
    private readonly Conditions _conditions;
    private DataMove _move = new();
    private Action _onStep = () => { };
    private bool _isUsed;
    private bool _takesBackups;
    private Task<(ClusterBackupInfo Info, string Path)?>? _backup;

    private MovesWorld(Simulation sim, int silos, Conditions conditions)
    {
        (_sim, _conditions) = (sim, conditions);
        _cluster = new(sim, new() { Silos = silos, GracePeriod = Seconds(3600) }) { Starting = Follow };
        (_states, _faults) = (new(sim, _cluster.Silos), new(sim, _cluster.Silos));
        sim.Reporters.Add(() => [$"the move: {_move}"]);
    }

    private TimeSpan Step => _conditions.FlushTime + _conditions.RoundTrip;

    private TimeSpan Bound => 8 * (_cluster.Bound - (2 * _cluster.Layout.GracePeriod));

    /// <summary>Has no seeds of its own: the world of silos gives it some.</summary>
    [World("moves", share: 1)]
    public static async Task RunAsync(Simulation sim)
    {
        var world = new MovesWorld(sim, sim.Pick(3, 4), Conditions.Draw(sim));
        sim.Description = $"{world._cluster.Silos.Count} silos, {world._conditions}";
        await world.StartAsync();
        world._takesBackups = sim.Chance(0.5);
        for (var moves = sim.Pick(1, 2, 3); moves > 0; moves--)
        {
            var request = world._move.Phase == MovePhase.Done && sim.Chance(0.5)
                ? new MoveRequest { To = world._move.From }
                : new MoveRequest { Shards = sim.Pick(1, 2, 3), Replicas = sim.Pick(0, 0, 1) };
            await world.MoveAsync(request, faults: sim.Pick(1, 3, 6));
            if (world._backup is { } taken && await taken is var (info, path))
                await world.RestoreAsync(info, path);
            world._backup = null;
        }
    }

    [Scenario]
    public static async Task Callers_only_wait_a_moment_while_their_data_moves_to_shards_and_back(Simulation sim)
    {
        var world = new MovesWorld(sim, silos: 4, new(Ms(1), Ms(1), Megabits: 1000, Lateness: 0));
        await world.StartAsync();
        foreach (var request in (MoveRequest[])[new() { Shards = 2 }, new() { Shards = 3 }, new() { To = ReplicationGroups.Default }])
        {
            await world.MoveAsync(request, faults: 0);
            sim.Require(world._move.Phase == MovePhase.Done, $"The move has ended as {world._move}.");
        }

        sim.Require(world._states.Failures == 0, $"{world._states.Failures} calls have failed.");
        sim.Require(world._states.LongestCall < Ms(500), $"A call has waited {world._states.LongestCall}.");
    }

    /// <summary>
    /// Without its fence, a group would take the writes of a silo that does not know of the move yet (SAFETY 27).
    /// </summary>
    [Scenario]
    public static async Task A_late_job_of_a_former_leader_removes_no_fence(Simulation sim)
    {
        var world = new MovesWorld(sim, silos: 3, new(Ms(1), Ms(1), Megabits: 1000, Lateness: 0));
        await world.StartAsync();
        await world.MoveAsync(new() { Shards = 1 }, faults: 0);
        var former = world._cluster.LeaderOf(ReplicationGroups.Default)!;
        using (var hold = sim.Delays.HoldAt(former.Machine.Process!, (at, _) => at.Method == "CatalogWatch.WriteFencesAsync"))
        {
            var back = world.MoveAsync(new() { To = ReplicationGroups.Default }, faults: 0);
            sim.Require(await sim.UntilAsync(Seconds(30), () => hold.IsHolding), "The leader writes no fences.");
            _ = former.Read(ReplicationGroups.Default, group => group.TransferLeadershipAsync());
            await back;
            await world.MoveAsync(new() { To = world._move.From }, faults: 0);
            sim.Require(world._move.Phase == MovePhase.Done && IsFenced(), $"The last move has ended as {world._move}.");
        }

        sim.Require(!await sim.UntilAsync(Seconds(3), () => !IsFenced(), Ms(0.2)), "The fence was removed.");

        bool IsFenced() =>
            former.Read(ReplicationGroups.Default, group => FenceTable.Of(group)!.Current.Any(one => one.Provider == Name));
    }

    /// <summary>The former place refuses the call. A reading of the catalog from before the switch cannot help it.</summary>
    [Scenario]
    public static Task A_call_follows_a_move_although_its_silo_is_late_with_the_catalog(Simulation sim) =>
        CallLateSiloAsync(sim, outage: null);

    /// <summary>The refusal of the former place would tell a right program to change its settings.</summary>
    [Scenario]
    public static Task A_call_after_a_move_is_only_unavailable_while_the_catalog_cannot_be_read(Simulation sim) =>
        CallLateSiloAsync(sim, outage: Seconds(sim.Pick(8, 40)));

    /// <param name="outage">How long the silo is cut off, after the former place has refused its calls.</param>
    private static async Task CallLateSiloAsync(Simulation sim, TimeSpan? outage)
    {
        var world = new MovesWorld(sim, silos: 3, new(Ms(1), Ms(1), Megabits: 1000, Lateness: 0));
        await world.StartAsync();
        await world.MoveAsync(new() { Shards = 1 }, faults: 0);

        // A move waits for the leaders of its groups, so the late silo leads none.
        string[] groups = [ReplicationGroups.Default, $"{world._move.To}.0"];
        var late = world._cluster.Silos.First(silo => groups.All(group => silo != world._cluster.LeaderOf(group)));
        var before = world._move;
        using var hold = sim.Delays.HoldAt(late.Machine.Process!, (at, _) => at.Method == "CatalogCheck.CheckAsync");
        var move = world.AskAsync(new() { Name = Name, Action = MoveAction.Start, To = before.From });
        await sim.UntilAsync(Seconds(60), () => world._move.Id > before.Id && !world._move.IsActive);
        sim.Require(world._move.Id > before.Id && world._move.Phase == MovePhase.Done, $"The move is {world._move}.");
        await move;
        await sim.Delay(Seconds(2));
        sim.Require(hold.IsHolding, "The silo has not read the catalog.");

        var reads = world._states.RequireAllAsync();
        await sim.Delay(Ms(100));
        hold.Dispose();
        if (outage is { } length)
        {
            var links = sim.Network.LinksOf(late.Machine).ToList();
            links.ForEach(link => link.Fault = LinkFault.Cut);
            await sim.Delay(length);
            links.ForEach(link => link.Fault = LinkFault.None);
        }

        await reads;
    }

    private async Task StartAsync()
    {
        _conditions.Apply(_sim);
        _cluster.Start(_cluster.Silos);
        await _cluster.RequireSettledAsync(_cluster.Silos);
        await _states.FillAsync();
    }

    private void Follow(IServiceProvider services)
    {
        var routes = services.GetRequiredService<DataRoutes>();
        routes.Changed.Add(() =>
        {
            if (routes.View.Catalog.Find(Name)?.Move is not { } move || move.Step <= _move.Step)
                return;
            _move = move;
            _sim.Note($"the move to {move.To}: {move.Phase}");
            _sim.Count($"moves: {move.Phase}");
            _sim.Scheduler.After(Step * _sim.Between(0.1, 20), _sim.Scheduler.Outside, () => _onStep());
        });
    }

    private async Task MoveAsync(MoveRequest request, int faults)
    {
        var before = _move.Id;
        _onStep = () =>
        {
            if (_takesBackups && _isUsed && _backup is null && _move.Phase != MovePhase.Preparing && _sim.Chance(0.5))
                _backup = TryBackUpAsync();
            else if (faults > 0 && _sim.Chance(0.6) && faults-- > 0)
                Disturb();
        };
        _isUsed = true;
        var calls = UseAsync();
        MoveReply? reply;
        while ((reply = await AskAsync(new(request) { Name = Name, Action = MoveAction.Start })) is null)
            await _sim.Delay(Seconds(1));
        if (reply.Plan is not null || reply.Moves is [{ Move.IsActive: true }])
        {
            if (!await _sim.UntilAsync(Bound, () => _move.Id > before && !_move.IsActive))
                _sim.Fail(Rules.Progress, $"The move has not ended: {(await AskAsync(new() { Name = Name }))?.Moves}");
        }

        (faults, _isUsed) = (0, false);
        await calls;
        _onStep = () => { };
        HealAll();
        await _cluster.RequireSettledAsync(_cluster.Silos);
        await _states.RequireAllAsync();
        if (_move.Id > before)
            await RequireCleanAsync();
    }

    private async Task<(ClusterBackupInfo Info, string Path)?> TryBackUpAsync()
    {
        _states.BeginBackup();
        using var content = new MemoryStream();
        if (await _sim.Pick(_cluster.Silos).TryBackUpAsync(content, CancellationToken.None) is not { } info)
            return null;
        using var file = File.Create(_sim.PathOf($"backup-{_move.Id}"));
        content.WriteTo(file);
        return (info, file.Name);
    }

    /// <summary>Replaces all silos by new ones with a backup. They must have every state at once, and must end the move.</summary>
    private async Task RestoreAsync(ClusterBackupInfo backup, string path)
    {
        foreach (var silo in _cluster.Silos)
            silo.Machine.Kill();
        _cluster.GoBack(ReplicationGroups.Default, backup.Groups[0].Commands);
        _states.GoBack();
        foreach (var silo in _cluster.Silos)
        {
            silo.Wipe();
            silo.RestoreFrom = path;
        }

        _move = new();
        _cluster.Start(_cluster.Silos);
        _sim.Require(await _sim.UntilAsync(Bound, () => _move.Id > 0), "The silos have not restored the move.");
        _sim.Count($"restores: {_move.Phase}");
        await _states.RequireAllAsync();
        _isUsed = true;
        var calls = UseAsync();
        await _cluster.RequireSettledAsync(_cluster.Silos);
        _sim.Require(await _sim.UntilAsync(Bound, () => !_move.IsActive), "The restored move has not ended.");
        _isUsed = false;
        await calls;
        await _states.RequireAllAsync();
        await RequireCleanAsync();
    }

    private void Disturb()
    {
        if (_sim.Chance(0.15))
        {
            _sim.Spawn(() => AskAsync(new() { Name = Name, Action = MoveAction.Cancel }));
            return;
        }

        var layout = new MoveLayout(Name, _move);
        var group = _sim.Pick(ReplicationGroups.Default, _sim.Pick(layout.Sources), _sim.Pick(layout.Targets));
        var silo = _cluster.LeaderOf(group) ?? _sim.Pick(_cluster.Silos);
        _sim.Pick<Action<IHost>>(_faults.Inject, _faults.TakeOut)(silo);
        _sim.Scheduler.After(Seconds(_sim.Between(0.5, 20)), _sim.Scheduler.Outside, HealAll);
    }

    private void HealAll()
    {
        foreach (var silo in _cluster.Silos)
            _faults.HealOne(silo);
    }

    /// <summary>Calls are more frequent around the switch, which takes only a few steps.</summary>
    private async Task UseAsync()
    {
        while (_isUsed)
        {
            _sim.Spawn(_states.CallAsync);
            await _sim.Delay(_move.IsCopying && _move.FailedHolds == 0 && _states.Failures == 0 ? Step + Ms(2) : (2 * Step) + Ms(100));
        }
    }

    /// <returns>Null if the silo has not answered.</returns>
    private async Task<MoveReply?> AskAsync(MoveRequest request)
    {
        try
        {
            return await _sim.Pick(_cluster.Silos)
                .CallAsync(services => services.GetRequiredService<MoveCommands>().AnswerAsync(request, CancellationToken.None));
        }
        catch (Exception error) when (error is ReplicationException or RaftException or ProcessKilledException)
        {
            return null;
        }
        catch (ArgumentException error)
        {
            _sim.Note(error.Message);
            return new();
        }
    }

    /// <summary>Requires that only one place has the data, and that no gate stays closed.</summary>
    private async Task RequireCleanAsync()
    {
        var layout = new MoveLayout(Name, _move);
        var left = _move.Phase == MovePhase.Done ? layout.Sources : layout.Targets;
        var groups = layout.Sources.Concat(layout.Targets).ToList();
        if (!await _sim.UntilAsync(Bound, () => !_cluster.Silos.Any(silo => groups.Exists(group => silo.Read(group, IsDirty)))))
            _sim.Fail(StoredStates.Moved, "A gate stays closed, or the former place still has records.");

        bool IsDirty(RaftGroup replica) => !FenceTable.Of(replica)!.Gates.AreOpen
            || (left.Contains(replica.Name) && DataRange.Of(Name)!.HasRecords(replica.GetReader(layout.Tables[0].Name)) == true);
    }
}
