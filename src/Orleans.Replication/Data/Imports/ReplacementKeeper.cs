using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Jobs;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;

namespace Orleans.Replication.Data;

/// <summary>Completes or undoes the replacements that a lost silo or tool has left.</summary>
internal sealed partial class ReplacementKeeper(
    IOptions<RaftReplicationOptions> options, [SiloClock] TimeProvider time, ILoggerFactory loggers) : IJobSource
{
    /// <summary>A copy that gets no batch for this time is discarded.</summary>
    private static readonly TimeSpan StagedSilence = TimeSpan.FromMinutes(10);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.Data);

    public string Name => "Replacements";

    public TimeSpan Interval => TimeSpan.FromSeconds(1);

    public int Stage => ReplicationStages.Accepted;

    public IEnumerable<LeaderJob> FindDue(LedGroup led)
    {
        // Since when each record has its version.
        var seen = led.Notes<Dictionary<long, long>>();
        var before = seen.ToDictionary();
        seen.Clear();

        // A switch follows its hold within the time of one proposal. Writers wait twice as long.
        var table = FenceTable.Of(led.Group)!.Replacements;
        if (table.Current is { } current
            && IsSilent(current, current.Copy.Version > 0 ? Interval / 2 : options.Value.ProposalTimeout))
            yield return Finish(current.Copy, current.Copy.Version > 0 ? ReplacementStep.Settle : ReplacementStep.Release);
        foreach (var staged in table.Staged.Where(staged => staged.Copy.IsDiscarded || IsSilent(staged, StagedSilence)))
            yield return Finish(staged.Copy, ReplacementStep.Discard);

        bool IsSilent(StoredCopy stored, TimeSpan limit) =>
            time.GetElapsedTime(seen[stored.Version] = before.GetValueOrDefault(stored.Version, time.GetTimestamp())) >= limit;
    }

    private LeaderJob Finish(Replacement copy, ReplacementStep step) => new(
        $"The interrupted replacement {copy.Id} of an entry in table '{copy.Table}'",
        async run =>
        {
            await new StagedCopy(run.Client, copy, run.Group.Settings.MaxCommandBytes, time)
                .RepeatAsync(step, run.Ended).ConfigureAwait(false);
            LogFinished(step, copy.Table, run.Group.Name);
        });

    [LoggerMessage(Level = LogLevel.Information, Message =
        "The step {Step} has ended an interrupted replacement of an entry in table '{Table}' of group '{Group}'.")]
    private partial void LogFinished(ReplacementStep step, string table, string group);
}
