using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>
/// Silos that find each other, found a cluster and its shards, join, leave and lose their disks, under random faults.
/// After each series of faults all are healed, and the cluster must repair itself without an operator.
/// </summary>
internal sealed class SilosWorld
{
    private readonly Simulation _sim;
    private readonly SiloCluster _cluster;
    private readonly Conditions _conditions;
    private readonly Faults _faults;

    /// <summary>The silos that belong to the cluster so far.</summary>
    private readonly List<Silo> _silos;

    private SilosWorld(Simulation sim)
    {
        var (voters, first) = (sim.Pick(3, 3, 3, 1), sim.Pick(3, 3, 4));
        var layout = new SiloLayout
        {
            Silos = first + sim.Pick(0, 1),
            Voters = voters,
            Shards = sim.Pick(0, 1, 2, 3),
            Replicas = sim.Pick(3, 3, 1),
            Names = sim.Pick(0, first),
        };
        (_sim, _cluster, _conditions) = (sim, new SiloCluster(sim, layout), Conditions.Draw(sim));
        _silos = [.. _cluster.Silos.Take(first)];
        _faults = new Faults(sim, _silos);
        _cluster.Names.Delay = sim.Pick(Ms(1), Ms(1), Seconds(sim.Between(0.1, 12)), Seconds(5));
        _cluster.Names.ListsOnlyRunning = sim.Chance(0.3);
        sim.Description = $"{layout.Silos} silos, {voters} voters, {layout.Shards} shards with {layout.Replicas} replicas, "
            + $"{layout.Names} names, look-ups {_cluster.Names.Delay.TotalMilliseconds:F0} ms, {_conditions}";
    }

    private bool SurvivesLostDisk => _cluster.Layout is { Voters: > 1, Replicas: > 1 } or { Voters: > 1, Shards: 0 };

    [World("silos", share: 1)]
    public static Task RunAsync(Simulation sim) => sim.Dice.NextDouble() switch
    {
        < 0.35 => MistakesWorld.RunAsync(sim),
        < 0.5 => RestoreWorld.RunAsync(sim),
        >= 0.85 => MovesWorld.RunAsync(sim),
        _ => new SilosWorld(sim).RunAsync(),
    };

    private async Task RunAsync()
    {
        _conditions.Apply(_sim);

        // The silos start in any order. The name server knows the others from the beginning, or from their starts.
        var isListed = _sim.Chance(0.5);
        foreach (var silo in _silos)
        {
            silo.IsListed = isListed;
            _sim.Scheduler.After(Seconds(_sim.Between(0.001, 8)), _sim.Scheduler.Outside, () => _cluster.Start([silo]));
        }

        var isFounding = true;
        var hasLost = false;
        if (SurvivesLostDisk && _sim.Chance(0.6))
            _faults.AtFlush(_sim.Dice.Next(1, 10 * _silos.Count), host => hasLost = isFounding && ReplaceDisk(_sim.Pick((Silo)host, null)));
        await DisturbAsync(events: _sim.Pick(0, 3, 8));
        await _sim.Delay(Seconds(8));
        await HealAsync(leaving: null);
        isFounding = false;
        if (hasLost)
            await HealAsync(leaving: null);
        for (var series = _sim.Pick(1, 2); series > 0; series--)
        {
            var leaving = await ChangeSilosAsync();
            var mistaken = _sim.Chance(0.4) ? await ChangeSettingAsync() : null;
            await DisturbAsync(events: _sim.Pick(3, 8, 15));
            if (mistaken is not null)
                await RestartAsync(mistaken, SiloSettings.Right);
            await HealAsync(leaving);
            while (leaving is not null && !await _sim.Pick(_silos).SetLeavingAsync(leaving, leaves: false))
                await _sim.Delay(Seconds(1));
        }
    }

    /// <summary>Adds a silo, replaces a disk, or lets a silo leave. Every group has all its replicas before.</summary>
    /// <returns>The silo that leaves, if there is one.</returns>
    private async Task<Silo?> ChangeSilosAsync()
    {
        var (layout, silo) = (_cluster.Layout, _sim.Pick(_silos));
        if (_silos.Count < layout.Silos && _sim.Chance(0.7))
        {
            _silos.Add(_cluster.Silos[_silos.Count]);
            _cluster.Start([_silos[^1]]);
        }
        else if (SurvivesLostDisk && _sim.Chance(0.6))
        {
            ReplaceDisk(silo);
        }
        else if (layout.Shards > 0 && _silos.Count > layout.Replicas)
        {
            _sim.Note($"leaves: {silo}");
            while (!await _sim.Pick(_silos).SetLeavingAsync(silo, leaves: true))
                await _sim.Delay(Seconds(1));
            return silo;
        }

        return null;
    }

    /// <summary>Restarts a silo with another service id or group, once the cluster has its catalog.</summary>
    private async Task<Silo?> ChangeSettingAsync()
    {
        var silo = _sim.Pick(_silos);
        if (!_silos.Exists(any =>
            any.Read(ReplicationGroups.Default, group => CatalogTable.Read(group.GetReader(CatalogTable.TableName)).Version) > 0))
            return null;
        await RestartAsync(silo, _sim.Pick<SiloSettings>(new(Service: "other"), new(Group: SiloCluster.Set)));
        return silo;
    }

    private async Task RestartAsync(Silo silo, SiloSettings settings)
    {
        _sim.Note($"{silo} gets {settings}");
        silo.Settings = settings;
        await silo.StopAsync();
        _cluster.Start([silo]);
    }

    /// <param name="silo">Null for any silo.</param>
    private bool ReplaceDisk(Silo? silo)
    {
        silo ??= _sim.Pick(_silos);
        silo.Wipe(keepsKey: _sim.Chance(0.3));
        _cluster.Start([silo]);
        return true;
    }

    private async Task DisturbAsync(int events)
    {
        _sim.Scheduler.Lateness = _conditions.Lateness;
        var pace = _sim.Pick(Ms(300), Seconds(2), Seconds(6)) + (4 * (_conditions.FlushTime + _conditions.RoundTrip));
        for (; events > 0; events--)
        {
            var pause = pace * _sim.Between(0.01, 2);
            for (var i = 0; i < 6; i++)
                _sim.Scheduler.After(pause * _sim.Dice.NextDouble(), _sim.Scheduler.Outside, Call);
            await _sim.Delay(pause);
            var target = _sim.Pick(_cluster.LeaderOf(_sim.Pick([.. _cluster.Histories.Keys])), null) ?? _sim.Pick(_silos);
            _sim.Pick<Action>(
                () => _faults.Inject(target),
                () => _faults.Inject(target),
                () => _faults.HealOne(_sim.Pick(_silos)),
                () => _cluster.Names.Failures = _sim.Pick(0, 0.3, 1))();
        }

        _sim.Scheduler.Lateness = 0;
    }

    private void Call()
    {
        _sim.Spawn((_silos.Find(silo => silo.Settings != SiloSettings.Right) ?? _sim.Pick(_silos)).TryReadByProviderAsync);
        if (_sim.Pick(_silos).Client(_sim.Pick([.. _cluster.Histories.Keys])) is { } client)
            _sim.Spawn(_sim.Pick<Func<Task>>(
                () => client.WriteAsync(), () => client.WriteAsync(2000), () => client.ReadAsync(), client.ReadByLeaseAsync));
    }

    private Task HealAsync(Silo? leaving)
    {
        _cluster.Names.Failures = 0;
        _silos.ForEach(_faults.HealOne);
        return _cluster.RequireSettledAsync(_silos, leaving);
    }
}
