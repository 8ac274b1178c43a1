namespace Orleans.Replication.Simulator;

/// <summary>The program on a machine, as its supervisor sees it.</summary>
internal interface IHost
{
    Machine Machine { get; }

    /// <summary>True while the program stops in good order.</summary>
    bool IsStopping { get; }

    /// <summary>Starts a new process. Completes when the program has started, has failed to start, or was killed.</summary>
    Task StartAsync();

    /// <summary>Stops the program in good order, and then ends its process.</summary>
    Task StopAsync();
}

/// <summary>
/// Breaks machines, disks and links at random. Each seed uses only some kinds of faults. With all kinds at once, most
/// runs would look the same: nothing would work for long enough to reach a rare state.
/// </summary>
internal sealed class Faults
{
    private readonly Simulation _sim;
    private readonly IReadOnlyList<IHost> _hosts;
    private readonly (string Name, Action<IHost> Inject)[] _kinds;

    /// <summary>The kinds that take a host out of service until it is healed.</summary>
    private readonly (string Name, Action<IHost> Inject)[] _outages;

    /// <summary>The hosts that lose their power in one of their next flushes, with the number of flushes until then.</summary>
    private readonly Dictionary<IHost, int> _doomed = [];

    /// <summary>Counts the calls of <see cref="Heal"/>, so that a short fault does not end a later one.</summary>
    private int _healings;

    public Faults(Simulation sim, IReadOnlyList<IHost> hosts)
    {
        (_sim, _hosts, HeldLoop) = (sim, hosts, new(sim));
        (string, Action<IHost>)[] outages =
        [
            ("kill", host => host.Machine.Kill()),
            ("power loss", host => host.Machine.LosePower()),
            ("pause", host => host.Machine.Process?.Pause()),
            ("isolation", host => Break(sim.Network.LinksOf(host.Machine), LinkFault.Cut)),
            ("only small messages", host => Break(sim.Network.LinksOf(host.Machine), LinkFault.DropsLarge)),
            ("hanging disk", host => host.Machine.Disk.Fault = DiskFault.Hangs),
            ("disk errors", host => host.Machine.Disk.Fault = DiskFault.Errors),
        ];
        (string, Action<IHost>)[] all =
        [
            .. outages,
            ("kill and start", host => sim.Spawn(host.StartAsync)),
            ("stop", host => sim.Spawn(host.StopAsync)),
            ("power loss everywhere", _ => LosePowerEverywhere()),
            ("power loss in a flush", Doom),
            ("short pause", host => PauseShortly(host.Machine.Process)),
            ("held loop", _ => sim.Spawn(HeldLoop.RunAsync)),
            ("stall", host => Stall(sim.Network.LinksOf(host.Machine).ToList())),
            ("cut", host => Break(LinksBetween(host.Machine, sim.Pick(hosts).Machine), LinkFault.Cut)),
            ("one-way cut", host => Break(OneDirectionOf(host.Machine), LinkFault.Cut)),
            ("other flush time", host => host.Machine.Disk.FlushTime = Conditions.DrawFlushTime(sim)),
            ("full disk", host => host.Machine.Disk.Fault = sim.Pick(DiskFault.NearlyFull, DiskFault.Full)),
            ("clock jump", host => host.Machine.Clock.WallError = Seconds(sim.Pick(-1, 1) * sim.Between(0.1, MaxClockJumpSeconds))),
        ];
        sim.Dice.Shuffle(all);
        _kinds = all[..sim.Pick(2, 3, 5, 8, all.Length)];
        _outages = outages;
        foreach (var machine in sim.Machines)
            machine.Disk.Flushing += () => OnFlushing(machine);
    }

    public HeldLoop HeldLoop { get; }

    public double MaxClockJumpSeconds { get; init; } = 1000;

    public void Inject(IHost host) => Inject(host, _sim.Pick(_kinds));

    /// <summary>Takes a host out of service in any way, until it is healed.</summary>
    public void TakeOut(IHost host) => Inject(host, _sim.Pick(_outages));

    /// <summary>Acts right after the step with a later flush outside the log. Flushes mark the steps of a protocol, in any world.</summary>
    /// <param name="count">The number of the flush, counted from now on all machines.</param>
    /// <param name="act">Receives the host that has flushed.</param>
    public void AtFlush(int count, Action<IHost> act)
    {
        foreach (var host in _hosts)
        {
            host.Machine.Disk.Flushing += () =>
            {
                if (--count == 0)
                    _sim.Scheduler.After(TimeSpan.Zero, _sim.Scheduler.Outside, () => act(host));
            };
        }
    }

    /// <summary>Ends the faults of these hosts, and of the links between them. Slow disks stay slow.</summary>
    public void Heal(IReadOnlyCollection<IHost> hosts)
    {
        _sim.Note($"healed: {string.Join(' ', hosts.Select(host => host.Machine))}");
        _healings++;
        HeldLoop.End();
        foreach (var host in hosts)
        {
            var machine = host.Machine;
            (machine.Disk.Fault, machine.Clock.WallError) = (DiskFault.None, TimeSpan.Zero);
            _doomed.Remove(host);
            machine.Process?.Resume();
            Break(hosts.Select(other => _sim.Network[machine, other.Machine]), LinkFault.None);
            if (machine.Process is null || host.IsStopping)
                _sim.Spawn(host.StartAsync);
        }
    }

    /// <summary>Ends the faults of one host, and of all its links.</summary>
    public void HealOne(IHost host)
    {
        Heal([host]);
        Break(_sim.Network.LinksOf(host.Machine), LinkFault.None);
    }

    private static void Break(IEnumerable<Link> links, LinkFault fault)
    {
        foreach (var link in links.Where(link => link.Fault != fault))
            link.Fault = fault;
    }

    private void Inject(IHost host, (string Name, Action<IHost> Inject) kind)
    {
        _sim.Note($"{kind.Name}: {host.Machine}");
        _sim.Count("faults");
        if (host.Machine.Process is { } process)
            _sim.Delays.Renew(process);
        kind.Inject(host);
    }

    /// <summary>Most of these flushes follow a start: the replica opens its files, and may install a snapshot.</summary>
    private void Doom(IHost host)
    {
        _doomed[host] = (int)_sim.Between(1, 20);
        if (_sim.Chance(0.6))
            _sim.Spawn(host.StartAsync);
    }

    /// <summary>A step cannot be interrupted. So the disk refuses the rest of it, and the process ends before its next one.</summary>
    private void OnFlushing(Machine machine)
    {
        if (_doomed.Keys.FirstOrDefault(host => host.Machine == machine) is not { } host || --_doomed[host] > 0)
            return;
        _doomed.Remove(host);
        var before = machine.Disk.Fault;
        machine.Disk.Fault = DiskFault.Off;
        machine.Process?.Pause();
        _sim.Note($"the power fails in a flush: {machine}");
        _sim.Count("power losses in a flush");
        _sim.Scheduler.After(TimeSpan.Zero, _sim.Scheduler.Outside, () =>
        {
            machine.LosePower();
            machine.Disk.Fault = machine.Disk.Fault == DiskFault.Off ? before : machine.Disk.Fault;
            _sim.Spawn(host.StartAsync);
        });
    }

    private Link[] LinksBetween(Machine one, Machine other) => one == other ? [] : [_sim.Network[one, other], _sim.Network[other, one]];

    private List<Link> OneDirectionOf(Machine machine)
    {
        var isOutgoing = _sim.Chance(0.5);
        var links = _sim.Network.LinksOf(machine).Where(link => link.From == machine == isOutgoing).ToList();
        return _sim.Chance(0.5) || links.Count == 0 ? links : [_sim.Pick(links)];
    }

    private void LosePowerEverywhere()
    {
        foreach (var host in _hosts)
            host.Machine.LosePower();
        foreach (var host in _hosts.Where(_ => _sim.Chance(0.8)))
            _sim.Spawn(host.StartAsync);
    }

    private void PauseShortly(SimProcess? process)
    {
        process?.Pause();
        EndLater(() => process?.Resume());
    }

    private void Stall(List<Link> links)
    {
        Break(links, LinkFault.Cut);
        EndLater(() => Break(links, LinkFault.None));
    }

    private void EndLater(Action end)
    {
        var healings = _healings;
        _sim.Scheduler.After(Seconds(_sim.Between(0.2, 5)), _sim.Scheduler.Outside, () =>
        {
            if (healings == _healings)
                end();
        });
    }
}
