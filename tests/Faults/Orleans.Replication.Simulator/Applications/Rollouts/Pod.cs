using Microsoft.Extensions.DependencyInjection;
using Orleans.Configuration;
using Orleans.Replication.Model;

namespace Orleans.Replication.Simulator.Applications;

/// <summary>What the startup task of a build does.</summary>
internal enum Startup
{
    Passes,
    Throws,
    Hangs,
    WaitsForVote,
}

/// <summary>The settings of a <see cref="Pod"/>.</summary>
internal sealed record PodTemplate
{
    public bool IsDisposable { get; init; }

    public Startup Startup { get; init; }

    public Action<RaftReplicationOptions>? Configure { get; init; }

    public Action<ISiloBuilder>? More { get; init; }
}

/// <summary>A silo of a <see cref="Fleet"/>, with its own machine, address and disk.</summary>
internal sealed class Pod
{
    /// <summary>With the host's 30 s, this is the grace period of the manual.</summary>
    private static readonly TimeSpan Overtime = Seconds(15);

    private (SimProcess Process, IServiceProvider Services)? _running;

    public Pod(Node node, PodTemplate template, Action<RaftReplicationOptions> common)
    {
        Node = node;
        Template = template;
        node.MayFailToStart = true;
        node.OwnSettings = node.Deployment.Settings with { More = silo => Apply(silo, common) };
    }

    public Node Node { get; }

    /// <summary>Applies from the next start on.</summary>
    public PodTemplate Template { get; set; }

    public string Id => Node.PeerId;

    /// <summary>True once a process with this identity has passed its startup task.</summary>
    public bool HasPassedStart { get; private set; }

    /// <summary>When the last process has begun.</summary>
    public TimeSpan StartedAt { get; private set; }

    /// <summary>True if the process runs, and was not asked to stop.</summary>
    public bool Stays => Node.Machine.Process is not null && !Node.IsStopping;

    public string Folder => Node.Machine.Folder;

    private Simulation Sim => Node.Sim;

    /// <param name="identity">The peer id in files that an operator has put into the folder.</param>
    public void Start(string? identity = null)
    {
        // The simulated transport reads no key from the folder.
        if (identity is not null)
        {
            Node.PeerId = identity;
        }
        else if (Template.IsDisposable && SetAsideFolder.IsMarked(Folder))
        {
            Node.ChangeIdentity();
            HasPassedStart = false;
        }

        Sim.Note($"{this} starts");
        Sim.Spawn(Node.StartAsync);
    }

    /// <returns>The time that the stop has taken.</returns>
    public async Task<TimeSpan> StopAsync()
    {
        var began = Sim.Now;
        Sim.Note($"{this} is asked to stop");
        await Node.TryStopAsync(Overtime);
        Sim.Note($"{this} has ended");
        return Sim.Now - began;
    }

    public void Kill()
    {
        Sim.Note($"{this} is killed");
        Node.Retire();
    }

    /// <summary>Reads the services of the process, also while it starts or stops.</summary>
    /// <returns>The default if there is no process, or if its replicas are not open.</returns>
    public T? Read<T>(Func<IServiceProvider, T> read)
    {
        if (_running is not ({ IsDead: false } process, var services))
            return default;
        try
        {
            return Sim.Scheduler.Call(process, () => read(services));
        }
        catch (Exception error) when (error is ReplicationUnavailableException or ObjectDisposedException)
        {
            return default;
        }
    }

    public RaftGroup? Replica(string group = ReplicationGroups.Default) =>
        Read(services => services.GetRequiredService<IReplicationHost>().GetGroup(group));

    public override string ToString() => $"{Node}{(Template.IsDisposable ? ", disposable," : "")}";

    private void Apply(ISiloBuilder silo, Action<RaftReplicationOptions> common)
    {
        var template = Template;
        StartedAt = Sim.Now;
        silo.AddRaftReplication(options =>
        {
            common(options);
            options.DisposableDataDirectory = template.IsDisposable;
            template.Configure?.Invoke(options);
        });
        silo.AddStartupTask(Attach, ServiceLifecycleStage.First);
        silo.AddStartupTask((services, _) => RunStartupAsync(template.Startup, services));
        template.More?.Invoke(silo);
    }

    private Task Attach(IServiceProvider services, CancellationToken cancellationToken)
    {
        _running = (Node.Machine.Process!, services);
        return Task.CompletedTask;
    }

    private async Task RunStartupAsync(Startup startup, IServiceProvider services)
    {
        var group = services.GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default);
        if (startup == Startup.Throws)
        {
            await Task.Delay(Seconds(5));
            throw new InvalidOperationException("This build lacks a setting.");
        }

        while (startup == Startup.Hangs || (startup == Startup.WaitsForVote && !group.HasVote))
            await Task.Delay(Seconds(1));
        HasPassedStart = true;
    }
}
