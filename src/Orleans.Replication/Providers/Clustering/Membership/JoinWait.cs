using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Clustering.Membership;

/// <summary>
/// Orleans lets a silo join only when all active silos answer it. Meanwhile, this class looks for <see cref="LostProcesses"/>,
/// and reports the silent silos. Silence does not prove their death, so they are left to Orleans' probes.
/// </summary>
internal sealed partial class JoinWait(
    LostProcesses lost, RaftMembershipTable table, ISiloStatusOracle self, IOptions<ClusterMembershipOptions> options,
    LifecycleLoops loops, [SiloClock] TimeProvider time, ILoggerFactory loggers)
    : ILifecycleParticipant<ISiloLifecycle>
{
    private const int LooksPerLogLine = 6;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.LostProcesses);
    private volatile string? _reason;

    /// <summary>The silos for which this one waits, and how long; null if it does not wait.</summary>
    public string? Reason => _reason;

    public void Participate(ISiloLifecycle observer)
    {
        observer.Subscribe(nameof(LostProcesses), ReplicationStages.BeforeValidation, lost.LookBeforeJoinAsync);
        loops.Subscribe(observer, nameof(JoinWait), ReplicationStages.BeforeValidation, RunAsync);
    }

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        var began = time.GetUtcNow().UtcDateTime;
        for (var look = 0; ; look++)
        {
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
            if (self.CurrentStatus != SiloStatus.Joining)
                break;
            await lost.LookBeforeJoinAsync(cancellationToken).ConfigureAwait(false);
            _reason = await DescribeAsync(began, cancellationToken).ConfigureAwait(false);
            var level = WaitLevel.After(Interval * (look + 1));
            if (_reason is { } reason && look % LooksPerLogLine == 0 && self.CurrentStatus == SiloStatus.Joining)
                LogWaiting(level, reason);
        }

        _reason = null;
    }

    private async Task<string?> DescribeAsync(DateTime began, CancellationToken cancellationToken)
    {
        List<MembershipEntry> silent;
        try
        {
            silent = [.. (await table.ReadActiveAsync(cancellationToken).ConfigureAwait(false))
                .Select(row => row.Entry).Where(entry => entry.IAmAliveTime < began)];
        }
        catch (ReplicationException)
        {
            // The checks of the groups report this.
            return null;
        }

        if (silent.Count == 0)
            return null;

        // A joining silo probes only those that have missed their heartbeats. After the verdict, it tries to join once more.
        var rules = options.Value;
        var left = silent.Max(entry => entry.IAmAliveTime) - time.GetUtcNow().UtcDateTime
            + (rules.IAmAliveTablePublishTimeout * rules.NumMissedTableIAmAliveLimit) + (rules.ProbeTimeout * (rules.NumMissedProbesLimit + 1));
        var names = string.Join(", ", silent.Select(entry => $"{entry.SiloName} ({entry.SiloAddress})"));
        return $"This silo waits until each active silo answers or is declared dead. Without a heartbeat since its start: {names}. "
            + (left > TimeSpan.Zero
                ? $"If their machines are gone, this takes about {(int)left.TotalSeconds + 1} s more."
                : "Orleans' verdict is due. If it does not come, start more silos, so that there are enough votes.");
    }

    [LoggerMessage(Message = "{Reason}")]
    private partial void LogWaiting(LogLevel level, string reason);
}
