using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>
/// Backups of the whole cluster under writes, with a fault at any step. Each backup fails, or is a consistent cut. None
/// leaves a hold or a pinned state behind.
/// </summary>
internal sealed class BackupsWorld(SiloCluster cluster)
{
    private readonly Simulation _sim = cluster.Sim;
    private readonly CutCheck _check = new(cluster);

    [World("backups", share: 1)]
    public static async Task RunAsync(Simulation sim)
    {
        var layout = new SiloLayout
        {
            Silos = sim.Pick(3, 4),
            Shards = sim.Pick(1, 2, 3),
            Replicas = sim.Pick(3, 1),
            HasFurtherGroup = sim.Chance(0.5),
        };
        var (world, conditions) = (new BackupsWorld(new(sim, layout with { GracePeriod = Seconds(600) })), Conditions.Draw(sim));
        sim.Description = $"backups, {layout.Silos} silos, {layout.Shards} shards with {layout.Replicas} replicas, {conditions}";
        conditions.Apply(sim);
        await world.DisturbAsync(step: Ms(1) + conditions.FlushTime + conditions.RoundTrip);
    }

    [Scenario]
    public static async Task A_backup_delays_writes_by_less_than_a_second_and_a_lost_one_stops_no_group(Simulation sim)
    {
        var cluster = new SiloCluster(sim, new() { Shards = 3, Replicas = 1 });
        var world = new BackupsWorld(cluster);
        cluster.Start(cluster.Silos);
        await world.SettleAsync();

        var healthy = world.BackUpAsync(cluster.Silos[0]);
        await Task.WhenAll(Enumerable.Range(0, 4).Select(_ => RequireQuickWritesAsync()));
        sim.Require(await healthy is { } info && info.Pause < Seconds(1), "The backup has failed, or reports a long pause.");

        // The leader takes the backup. So the hold has to survive a change of leader, and to end without its owner.
        var leader = cluster.LeaderOf(ReplicationGroups.Default)!;
        var other = cluster.Silos.First(silo => silo != leader);
        var remote = cluster.Silos.First(silo => silo != leader && silo != other);
        var lost = world.BackUpAsync(leader);
        while (!Holds(leader, ReplicationGroups.Default) && !lost.IsCompleted)
            await sim.Delay(Ms(0.05));
        leader.Machine.Kill();
        var write = other.Client(ReplicationGroups.Default)!.WriteAsync();
        sim.Require(await write && await lost is null, "The write has not waited for the end of the hold.");
        sim.Require(await sim.UntilAsync(Seconds(5), () => world.FindLeft([other, remote]) is null), "A hold or a pin is left.");

        async Task RequireQuickWritesAsync()
        {
            while (!healthy.IsCompleted)
            {
                var began = sim.Now;
                sim.Require(await world._check.WriteAsync() && sim.Now - began < Seconds(1), "A write has failed, or has waited long.");
            }
        }
    }

    private static bool Holds(Silo silo, string group) =>
        silo.Read(group, replica => replica.Tables.OfType<HoldTable>().Single().Current.Count > 0);

    /// <param name="step">About the time of one write.</param>
    private async Task DisturbAsync(TimeSpan step)
    {
        var faults = new Faults(_sim, cluster.Silos);
        cluster.Start(cluster.Silos);
        await SettleAsync();
        for (var round = 0; round < 3; round++)
            await (_sim.Chance(0.25) ? BackUpOverSlowLinkAsync(faults, step) : InterruptAsync(faults, step));
        var last = BackUpAsync(_sim.Pick(cluster.Silos));
        await WriteWhileAsync(last, step);
        if (await last is null && _sim.Machines.All(machine => machine.Disk.FlushTime < Seconds(0.5)))
            _sim.Fail(Rules.Progress, "A healthy cluster has taken no backup.");
    }

    /// <summary>Some groups begin their holds when those of the others have ended.</summary>
    private async Task BackUpOverSlowLinkAsync(Faults faults, TimeSpan step)
    {
        var taker = _sim.Pick(cluster.Silos);
        var link = _sim.Network[taker.Machine, _sim.Pick([.. cluster.Silos.Except([taker])]).Machine];
        var before = link.RoundTrip;
        link.RoundTrip = Seconds(_sim.Between(2.5, 5));
        _sim.Note($"slow link: from {link.From} to {link.To}");
        var backup = BackUpAsync(taker);
        var writing = WriteWhileAsync(backup, step);
        await Task.WhenAny(backup, _sim.Delay(Seconds(30)));
        link.RoundTrip = before;
        await HealAsync(faults, Task.WhenAll(backup, writing));
    }

    private async Task InterruptAsync(Faults faults, TimeSpan step)
    {
        using var cancel = new CancellationTokenSource();
        var (taker, isHealed) = (_sim.Pick(cluster.Silos), false);
        void Interrupt()
        {
            if (isHealed)
                return;
            _sim.Pick<Action>(
                cancel.Cancel,
                () => faults.Inject(taker),
                () => faults.Inject(_sim.Pick(cluster.Silos)),
                () => faults.TakeOut(_sim.Pick(cluster.Silos)),
                () => Delay(_sim.Pick(cluster.Silos)))();
        }

        // The holds follow the start within a few writes, the seals flush, and the copies write to the destination.
        var (writes, when) = (int.MaxValue, _sim.Pick(0, 0, 0, 1, 2));
        if (when == 0)
            _sim.Scheduler.After(step * _sim.Between(0.1, 8), _sim.Scheduler.Outside, Interrupt);
        else if (when == 1)
            faults.AtFlush(_sim.Dice.Next(1, 3 * cluster.Histories.Count), _ => Interrupt());
        else
            writes = _sim.Dice.Next(1, 20 * cluster.Histories.Count);
        var backups = Task.WhenAll(
            BackUpAsync(taker, new Destination(writes, () => _sim.Scheduler.After(TimeSpan.Zero, _sim.Scheduler.Outside, Interrupt)), cancel.Token),
            _sim.Chance(0.2) ? BackUpAsync(_sim.Pick(cluster.Silos)) : Task.CompletedTask);
        var writing = WriteWhileAsync(backups, step);
        await Task.WhenAny(backups, _sim.Delay(Seconds(_sim.Between(1, 30))));
        isHealed = true;
        await HealAsync(faults, Task.WhenAll(backups, writing));
    }

    /// <summary>Makes a silo miss the limit of a hold, but not lose its connections.</summary>
    private void Delay(Silo silo)
    {
        _sim.Note($"short pause: {silo}");
        var process = silo.Machine.Process;
        process?.Pause();
        _sim.Scheduler.After(Seconds(_sim.Between(0.8, 4)), _sim.Scheduler.Outside, () => process?.Resume());
    }

    private async Task HealAsync(Faults faults, Task work)
    {
        foreach (var silo in cluster.Silos)
            faults.HealOne(silo);
        if (!await _sim.UntilAsync(cluster.Bound, () => work.IsCompleted))
            _sim.Fail(Rules.Progress, "A backup has not ended.");
        await work;
        await SettleAsync();
        if (!await _sim.UntilAsync(Seconds(180), () => FindLeft(cluster.Silos) is null))
            _sim.Fail(Rules.Bounded, FindLeft(cluster.Silos)!);
    }

    private async Task SettleAsync()
    {
        await cluster.RequireSettledAsync(cluster.Silos);
        if (!await _sim.UntilAsync(cluster.Bound, () => cluster.Silos.All(silo => silo.CanBackUp)))
            _sim.Fail(Rules.Progress, "A silo has not started.");
    }

    private string? FindLeft(IEnumerable<Silo> silos) => (
        from silo in silos
        from name in cluster.Histories.Keys
        where silo.Find(name) is not null
        let copies = Path.Combine(silo.Machine.Folder, BackupCopies.FolderName)
        where Holds(silo, name) || silo.Read(name, replica => replica.Replica!.State.IsMarked)
            || (Directory.Exists(copies) && Directory.EnumerateDirectories(copies).Any())
        select $"{name}: {silo} still has a hold or a pinned state.").FirstOrDefault();

    /// <summary>Begins writes at a steady pace, also while others wait. The pace slows down, because a fault can last long.</summary>
    private async Task WriteWhileAsync(Task backup, TimeSpan step)
    {
        List<Task> writes = [];
        for (var began = _sim.Now; !backup.IsCompleted; await _sim.Delay(((step / 2) + ((_sim.Now - began) / 30)) * _sim.Dice.NextDouble()))
            writes.Add(_check.WriteAsync());
        await Task.WhenAll(writes);
    }

    /// <returns>Null if the backup has failed.</returns>
    private async Task<ClusterBackupInfo?> BackUpAsync(Silo silo, MemoryStream? destination = null, CancellationToken cancellationToken = default)
    {
        using var file = destination ?? new();
        var seen = _check.Seen;
        _sim.Note($"backup on {silo}");
        var info = await silo.TryBackUpAsync(file, cancellationToken);
        _sim.Count(info is null ? "failed backups" : "backups");
        if (info is not null)
            await _check.CheckAsync(file.ToArray(), seen);
        return info;
    }

    /// <summary>Calls an action at one of its writes.</summary>
    private sealed class Destination(int writes, Action act) : MemoryStream
    {
        public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
        {
            if (--writes == 0)
            {
                act();
                await Task.Delay(Ms(1), cancellationToken);
            }

            await base.WriteAsync(buffer, cancellationToken);
        }
    }
}
