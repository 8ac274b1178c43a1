using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Options;
using Orleans.Configuration;

namespace Orleans.Replication.Simulator.Applications;

internal enum Role
{
    Silo,

    /// <summary>A silo without a replica.</summary>
    Worker,
    Client,
}

/// <summary>A machine that runs a whole Orleans silo or client. A process that ends by itself is started again.</summary>
internal sealed class Node(Deployment deployment, string id, Role role)
    : Peer(deployment.Sim, deployment.Sim.AddMachine(id, Conditions.DrawClockRate(deployment.Sim))), IHost
{
    private const int MaxFailedStarts = 8;

    private static readonly TimeSpan StopTimeout = Seconds(30);
    private static readonly TimeSpan RestartDelay = Seconds(5);

    private Running? _last;
    private int _failedStarts;

    public Deployment Deployment => deployment;

    public Role Role => role;

    /// <summary>Replaces the settings of the deployment.</summary>
    public Settings? OwnSettings { get; set; }

    /// <summary>True if the node may fail any number of starts.</summary>
    public bool MayFailToStart { get; set; }

    /// <summary>False for a program that keeps running after <see cref="IHostApplicationLifetime.StopApplication"/>.</summary>
    public bool EndsWithApplication { get; set; } = true;

    /// <summary>Only one silo has <see cref="RareGrain"/>.</summary>
    public bool HasAllClasses => deployment.Nodes[0] == this;

    public bool IsStopping => _last is { Process.IsDead: false, IsStopping: true };

    public bool IsServing => _last is { Process.IsDead: false, HasStarted: true, IsStopping: false };

    /// <summary>False also for a standby that stays out of Orleans.</summary>
    public bool CallsGrains => IsServing && !_last!.StaysOutOfOrleans;

    /// <summary>Why a process has last ended by itself.</summary>
    public string? LastExit { get; private set; }

    /// <summary>Runs code of the application in the process of this node.</summary>
    /// <exception cref="ReplicationUnavailableException">The node does not serve.</exception>
    public Task<T> CallAsync<T>(Func<IServiceProvider, Task<T>> call) => IsServing && _last is { } running
        ? running.Process.RunAsync(() => call(running.Services!))
        : Task.FromException<T>(new ReplicationUnavailableException($"{this} is down."));

    /// <summary>Returns what a monitor would report about the checks with these tags, or all; null if nothing.</summary>
    public async Task<string?> FindAlarmAsync(params string[] tags)
    {
        if (!IsServing || Machine.Process!.IsPaused)
            return $"{this} does not answer. {LastExit}";
        if (role == Role.Client)
            return null;
        try
        {
            var report = await CallAsync(services => services.GetRequiredService<HealthCheckService>()
                .CheckHealthAsync(check => tags.Length == 0 || check.Tags.Overlaps(tags)));

            // That a check waits for other silos is not its result yet.
            if (report.Entries.Values.Any(entry => entry.Description == Hosting.Health.CheckRunner.Pending))
            {
                await Sim.Delay(Seconds(1));
                return await FindAlarmAsync(tags);
            }

            return report.Entries.Where(entry => entry.Value.Status != HealthStatus.Healthy)
                .Select(entry => $"{this}: {entry.Key}: {entry.Value.Description}").FirstOrDefault();
        }
        catch (ProcessKilledException)
        {
            return $"{this} has ended.";
        }
    }

    public async Task StartAsync()
    {
        var (running, settings) = (_last = new(Machine.Boot()), OwnSettings ?? deployment.Settings);
        if (role != Role.Silo)
            PeerId = DrawPeerId();
        Sim.Count("starts");
        try
        {
            await running.Process.RunAsync(async () =>
            {
                running.Services = Build(running, settings);
                foreach (var service in running.Services.GetServices<IHostedService>())
                    await service.StartAsync(CancellationToken.None);
                running.StaysOutOfOrleans = running.Services.GetService<ISiloLifecycleSubject>() is Hosting.ReplicasOnly;
                (running.HasStarted, _failedStarts) = (true, 0);
            });
        }
        catch (Exception e)
        {
            if (e is not ProcessKilledException && ++_failedStarts > MaxFailedStarts && !MayFailToStart)
                Sim.Fail(ApplicationRules.Answers, $"{this} does not start: {e}");
            Exit(running, $"Its start has failed: {e}");
        }
    }

    public Task StopAsync() => TryStopAsync(overtime: TimeSpan.Zero);

    /// <param name="overtime">How long the process may run after the host has cancelled its stop.</param>
    /// <returns>True if the stop has ended before the process was killed, even with an error.</returns>
    public async Task<bool> TryStopAsync(TimeSpan overtime)
    {
        if (_last is not { Process.IsDead: false, IsStopping: false } running)
            return false;
        running.IsStopping = true;
        var hasEnded = false;
        if (running.HasStarted)
        {
            var stop = running.Process.RunAsync(StopServicesAsync);
            await Task.WhenAny(stop, Sim.Delay(StopTimeout + overtime));
            hasEnded = stop.IsCompleted && !running.Process.IsDead;
        }

        if (Machine.Process == running.Process)
            Machine.Kill();
        return hasEnded;

        async Task StopServicesAsync()
        {
            using var limit = new CancellationTokenSource(StopTimeout);
            running.Services!.GetRequiredService<IHostApplicationLifetime>().StopApplication();
            var hosted = running.Services!.GetServices<IHostedService>().Reverse();
            if (running.Services!.GetRequiredService<IOptions<HostOptions>>().Value.ServicesStopConcurrently)
            {
                await Task.WhenAll(hosted.Select(service => service.StopAsync(limit.Token)));
            }
            else
            {
                foreach (var service in hosted)
                    await service.StopAsync(limit.Token);
            }

            await running.Services!.DisposeAsync();
        }
    }

    /// <summary>Ends the process, and empties the disk. Without a copy of the key, the next process has a new identity.</summary>
    public void Wipe(bool keepsKey = false)
    {
        Machine.Wipe();
        if (!keepsKey)
            PeerId = DrawPeerId();
    }

    /// <summary>Kills the process, and cancels a pending restart.</summary>
    public void Retire()
    {
        Machine.Kill();
        _last = null;
    }

    /// <summary>For a process that moves its key and its log aside.</summary>
    public void ChangeIdentity()
    {
        Machine.Disk.Log.Forget();
        PeerId = DrawPeerId();
    }

    private ServiceProvider Build(Running running, Settings settings)
    {
        var services = new ServiceCollection();
        var surroundings = new Surroundings(this, running.Process, why => Exit(running, why));
        surroundings.AddTo(services);
        services.Configure<ClusterOptions>(options => options.ClusterId = options.ServiceId = "simulated");
        if (role == Role.Client)
            services.AddOrleansClient(client => (settings.Client ?? settings.Apply)(client, this));
        else
            services.AddOrleans(silo => settings.Apply(silo, this));
        surroundings.ReplaceOrleansParts(services, hasSockets: !settings.CallsOverLibp2p);
        return services.BuildServiceProvider();
    }

    private void Exit(Running running, string why)
    {
        Sim.Scheduler.After(TimeSpan.Zero, Sim.Scheduler.Outside, () => Sim.Spawn(RestartAsync));

        async Task RestartAsync()
        {
            if (running.Process.IsDead || running.IsStopping)
                return;
            Sim.Note($"{this} ends: {LastExit = why}");
            Sim.Count("processes that have ended themselves");
            Machine.Kill();
            await Sim.Delay(RestartDelay * Math.Max(1, _failedStarts));
            if (_last == running)
                await StartAsync();
        }
    }

    private sealed class Running(SimProcess process)
    {
        public SimProcess Process => process;

        public ServiceProvider? Services { get; set; }

        public bool HasStarted { get; set; }

        public bool IsStopping { get; set; }

        public bool StaysOutOfOrleans { get; set; }
    }
}
