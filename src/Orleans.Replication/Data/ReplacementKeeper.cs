using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>Completes or undoes the replacements that a lost silo or tool has left, in the groups that this silo leads.</summary>
internal sealed partial class ReplacementKeeper(
    IReplicationHost host, IOptions<RaftReplicationOptions> options, LifecycleLoops loops, [SiloClock] TimeProvider time,
    ILoggerFactory loggers)
    : ILifecycleParticipant<ISiloLifecycle>
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>A copy that gets no batch for this time is discarded.</summary>
    private static readonly TimeSpan StagedSilence = TimeSpan.FromMinutes(10);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Data);

    /// <summary>Since when each record has its version.</summary>
    private Dictionary<(string Group, long Version), long> _seen = [];

    public void Participate(ISiloLifecycle lifecycle) =>
        loops.Subscribe(lifecycle, "Replacements", ReplicationStages.CatchUp + 2, RunAsync);

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        // Each copy has a task of its own, so that a slow group does not delay the others.
        var running = new Dictionary<(string Group, long Id), Task>();
        try
        {
            while (true)
            {
                await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
                foreach (var (key, ended) in running.Where(one => one.Value.IsCompleted).ToList())
                {
                    running.Remove(key);
                    await ended.ConfigureAwait(false);
                }

                foreach (var (group, copy, step) in FindDue().Where(due => !running.ContainsKey((due.Group.Name, due.Copy.Id))))
                    running.Add((group.Name, copy.Id), FinishAsync(group, copy, step, cancellationToken));
            }
        }
        finally
        {
            await Task.WhenAll(running.Values).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private IEnumerable<(RaftGroup Group, Replacement Copy, ReplacementStep Step)> FindDue()
    {
        (var before, _seen) = (_seen, []);
        foreach (var group in host.Groups.Where(group => group.Role == RaftRole.Leader))
        {
            // A switch follows its hold within the time of one proposal. Writers wait twice as long.
            var table = FenceTable.Of(group)!.Replacements;
            if (table.Current is { } current && IsSilent(current, current.Copy.Version > 0 ? Interval / 2 : options.Value.ProposalTimeout))
                yield return (group, current.Copy, current.Copy.Version > 0 ? ReplacementStep.Settle : ReplacementStep.Release);
            foreach (var staged in table.Staged.Where(staged => staged.Copy.IsDiscarded || IsSilent(staged, StagedSilence)))
                yield return (group, staged.Copy, ReplacementStep.Discard);

            bool IsSilent(StoredCopy stored, TimeSpan limit)
            {
                var key = (group.Name, stored.Version);
                return time.GetElapsedTime(_seen[key] = before.GetValueOrDefault(key, time.GetTimestamp())) >= limit;
            }
        }
    }

    private async Task FinishAsync(RaftGroup group, Replacement copy, ReplacementStep step, CancellationToken cancellationToken)
    {
        try
        {
            await new StagedCopy(new LocalGroupClient(group), copy, group.Settings.MaxCommandBytes, time)
                .RepeatAsync(step, cancellationToken).ConfigureAwait(false);
            LogFinished(step, copy.Table, group.Name);
        }
        catch (Exception error) when (error is ReplicationException or RaftException or ObjectDisposedException)
        {
            LogDelayed(error is OperationRejectedException ? LogLevel.Warning : LogLevel.Debug, error, group.Name);
        }
    }

    [LoggerMessage(Level = LogLevel.Information, Message =
        "The step {Step} has ended an interrupted replacement of an entry in table '{Table}' of group '{Group}'.")]
    private partial void LogFinished(ReplacementStep step, string table, string group);

    [LoggerMessage(Message = "An interrupted replacement of an entry in group '{Group}' could not be ended. Trying again.")]
    private partial void LogDelayed(LogLevel level, Exception exception, string group);
}
