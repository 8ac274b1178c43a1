using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Groups;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules;

/// <summary>Looks after the indexes or the rules of expiry in a group that this silo leads.</summary>
internal interface IRuleKeeper
{
    /// <summary>Returns one job for each index or rule that this silo declares, or that the group has stored.</summary>
    IEnumerable<RuleJob> JobsOf(RaftGroup group);
}

/// <param name="Subject">Names the index or the rule, as the start of a sentence.</param>
/// <param name="Run">
/// Does what is due. Its first argument receives each problem for the alarm, and null when that has passed.
/// </param>
internal sealed record RuleJob(string Subject, Func<Action<string?>, CancellationToken, Task> Run);

/// <summary>
/// Runs the jobs of the keepers in the groups that this silo leads, and collects their problems. A job that has ended
/// starts again after a moment. Each has a task of its own, so that a slow group does not delay the others.
/// </summary>
internal sealed partial class RuleJobs(
    IReplicationHost host, DeclaredRules own, IEnumerable<IRuleKeeper> keepers, LifecycleLoops loops,
    [SiloClock] TimeProvider time,
    ILoggerFactory loggers) : ILifecycleParticipant<ISiloLifecycle>
{
    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.StateRules);
    private readonly ConcurrentDictionary<(RaftGroup Group, string Subject), string> _problems = [];

    /// <summary>The text of the alarm; null if all is well.</summary>
    public string? Problem => _problems.IsEmpty
        ? null
        : string.Join(" ", _problems.Where(one => one.Key.Group.Role == RaftRole.Leader)
            .Select(one => $"{one.Key.Subject}: {one.Value}").Distinct().Order(StringComparer.Ordinal).Take(10)) is [_,
                ..] text ? text : null;

    /// <summary>A silo without declarations only removes what others have left.</summary>
    private TimeSpan Interval => TimeSpan.FromSeconds(own is { Indexes: [], Expiries: [] } ? 30 : 0.5);

    public void Participate(ISiloLifecycle lifecycle) =>
        loops.Subscribe(lifecycle, "indexes and expiry", ServiceLifecycleStage.Active, RunAsync);

    /// <summary>True for the errors of a group or another store that may pass.</summary>
    public static bool MayPass(Exception error) =>
        error is RaftException or ReplicationException or LoadRejectedException or RpcException
            or IOException or ObjectDisposedException;

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        foreach (var rule in own.Expiries)
            LogPeriod(rule.State.Source, rule.Period);
        Dictionary<(RaftGroup Group, string Subject), Task> running = [];
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        try
        {
            while (true)
            {
                foreach (var (key, job) in running.Where(job => job.Value.IsCompleted).ToList())
                {
                    running.Remove(key);
                    await job.ConfigureAwait(false);
                }

                var due = host.Groups.SelectMany(JobsOf).ToDictionary();
                foreach (var key in _problems.Keys.Where(key => !due.ContainsKey(key)))
                    _problems.TryRemove(key, out _);
                foreach (var (key, job) in due.Where(job => !running.ContainsKey(job.Key)))
                    running[key] = RunAsync(key.Group, job, ended.Token);
                await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
            }
        }
        finally
        {
            await ended.CancelAsync().ConfigureAwait(false);
            await Task.WhenAll(running.Values).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private List<((RaftGroup Group, string Subject), RuleJob)> JobsOf(RaftGroup group)
    {
        try
        {
            return group.Role != RaftRole.Leader ? [] :
            [
                .. keepers.SelectMany(keeper => keeper.JobsOf(group)).DistinctBy(job => job.Subject)
                    .Select(job => ((group, job.Subject), job)),
            ];
        }
        catch (Exception error) when (MayPass(error))
        {
            return [];
        }
    }

    private async Task RunAsync(RaftGroup group, RuleJob job, CancellationToken cancellationToken)
    {
        try
        {
            await Task.Yield();
            await job.Run(Report, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (MayPass(error))
        {
            // A group without a majority has alarms of its own.
            LogDelayed(error, job.Subject, group.Name);
            if (error is ReplicationDiskFullException or OperationRejectedException or RpcException)
                Report(error.Message);
        }

        void Report(string? problem)
        {
            if (problem is null)
                _problems.TryRemove((group, job.Subject), out _);
            else
                _problems[(group, job.Subject)] = problem;
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message = "Each {State} is declared to expire {Period} after its last write.")]
    private partial void LogPeriod(Data.StateSource state, TimeSpan period);

    [LoggerMessage(Level = LogLevel.Debug, Message = "{Subject}: the work in group {Group} continues later")]
    private partial void LogDelayed(Exception exception, string subject, string group);
}
