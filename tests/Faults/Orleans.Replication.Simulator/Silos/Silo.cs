using System.Net;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;
using Orleans.Hosting;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Catalog;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Moves;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Groups;
using Orleans.Replication.Hosting;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Serialization.Contracts;
using Orleans.Runtime;

namespace Orleans.Replication.Simulator.Silos;

/// <summary>A machine that runs the replication of a silo with all its services, but without Orleans and libp2p.</summary>
internal sealed class Silo(SiloCluster cluster, Machine machine) : Peer(cluster.Sim, machine), IHost
{
    private static readonly TimeSpan StopTimeout = Seconds(30);
    private static readonly TimeSpan RestartDelay = Seconds(5);

    private Running? _running;
    private SimProcess? _stopping;
    private bool _isRetired;

    /// <summary>The last process whose start has ended. Only then does Orleans pass calls to it.</summary>
    private (SimProcess Process, IServiceProvider Services)? _serving;

    /// <summary>True if the name server knows this silo. It learns of a silo when that starts for the first time.</summary>
    public bool IsListed { get; set; }

    /// <summary>The settings of the next start.</summary>
    public SiloSettings Settings { get; set; } = SiloSettings.Right;

    public Site Site { get; set; }

    /// <summary>The backup that the next start is given.</summary>
    public string? RestoreFrom { get; set; }

    /// <summary>The error of the last start that was refused.</summary>
    public string? Refusal { get; private set; }

    public bool IsStopping => _stopping is { IsDead: false };

    /// <summary>What the last process knows about the identities of the groups; nothing before the first one.</summary>
    public GroupIdentities Identities { get; private set; } = new(TimeProvider.System, NullLoggerFactory.Instance);

    /// <summary>The replica of a group; null if the silo is down or has none.</summary>
    public RaftGroup? Find(string group) => _running is { Process.IsDead: false } running ? running.Host.Find(group) : null;

    /// <summary>Reads something of a replica at once; the default if the silo has no replica that is in service.</summary>
    public T? Read<T>(string group, Func<RaftGroup, T> read) =>
        Find(group) is { IsServing: true } replica ? Sim.Scheduler.Call(_running!.Process, () => read(replica)) : default;

    /// <summary>The calls of an application on the replica of a group; null if the silo would send them to another one.</summary>
    public Client? Client(string group) =>
        Read(group, replica => SiloCluster.IsShard(group) ? _running!.Shards.FindServing(group) : replica) is { } serving
            ? new Client(Sim, _running!.Process, serving, cluster.Histories[group])
            : null;

    /// <summary>Runs a call of an application in the process of this silo.</summary>
    /// <exception cref="ReplicationUnavailableException">The silo does not serve.</exception>
    public Task<T> CallAsync<T>(Func<IServiceProvider, Task<T>> call) =>
        _serving is ({ IsDead: false } process, var services) && !IsStopping
        ? process.RunAsync(() => call(services))
        : Task.FromException<T>(new ReplicationUnavailableException($"{this} is down."));

    /// <summary>Reads through the provider in the settings. Requires that a silo with changed settings gives no answer.</summary>
    /// <returns>False if the silo is down, or the read has failed.</returns>
    public async Task<bool> TryReadByProviderAsync()
    {
        if (_serving is not ({ IsDead: false } process, var services))
            return false;
        var claims = (SimulatedClaims)services.GetRequiredService<IClaimSource>();
        var isAnswered = false;
        try
        {
            await process.RunAsync(async () => isAnswered = await claims.TryReadAsync(services.GetRequiredService<DataRoutes>()));
        }
        catch (ProcessKilledException)
        {
            return false;
        }

        if (isAnswered && claims.Settings != SiloSettings.Right)
            Sim.Fail(SimulatedClaims.RightData, $"{this} has answered with {claims.Settings}.");
        return isAnswered;
    }

    /// <summary>Does what <c>shards --leave</c> does.</summary>
    /// <returns>False if the command has failed.</returns>
    public async Task<bool> SetLeavingAsync(Silo silo, bool leaves)
    {
        if (Find(ReplicationGroups.Default) is null)
            return false;
        var (process, _, _, balancer) = _running!;
        try
        {
            await process.RunAsync(() => balancer.SetLeavingAsync(silo.PeerId, leaves, CancellationToken.None));
            return true;
        }
        catch (Exception e) when (e is RaftException or ArgumentException or ProcessKilledException)
        {
            return false;
        }
    }

    /// <summary>Does what <c>members remove</c> does.</summary>
    /// <returns>False if the command was refused, or has failed.</returns>
    public async Task<bool> RemoveAsync(Silo silo)
    {
        if (Find(ReplicationGroups.Default) is not { } group)
            return false;
        try
        {
            await _running!.Process.RunAsync(() => group.RemoveAsync(silo.PeerId));
            return true;
        }
        catch (Exception e) when (e is RaftException or ProcessKilledException || (e is IOException && Machine.Disk.HasEverFailed))
        {
            Sim.Note($"{silo} is not removed: {e.Message}");
            return false;
        }
    }

    /// <summary>Does what <c>incarnations adopt</c> does. The silo must have started.</summary>
    public Task AdoptAsync(string group, string incarnation) => _running!.Process.RunAsync(() => _serving!.Value.Services
        .GetRequiredService<IncarnationRequests>().AnswerAsync(new() { Group = group, Adopt = incarnation }, CancellationToken.None));

    /// <summary>True if the process runs, and its start has ended.</summary>
    public bool CanBackUp => _serving is { Process.IsDead: false };

    /// <summary>Does what <c>backup</c> does.</summary>
    /// <returns>Null if the silo is down, or the backup has failed.</returns>
    public async Task<ClusterBackupInfo?> TryBackUpAsync(Stream destination, CancellationToken cancellationToken)
    {
        if (_serving is not ({ IsDead: false } process, var services))
            return null;
        try
        {
            return await process.RunAsync(() => services.GetRequiredService<IClusterBackup>().WriteAsync(destination, cancellationToken));
        }
        catch (Exception e) when (e is ReplicationUnavailableException or IOException or ProcessKilledException
            || (e is OperationCanceledException && cancellationToken.IsCancellationRequested))
        {
            Sim.Note($"the backup on {this} has failed: {e.Message}");
            return null;
        }
    }

    /// <summary>Empties the disk. The silo never starts again.</summary>
    public void Retire()
    {
        _isRetired = true;
        Wipe(keepsKey: true);
    }

    public async Task StartAsync()
    {
        if (_isRetired)
            return;
        var (process, settings) = (Machine.Boot(), Settings);
        IsListed = true;
        Sim.Count("starts");
        try
        {
            await process.RunAsync(() => StartServicesAsync(process, settings));
        }
        catch (ProcessKilledException)
        {
            // The next process is started by the code that has killed this one.
        }
        catch (ReplicationConfigurationException e) when (settings != SiloSettings.Right
            || e.Message.Contains("was not restored, because", StringComparison.Ordinal)
            || Find(ReplicationGroups.Default)?.Role == RaftRole.Removed)
        {
            Refusal = e.Message;
            Sim.Note($"{this} is refused: {e.Message}");
            Sim.Count("refused settings");
            if (Machine.Process == process)
                Machine.Kill();
        }
        catch (Exception e) when (_stopping == process
            || (e is ReplicationException or RaftException && (Machine.Disk.HasEverFailed || Machine.HasOlderCopy)))
        {
            Sim.Note($"{this} cannot start: {e.Message}");
            await Sim.Delay(RestartDelay);
            if (Machine.Process == process && _stopping != process)
                await StartAsync();
        }
    }

    public async Task StopAsync()
    {
        if (IsStopping || _running is not { Process.IsDead: false } running)
            return;
        _stopping = running.Process;
        await Task.WhenAny(running.Process.RunAsync(() => running.Host.DisposeAsync().AsTask()), Sim.Delay(StopTimeout));
        if (Machine.Process == running.Process)
            Machine.Kill();
    }

    /// <summary>Ends the process, and empties the disk.</summary>
    /// <param name="keepsKey">True if an operator has a copy of the key. Otherwise, the next process has a new identity.</param>
    public void Wipe(bool keepsKey = false)
    {
        Sim.Note($"the disk is lost: {this}");
        Sim.Count("lost disks");
        Machine.Wipe();
        if (!keepsKey)
            PeerId = DrawPeerId();
    }

    private async Task StartServicesAsync(SimProcess process, SiloSettings settings)
    {
        var services = new ServiceCollection()
            .AddSingleton(process.Time)
            .AddSingleton(process.Logs)
            .AddSingleton(typeof(ILogger<>), typeof(Logger<>))
            .AddSingleton<ISiloTransport>(new SimulatedTransport(this, process))
            .AddSingleton<ISiloEnvironment>(new SimulatedEnvironment(cluster.Names, process))
            .AddSingleton<IClaimSource>(new SimulatedClaims(settings, cluster.Layout))
            .AddSingleton(provider => (IDeclaredContracts)provider.GetRequiredService<IClaimSource>())
            .AddSingleton(new Orleans.Serialization.Serializer(null!)) // Only operations on states use it.
            .AddRaftReplication(options =>
            {
                cluster.Configure(options, Machine);
                (options.RestoreFrom, options.Zone, options.Standby) = (RestoreFrom, Site.Zone, Site.IsStandby);
            });
        foreach (var (name, history) in cluster.Histories)
            services.AddReplicatedTable(name, (_, _) => new LedgerTable(history, Machine, () => cluster.HasOther(this, name)));
        var provider = services.BuildServiceProvider();
        var host = provider.GetRequiredService<ReplicationHost>();
        Identities = provider.GetRequiredService<GroupIdentities>();
        _running = new(process, host, provider.GetRequiredService<ShardReplicas>(), provider.GetRequiredService<ShardBalancer>());
        var lifecycle = new SiloLifecycleSubject(NullLogger<SiloLifecycleSubject>.Instance);
        host.Participate(lifecycle);
        provider.GetRequiredService<CatalogWatch>().Participate(lifecycle);
        provider.GetRequiredService<MoveService>().Participate(lifecycle);
        cluster.Starting?.Invoke(provider);
        await lifecycle.OnStart();
        _serving = (process, provider);
    }

    private sealed record Running(SimProcess Process, ReplicationHost Host, ShardReplicas Shards, ShardBalancer Balancer);

    private sealed class SimulatedEnvironment(NameServer names, SimProcess process) : ISiloEnvironment
    {
        public Task<IPAddress[]> LookUpAsync(string host) => names.LookUpAsync(host);

        public RaftNode CreateNode(RaftNodeOptions options, IEnumerable<RaftGroupOptions> groups) =>
            new(options, groups, process.Logs, process.Time);

        public IEnumerable<VersionReport> ReadSiloVersions() => [];
    }
}
