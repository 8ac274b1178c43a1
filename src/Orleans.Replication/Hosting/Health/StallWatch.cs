using System.Diagnostics.CodeAnalysis;
using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Storage;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting.Health;

/// <summary>Watches this silo's disk, its thread pool and the progress of its groups, for the log, the metrics and the health checks.</summary>
internal sealed partial class StallWatch(
    IReplicationHost host, ShardReplicas shards, IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time,
    LifecycleLoops loops,
    ILoggerFactory loggers)
    : ILifecycleParticipant<ISiloLifecycle>
{
    /// <summary>The time between two checks.</summary>
    public static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>A group may need several rounds to elect a leader.</summary>
    private const int ElectionsInLimit = 4;

    private static readonly TimeSpan ShortestLimit = TimeSpan.FromSeconds(10);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.StallWatch);

    /// <summary>Null before the silo starts, because the options may be invalid before.</summary>
    public DiskStalls? Disk { get; private set; }

    /// <inheritdoc cref="Disk"/>
    public PoolStalls? Pool { get; private set; }

    public ProgressStalls Progress { get; } = new(loggers.CreateLogger(LogCategories.StallWatch));

    /// <summary>Starts before the groups, because the disk may hang while they open.</summary>
    public void Participate(ISiloLifecycle observer) =>
        loops.Subscribe(observer, nameof(StallWatch), ReplicationStages.BesideHost, RunAsync);

    [SuppressMessage("Design", "CA1031", Justification = "The next check must run after any error.")]
    private async Task RunAsync(CancellationToken cancellationToken)
    {
        var disk = Disk = new DiskStalls(Path.GetFullPath(options.Value.DataDirectory), options.Value.DiskStallTimeout, _logger);
        var electionTime = (options.Value.MinElectionTimeout + options.Value.MaxElectionTimeout) / 2;
        var pool = Pool = new PoolStalls(electionTime, work => ThreadPool.UnsafeQueueUserWorkItem(_ => work(), null), time, _logger);
        using var meter = new Meter("Orleans.Replication");
        meter.CreateObservableGauge(
            "orleans.replication.threads.starved", () => pool.Problem is null ? 0 : 1, "{pool}", "1 while the thread pool is starved, else 0.");
        meter.CreateObservableGauge(
            "orleans.replication.disk.stalled", () => disk.Problem is null ? 0 : 1, "{disk}", "1 while the disk of this silo hangs, else 0.");
        meter.CreateObservableGauge(
            "orleans.replication.progress.stalled", () => Progress.Stalled.Count, "{group}", "Groups that commit nothing although writes wait.");
        using var timer = new PeriodicTimer(Interval, time);
        while (await timer.WaitForNextTickAsync(cancellationToken).ConfigureAwait(false))
        {
            try
            {
                // A virtual clock fires its timers on another thread, and its jumps say nothing about the pool.
                if (Thread.CurrentThread.IsThreadPoolThread)
                    pool.Check();
                disk.Check(DiskWork.Running);
                Progress.Check([.. SampleReplicas().Concat(SampleOtherSilos()).DistinctBy(sample => sample.Group)]);
            }
            catch (ReplicationUnavailableException)
            {
                // The groups are not open yet.
            }
            catch (Exception error)
            {
                LogFailed(error);
            }
        }
    }

    /// <summary>A leader also counts the writes of other silos, in its queue and in its log.</summary>
    private IEnumerable<WriteSample> SampleReplicas()
    {
        foreach (var group in host.Groups)
        {
            if (group.Started is not { Engine: var engine } replica)
                continue;
            var remote = shards.RemoteWrites?.GetValueOrDefault(group.Name);
            var areWaiting = replica.Proposer.Waiting.Commands > 0 || replica.Queue.Waiting.Commands > 0 || remote?.AreWaiting == true
                || (engine.Role == RaftRole.Leader && engine.LastIndex > engine.CommitIndex);
            yield return new(group.Name, replica.State.Position.Commands + (remote?.Answered ?? 0), areWaiting, LimitOf(replica.Options));
        }
    }

    private IEnumerable<WriteSample> SampleOtherSilos() =>
        shards.RemoteWrites?.Select(one => new WriteSample(one.Key, one.Value.Answered, one.Value.AreWaiting, LimitOf(options.Value))) ?? [];

    /// <summary>A group whose writes succeed in their time limit is only slow.</summary>
    private static TimeSpan LimitOf(RaftOptions group) =>
        new[] { ShortestLimit, group.ProposalTimeout, ElectionsInLimit * group.MaxElectionTimeout }.Max();

    [LoggerMessage(Level = LogLevel.Warning, Message = "The disk and the progress of the groups could not be checked.")]
    private partial void LogFailed(Exception exception);
}
