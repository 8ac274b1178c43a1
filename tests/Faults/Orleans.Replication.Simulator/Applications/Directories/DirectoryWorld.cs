namespace Orleans.Replication.Simulator.Applications;

/// <summary>
/// Ordinary grains of the Raft directory activate, deactivate and migrate all the time, and an operator appends to their
/// states. Meanwhile silos pause, replicas lag, and the states move into the directory's group and out of it.
/// </summary>
internal sealed class DirectoryWorld
{
    private readonly Simulation _sim;
    private readonly ApplicationWorld _world;
    private readonly Terminal _editor;

    /// <summary>True while the states are not in the place of the directory.</summary>
    private bool _areStatesAway;

    private DirectoryWorld(Simulation sim, Settings settings)
    {
        _sim = sim;
        _world = new(sim, settings, []);
        _editor = new(_world.Deployment, "E");
    }

    private Deployment Deployment => _world.Deployment;

    [World("directory", share: 1)]
    public static async Task RunAsync(Simulation sim)
    {
        var hasShards = sim.Chance(0.3);
        var lease = Seconds(sim.Pick(4, 10));
        var world = new DirectoryWorld(sim, DirectoryCluster.ForAllGrains(sim, options => options.ActivationLease = lease) with
        {
            Silos = sim.Pick(3, 3, 4),
            HasWorker = sim.Chance(0.2),
            HasClient = sim.Chance(0.3),
            HasShards = hasShards,
            Place = hasShards ? Settings.Set : sim.Pick(ReplicationGroups.Default, Settings.Group),
            StreamPlace = ReplicationGroups.Default,
            IsRelaxed = sim.Chance(0.8),
        });
        sim.Network.RoundTrip = Ms(sim.Pick(0.3, 4, 20));
        try
        {
            await world.RunAsync();
        }
        catch (FindingException e)
        {
            world._world.Findings.Report(e.Finding);
        }
    }

    private async Task RunAsync()
    {
        await _world.StartAsync();
        var calls = new OrdinaryCalls(Deployment, grains: 2, Ms(_sim.Pick(500, 1500))) { EndsActivations = true, Editor = _editor };
        await calls.AccompanyAsync(PerformActsAsync, isPlanned: false);
    }

    private async Task PerformActsAsync()
    {
        for (var left = _sim.Dice.Next(3, 6); left > 0; left--)
        {
            var act = _sim.Pick([.. Acts().SelectMany(act => Enumerable.Repeat(act, act.Weight))]);
            _sim.Note($"ACT: {act.Name}");
            _sim.Count($"acts ({act.Name})");
            _world.Findings.Record(act.Name);
            if (_sim.Chance(0.25))
                _world.Disturb(Ms(_sim.Between(300, 6000)));
            await act.RunAsync();
            await _world.Healed;
            await Deployment.WaitForAsync(Deployment.Nodes, "ready");
        }
    }

    private Act[] Acts() =>
    [
        new("pause a silo", 2, PauseAsync),
        new("let a replica lag", 2, LagAsync),
        new("move the states", 3, MoveAsync),
        new("rollout", 1, () => Deployment.RollOutAsync(Deployment.Settings, [_sim.Pick(Deployment.Silos)])),
    ];

    /// <summary>The pause may be shorter or longer than the lease.</summary>
    private async Task PauseAsync()
    {
        var process = _sim.Pick(Deployment.Silos).Machine.Process;
        process?.Pause();
        await _sim.Delay(Seconds(_sim.Between(1, 20)));
        process?.Resume();
        await _sim.Delay(Seconds(2));
    }

    /// <summary>The other silos commit without this one, which applies each entry late.</summary>
    private async Task LagAsync()
    {
        var disk = _sim.Pick(Deployment.Silos).Machine.Disk;
        var before = disk.FlushTime;
        disk.FlushTime = Ms(_sim.Between(100, 800));
        await _sim.Delay(Seconds(8));
        disk.FlushTime = before;
    }

    private async Task MoveAsync()
    {
        var target = _areStatesAway ? $"--to {Deployment.Settings.Place}" : $"--shards {_sim.Pick(1, 3)}";
        _areStatesAway = !_areStatesAway;
        await Task.WhenAll(
            _world.Terminal.RequireAsync($"move storage/{OrdinaryGrain.Provider} {target} --yes"),
            _sim.Chance(0.5) ? LagAsync() : Task.CompletedTask);
    }
}
