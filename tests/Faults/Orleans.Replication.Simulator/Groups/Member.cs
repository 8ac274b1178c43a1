using System.Net;

namespace Orleans.Replication.Simulator;

/// <summary>A machine that runs a <see cref="RaftNode"/> with all groups of its cluster.</summary>
internal sealed class Member(Cluster cluster, Machine machine) : IHost
{
    private const int RaftPort = 1;
    private const int GroupPort = 2;

    /// <summary>A supervisor kills a process that needs longer to stop.</summary>
    private static readonly TimeSpan StopTimeout = Seconds(30);

    private Running? _running;
    private SimProcess? _stopping;

    public Machine Machine => machine;

    public string Id => machine.Id;

    public RaftPeer Peer { get; } = new(machine.Id, new DnsEndPoint(machine.Id, RaftPort));

    /// <summary>The voters in this member's options.</summary>
    public IReadOnlyList<RaftPeer> Voters { get; set; } = [];

    /// <summary>The newest cluster version of the software on this machine. It counts from the next start on.</summary>
    public int Speaks { get; set; } = ClusterVersions.Newest;

    /// <summary>True if the node has started, and its process has not ended.</summary>
    public bool IsUp => _running is { Process.IsDead: false };

    public bool IsStopping => _stopping is { IsDead: false };

    /// <summary>The status of the first group.</summary>
    public RaftGroupStatus Status => Read(group => group.GetStatus());

    /// <summary>True if this member may vote for another one that is not in its log (SAFETY 13).</summary>
    public bool Trusts(Member other) => cluster.Layout.SharesSecret || Voters.Contains(other.Peer);

    private Simulation Sim => cluster.Sim;

    private Running Up => IsUp ? _running! : throw new ProcessKilledException();

    /// <param name="group">Null for the first group.</param>
    public Client Client(string? group = null) => Up.Clients[group ?? cluster.FirstGroup];

    /// <summary>Calls a method of a group in this member's process.</summary>
    /// <exception cref="ProcessKilledException">The member is down, or was killed during the call.</exception>
    public Task CallAsync(Func<RaftGroup, Task> call, string? group = null)
    {
        var (process, node, _) = Up;
        return process.RunAsync(() => call(node.Groups[group ?? cluster.FirstGroup]));
    }

    /// <summary>Reads something of a group at once.</summary>
    public T Read<T>(Func<RaftGroup, T> read, string? group = null) =>
        Sim.Scheduler.Call(Up.Process, () => read(Up.Node.Groups[group ?? cluster.FirstGroup]));

    public async Task StartAsync()
    {
        var process = machine.Boot();
        Sim.Count("starts");
        try
        {
            await process.RunAsync(() => StartNodeAsync(process));
        }
        catch (ProcessKilledException)
        {
            // Whoever has killed it starts the next one.
        }
        catch (Exception e) when (e is IOException or RaftStorageException { IsDamage: false } && machine.Disk.HasEverFailed)
        {
            Sim.Note($"{Id} cannot start: {e.Message}");
            if (machine.Process != process)
                return;
            machine.Kill();
            if (machine.Disk.Fault is not (DiskFault.Errors or DiskFault.Full) && e is IOException)
                await StartAsync();
        }
    }

    public async Task StopAsync()
    {
        if (!IsUp || IsStopping)
            return;
        var (process, node, _) = _running!;
        _stopping = process;
        var stopped = process.RunAsync(() => node.StopAsync());
        await Task.WhenAny(stopped, Sim.Delay(StopTimeout));
        if (stopped.Exception?.InnerException is { } e and not ProcessKilledException && !machine.Disk.HasEverFailed)
            Sim.Fail(Rules.NoSurprise, $"{Id} cannot stop: {e}");
        if (machine.Process == process)
            machine.Kill();
    }

    /// <summary>Ends the process, and empties the disk.</summary>
    public void Wipe()
    {
        machine.Wipe();
        foreach (var group in cluster.Groups.Values)
            group.Invariants.Forget(machine);
    }

    public override string ToString() => Id;

    private async Task StartNodeAsync(SimProcess process)
    {
        var network = Sim.Network;
        var options = new RaftNodeOptions
        {
            ClusterId = "simulated",
            Local = Peer,
            DataDirectory = machine.Folder,
            IdentifyPeer = connection => connection.ConnectionId,
            IsTrusted = _ => cluster.Layout.SharesSecret,
            RaftConnections = network.Dialer(process, RaftPort),
            RaftListener = network.Listen(process, RaftPort),
            GroupConnections = network.Dialer(process, GroupPort),
            GroupListener = network.Listen(process, GroupPort),
        };
        var node = new RaftNode(options, cluster.Groups.Values.Select(group => OptionsOf(group.History)), process.Logs, process.Time);
        await node.StartAsync();
        var clients = new Dictionary<string, Client>();
        foreach (var (name, group) in cluster.Groups)
        {
            group.Invariants.Add(process, node.Groups[name]);
            clients[name] = new Client(Sim, process, node.Groups[name], group.History);
            clients[name].Watch();
        }

        _running = new(process, node, clients);
    }

    private RaftGroupOptions OptionsOf(History history)
    {
        var options = new RaftGroupOptions
        {
            Name = history.Group,
            Voters = Voters,
            Tables = [new LedgerTable(history, machine), .. cluster.Layout.MoreTables],
            LogSegmentBytes = 64 << 10,
            NewestVersion = Speaks,
        };
        cluster.Layout.Configure(options);
        return options;
    }

    private sealed record Running(SimProcess Process, RaftNode Node, Dictionary<string, Client> Clients);
}
