using System.Diagnostics.Metrics;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Time;
using Orleans.Runtime;

namespace Orleans.Replication.Cluster.Moves;

/// <summary>
/// Runs this silo's part of the moves in the catalog: the <see cref="MoveCoordinator"/> while it leads <c>default</c>, and a
/// <see cref="MoveWorker"/> for each source group that it leads. A worker goes on when the leader changes, because a new one
/// would have to compare all keys. The leader takes over when the reports stop.
/// </summary>
internal sealed partial class MoveService(
    ILocalReplicas host,
    ShardReplicas shards,
    DataRoutes routes,
    EmptySets emptySets,
    LifecycleLoops loops,
    [SiloClock] TimeProvider time,
    ILoggerFactory loggers) : ILifecycleParticipant<ISiloLifecycle>, IDisposable
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan IdleInterval = TimeSpan.FromSeconds(10);

    /// <summary>The time without a report after which another worker takes over.</summary>
    private static readonly TimeSpan Silence = 5 * MoveWorker.ReportInterval;

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Moves);
    private readonly Meter _meter = new("Orleans.Replication");
    private readonly Dictionary<Job, (Task Task, CancellationTokenSource Stop)> _running = [];
    private readonly Dictionary<Job, ClaimWatch> _lastReports = [];

    private IEnumerable<CatalogEntry> Moving => routes.View.Catalog.Entries.Where(entry => entry.Move is { IsActive: true });

    /// <summary>Adds moves to a silo with replicas.</summary>
    public static void AddTo(IServiceCollection services)
    {
        services.AddKeyedSingleton<IReplicatedTable, MoveTable>(ReplicationGroups.Default);
        services.AddSingleton<MoveCommands>();
        services.AddSingleton<EmptySets>();
        services.AddSingleton<MoveService>();
        services.AddSingleton<ILifecycleParticipant<ISiloLifecycle>>(provider => provider.GetRequiredService<MoveService>());
    }

    public void Participate(ISiloLifecycle observer)
    {
        _meter.CreateObservableGauge(
            "orleans.replication.catalog.moves", () => Moving.Count(), "{name}", "Names whose data is being moved.");
        loops.Subscribe(observer, "Moves", ReplicationStages.Accepted, RunAsync);
    }

    public void Dispose() => _meter.Dispose();

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        var wakeup = new Wakeup(time);
        using var following = routes.Changed.Add(wakeup.Signal);
        try
        {
            while (true)
            {
                // A move may have created the first set.
                shards.Begin();
                try
                {
                    Follow(host.GetGroup(ReplicationGroups.Default));
                }
                catch (Exception error) when (error is RaftException or ObjectDisposedException)
                {
                    LogInterrupted(error);
                }

                await wakeup.WaitAsync(_running.Count > 0 || Moving.Any() ? Interval : IdleInterval, cancellationToken)
                    .ConfigureAwait(false);
            }
        }
        finally
        {
            await Task.WhenAll(_running.Values.Select(job => job.Stop.CancelAsync())).ConfigureAwait(false);
            await Task.WhenAll(_running.Values.Select(job => job.Task)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private void Follow(RaftGroup cluster)
    {
        foreach (var (job, (task, stop)) in _running.Where(job => job.Value.Task.IsCompleted).ToList())
        {
            _running.Remove(job);
            stop.Dispose();

            // An unexpected error fails the loop, which reports it and starts again.
            task.GetAwaiter().GetResult();
        }

        var wanted = Moving.SelectMany(entry => JobsOf(entry.Name, entry.Move, cluster)).Concat(ChecksOfSets(cluster)).ToDictionary();
        foreach (var (_, (_, stop)) in _running.Where(job => !wanted.ContainsKey(job.Key)))
            _ = stop.CancelAsync();
        foreach (var (job, run) in wanted.Where(job => !_running.ContainsKey(job.Key)).ToList())
        {
            var stop = new CancellationTokenSource();
            _running[job] = (RunJobAsync(run, stop.Token), stop);
        }

        if (!Moving.Any())
            _lastReports.Clear();
    }

    private IEnumerable<(Job, Func<CancellationToken, Task>)> JobsOf(string name, DataMove move, RaftGroup cluster)
    {
        if (cluster is { Role: RaftRole.Leader, IsServing: true })
            yield return (new(name, move.Step, MoveTable.Coordinator),
                new MoveCoordinator(name, move, cluster, routes, time, _logger).RunAsync);
        var layout = new MoveLayout(name, move);
        foreach (var (i, source) in (move.IsCopying ? layout.Sources : []).Index())
        {
            var job = new Job(name, move.Id, source);
            if ((shards.FindPlacement(source) is null ? host.Find(source) : shards.FindServing(source)) is { } replica
                && (_running.ContainsKey(job)
                    || (IsVacant(job, MoveTable.Find(cluster, layout, source)) && replica.Role == RaftRole.Leader)))
                yield return (job, stop => new MoveWorker(layout, i, replica, cluster, routes, time).RunAsync(stop));
        }
    }

    /// <summary>Each check is repeated after a change of the catalog, or after a pause.</summary>
    private IEnumerable<(Job, Func<CancellationToken, Task>)> ChecksOfSets(RaftGroup cluster)
    {
        var catalog = routes.View.Catalog;
        foreach (var set in cluster is { Role: RaftRole.Leader, IsServing: true } ? emptySets.FindDoubtful(catalog) : [])
            yield return (new(DataNames.Group, catalog.Version, set), stop => CheckAsync(set, stop));

        async Task CheckAsync(string set, CancellationToken cancellationToken)
        {
            await emptySets.CheckAsync(catalog, set, cancellationToken).ConfigureAwait(false);
            await Task.Delay(Silence, time, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>True if no other silo seems to copy a source group.</summary>
    private bool IsVacant(Job job, (MoveReport? Report, long Version) last)
    {
        _lastReports.TryAdd(job, new(time));
        return _lastReports[job].SilenceAt(last.Version) >= Silence || last.Report is null || last.Report.Silo == host.PeerId;
    }

    private async Task RunJobAsync(Func<CancellationToken, Task> run, CancellationToken cancellationToken)
    {
        await Task.Yield();
        try
        {
            await run(cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is ReplicationException or RaftException or ObjectDisposedException or OperationCanceledException)
        {
            if (!cancellationToken.IsCancellationRequested)
                LogInterrupted(error);
        }
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "A step of a move was interrupted. It starts again, here or on another silo.")]
    private partial void LogInterrupted(Exception exception);

    /// <summary>A phase of the coordinator, or the work for a source group.</summary>
    private readonly record struct Job(string Name, long Step, string Source);
}
