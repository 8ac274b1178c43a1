using Orleans.Replication.Simulator.Silos;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>The machines of the application, and the ways in which an orchestrator restarts them.</summary>
internal sealed class Deployment
{
    private readonly List<Node> _silos;
    private readonly List<Node> _nodes;

    public Deployment(Simulation sim, Settings settings)
    {
        (Sim, Settings) = (sim, settings);
        _silos = [.. Enumerable.Range(0, settings.Silos).Select(i => new Node(this, $"{(char)('A' + i)}", Role.Silo))];
        _nodes = [.. _silos];
        if (settings.HasWorker)
            _nodes.Add(new(this, "W", Role.Worker));
        if (settings.HasClient)
            _nodes.Add(new(this, "K", Role.Client));
        OrleansHooks.HidesStacks = () => sim.Scheduler.Running.Machine is not null;
    }

    public Simulation Sim { get; }

    /// <summary>The settings of the processes that start from now on.</summary>
    public Settings Settings { get; set; }

    /// <summary>How often all disks were emptied, or replaced by older ones.</summary>
    public int Clusters { get; set; }

    public IReadOnlyList<Node> Nodes => _nodes;

    /// <summary>The silos with replicas.</summary>
    public IReadOnlyList<Node> Silos => _silos;

    public IEnumerable<string> Seeds => Silos.Select(silo => $"{silo.Address}:{SiloCluster.Port}");

    /// <summary>Adds a machine to the name of all silos. Does not start it.</summary>
    public Node AddSilo(string id)
    {
        _silos.Add(new(this, id, Role.Silo));
        _nodes.Add(_silos[^1]);
        return _silos[^1];
    }

    /// <summary>Takes a machine out of the name of all silos.</summary>
    public void Remove(Node node)
    {
        _silos.Remove(node);
        _nodes.Remove(node);
    }

    /// <summary>Runs code on one of the nodes that serve, as a load balancer would choose it.</summary>
    /// <param name="through">Replaces that choice.</param>
    public Task<T> CallAsync<T>(Func<IServiceProvider, Task<T>> call, Node? through = null) =>
        (through ?? Sim.Pick([.. Nodes.Where(node => node.CallsGrains).DefaultIfEmpty(Nodes[0])])).CallAsync(call);

    /// <inheritdoc cref="CallAsync"/>
    /// <returns>Null if the call has succeeded.</returns>
    public async Task<Exception?> TryCallAsync(Func<IServiceProvider, Task> call, Node? through = null)
    {
        try
        {
            return await CallAsync(RunAsync, through);
        }
        catch (Exception error)
        {
            return error;
        }

        async Task<Exception?> RunAsync(IServiceProvider services)
        {
            await call(services);
            return null;
        }
    }

    /// <summary>Starts new processes on all machines, and waits until they are ready.</summary>
    public async Task StartAsync()
    {
        foreach (var node in Nodes)
            node.Machine.Kill();
        foreach (var alike in Nodes.GroupBy(node => node.Role == Role.Client))
        {
            foreach (var node in alike)
                Sim.Spawn(node.StartAsync);
            await WaitForAsync(alike, "ready");
        }
    }

    /// <summary>Stops all nodes before the first one starts with the new settings.</summary>
    public async Task RestartAsync(Settings settings)
    {
        foreach (var alike in Nodes.Reverse().GroupBy(node => node.Role))
            await Task.WhenAll(alike.Select(node => node.StopAsync()));
        Settings = settings;
        await StartAsync();
    }

    /// <summary>Restarts one node after the other.</summary>
    public async Task RollOutAsync(Settings settings, IReadOnlyList<Node>? only = null)
    {
        Settings = settings;
        foreach (var node in only ?? Nodes)
        {
            Sim.Note($"rollout: {node}");
            await node.StopAsync();
            Sim.Spawn(node.StartAsync);
            await WaitForAsync([node], "ready");
        }
    }

    /// <summary>Empties all disks, and starts a new cluster.</summary>
    public Task ReplaceAllAsync(Settings settings)
    {
        (Settings, Clusters) = (settings, Clusters + 1);
        foreach (var node in Nodes)
            node.Wipe();
        return StartAsync();
    }

    /// <summary>Requires that the health checks with these tags pass on each of the nodes.</summary>
    public async Task WaitForAsync(IEnumerable<Node> nodes, params string[] tags)
    {
        foreach (var node in nodes)
        {
            if (await Patience.RetryAsync(Sim, () => node.FindAlarmAsync(tags)) is { } alarm)
                Sim.Fail(ApplicationRules.Answers, alarm);
        }
    }
}

/// <summary>Waits for what must be true in the end.</summary>
internal static class Patience
{
    /// <summary>Covers the longest fault, and then Orleans' own time limits: for probes, for joining, for transactions.</summary>
    public static readonly TimeSpan Limit = Seconds(400);

    /// <summary>Repeats an attempt while it returns a problem.</summary>
    /// <returns>The last problem; null after a success.</returns>
    public static async Task<T?> RetryAsync<T>(Simulation sim, Func<Task<T?>> attempt)
        where T : class
    {
        for (var began = sim.Now; ; await sim.Delay(Ms(250) + ((sim.Now - began) / 5)))
        {
            var isLast = sim.Now - began > Limit;
            var problem = await attempt();
            if (problem is null || isLast)
                return problem;
        }
    }
}
