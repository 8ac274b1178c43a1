namespace Orleans.Replication.Simulator.Applications;

/// <summary>Restarts, new machines, upgrades and long outages.</summary>
internal sealed class MachineActs(ApplicationWorld world)
{
    public const string Rollout = "rollout";

    /// <summary>Calls that fail for this time need an alarm.</summary>
    private static readonly TimeSpan Long = Seconds(60);

    private readonly Simulation _sim = world.Sim;
    private readonly Deployment _deployment = world.Deployment;

    public IEnumerable<Act> All => Acts.Select(act => act with { KeepsData = true });

    private IEnumerable<Act> Acts =>
    [
        new(Rollout, 2, () => _deployment.RollOutAsync(world.Settings)),
        new("cold start", 1, () => _deployment.RestartAsync(world.Settings)),
        new("new machine", world.Settings.Silos > 1 ? 2 : 0, ReplaceAsync),
        new("removal", world.Settings is { Silos: > 1, HasShards: false } or { Silos: 4, HasStandby: false } ? 2 : 0, RemoveAsync),
        new("stop one", world.Settings.Silos > 1 ? 1 : 0, StopOneAsync),
        new("outage", 1, OutageAsync),
        new("upgrade", world.Users.Version < ClusterVersions.Newest ? 16 : 0, UpgradeAsync),
    ];

    private async Task ReplaceAsync()
    {
        await _deployment.WaitForAsync(_deployment.Silos, "ready", "shards");
        var silo = _sim.Pick(_deployment.Silos);
        var lost = silo.PeerId;
        await world.Terminal.RequireAsync($"can-stop {lost} --destroy");
        _sim.Note($"the disk is lost: {silo}");
        silo.Wipe();
        _sim.Spawn(silo.StartAsync);
        await world.Terminal.RequireAsync($"members remove {lost}");
        await _deployment.WaitForAsync(_deployment.Silos, "ready", "shards");
    }

    /// <summary>Removes a running silo, and uses its machine for a new one.</summary>
    private async Task RemoveAsync()
    {
        await _deployment.WaitForAsync(_deployment.Silos, "ready", "shards");
        var silo = _sim.Pick(_deployment.Silos);

        // An earlier move may have created shards. They rightly keep their three silos.
        string[] refusals = world.Settings is { Silos: 4, HasStandby: false } ? [] : ["need 3 silos, and only 2 would remain"];
        if (!(await world.Terminal.RequireAsync($"members remove {silo.PeerId}", refusals)).IsDone)
            return;
        await world.Healed;
        await silo.StopAsync();
        silo.Wipe();
        _sim.Spawn(silo.StartAsync);
        await _deployment.WaitForAsync(_deployment.Silos, "ready", "shards");
    }

    /// <summary>
    /// If the tool says that a silo can stop, the grains must work without it. Often a disk is nearly full.
    /// </summary>
    private async Task StopOneAsync()
    {
        await world.Healed;
        await _deployment.WaitForAsync(_deployment.Silos, "ready", "shards");
        if (_sim.Chance(0.7))
            _sim.Pick(_deployment.Silos).Machine.Disk.Fault = DiskFault.NearlyFull;
        await _sim.Delay(Seconds(5));
        var silo = _sim.Pick(_deployment.Silos);
        if ((await world.Terminal.RequireAsync($"can-stop {silo.PeerId}", "nearly full")).IsDone)
        {
            await silo.StopAsync();
            await world.Users.PauseAsync();

            // A subscriber may need the class of the stopped silo.
            await Task.WhenAll(world.Users.Rows.Where(row => !row.IsDormant && !row.Kind.Is(Traits.Streamed))
                .Select(row => row.CheckAsync()));
        }

        world.Heal();
    }

    public async Task UpgradeAsync()
    {
        if (world.Settings.Version < ClusterVersions.Newest)
            await _deployment.RollOutAsync(world.Settings with { Version = ClusterVersions.Newest });
        await world.Terminal.RequireAsync("raise-version");
        world.Users.Version = ClusterVersions.Newest;
    }

    private async Task OutageAsync()
    {
        await world.Healed;
        foreach (var node in _deployment.Silos.Where(_ => _sim.Chance(0.4)).DefaultIfEmpty(_deployment.Silos[0]))
            world.Faults.Inject(node);
        await _sim.Delay(Long);
        var alarms = await Task.WhenAll(_deployment.Nodes.Select(node => node.FindAlarmAsync()));
        if (alarms.All(alarm => alarm is null))
        {
            await world.Users.PauseAsync();
            await Task.WhenAll(world.Users.Rows.Where(row => !row.IsDormant).Select(RequireWriteOrAlarmAsync));
        }

        world.Heal();
    }

    private async Task RequireWriteOrAlarmAsync(Row row)
    {
        for (var (end, attempts) = (_sim.Now + Long, 0); _sim.Now < end || attempts < 5; attempts++, await _sim.Delay(Seconds(5)))
        {
            if (await row.AddAsync())
                return;
            if ((await Task.WhenAll(_deployment.Nodes.Select(node => node.FindAlarmAsync()))).Any(alarm => alarm is not null))
                return;
        }

        // By chance, all attempts may have used a client that reaches no silo. No silo can know of that client.
        if (_deployment.Nodes.Any(IsCutOffClient) && await row.AddAsync(through: _deployment.Silos[0]))
            return;
        row.Report(row.Found(ApplicationRules.Alarms, $"All health checks pass, but {row.LastError}"));
    }

    private bool IsCutOffClient(Node node) => node.Role == Role.Client && _deployment.Silos.All(silo =>
        _sim.Network[node.Machine, silo.Machine].Fault != LinkFault.None
        || _sim.Network[silo.Machine, node.Machine].Fault != LinkFault.None);
}
