using Microsoft.Extensions.Logging;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Jobs;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.StateRules.Expiry;

/// <summary>
/// Runs the <see cref="ExpiryClock"/> of each rule, and starts the sweeps. The group <c>default</c> has a clock for
/// each rule, and the other groups only while they have its states.
/// </summary>
/// <param name="time">The application's clock, not the <see cref="SiloTime"/>, so that a test can advance it.</param>
internal sealed partial class ExpiryKeeper(
    DeclaredRules own, SiloRules silos, StatePlaces places, DataRoutes routes, ExpirySweep sweep, TriggerHolds holds,
    TimeProvider time, ILoggerFactory loggers) : IJobSource
{
    private static readonly TimeSpan MinTick = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan MaxTick = TimeSpan.FromMinutes(1);

    /// <summary>How often a tick checks whether a silo declares a longer period. If so, it ends early.</summary>
    private static readonly TimeSpan Glance = TimeSpan.FromSeconds(1);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.StateRules);

    public string Name => "expiry";

    public TimeSpan Interval => own.JobInterval;

    public TimeSpan FirstDelay => TimeSpan.Zero;

    public IEnumerable<LeaderJob> FindDue(LedGroup led) =>
        own.Expiries.Where(rule => Belongs(rule, led.Group)).Select(rule => rule.State.Source)
        .Concat(led.Group.GetReader(ExpiryTable.TableName).Scan(default).Select(row => ExpiryTable.SourceOf(row.Key.Span)))
        .Select(source => new LeaderJob($"The expiry of {source} in '{source.Provider}'", run => RunAsync(run, source)))
        .Concat(led.Group.Name == ReplicationGroups.Default ? FindOnlyOnWorkers() : []);

    private static long GateOf(RaftGroup group, StateSource source) =>
        group.GetReader(FenceTable.TableName).TryGet(MoveGates.KeyOf(source.Provider), out var gate) ? gate.Version : 0;

    private bool Belongs(DeclaredExpiry rule, RaftGroup group) =>
        group.Name == ReplicationGroups.Default || HasStates(rule, group);

    private bool HasStates(DeclaredExpiry rule, RaftGroup group) => places.GroupsOf(rule.State.Source).Contains(group.Name);

    /// <summary>Such a rule deletes nothing, so its job only raises the alarm.</summary>
    private IEnumerable<LeaderJob> FindOnlyOnWorkers() =>
        from rule in silos.ReadWorkers()
        where !Array.Exists(own.Expiries, one => rule.IsFor(one.State.Source))
        select new LeaderJob($"The expiry of state '{rule.StateName}' of grain type '{rule.GrainType}'", run =>
        {
            run.Report("A silo without a replica declares it, but it applies only if all silos with replicas do.");
            return Task.CompletedTask;
        });

    private async Task RunAsync(JobRun run, StateSource source)
    {
        var id = DeclaredExpiry.IdOf(source);
        var last = new LastSweep();
        var rule = Array.Find(own.Expiries, rule => rule.Id == id);
        while (rule is not null && Belongs(rule, run.Group))
        {
            if (await TickAsync(run, rule, last).ConfigureAwait(false) is not { } next)
                return;
            await run.Client.ProposeAsync(ExpiryTable.Replace(source, next), run.Ended).ConfigureAwait(false);
        }

        if ((rule is not null || silos.IsUndeclared(id))
            && await ExpiryTable.FindAsync(run.Client, source, run.Ended).ConfigureAwait(false) is { } unused)
            await run.Client.ProposeAsync(ExpiryTable.Remove(source, unused.Version), run.Ended).ConfigureAwait(false);
    }

    /// <summary>
    /// Reads the clock, deletes what has expired, and waits. The time counts from the read, and the next record expects
    /// its version. So no time is counted twice, also not by two leaders.
    /// </summary>
    /// <returns>The next record; null if the rule cannot start yet.</returns>
    private async Task<ExpiryClock?> TickAsync(JobRun run, DeclaredExpiry rule, LastSweep last)
    {
        var (group, cancellationToken) = (run.Group, run.Ended);
        var (source, decides) = (rule.State.Source, group.Name == ReplicationGroups.Default);
        var obstacle = silos.FindObstacle(rule);
        var clock = await ExpiryTable.FindAsync(run.Client, source, cancellationToken).ConfigureAwait(false);
        var began = time.GetTimestamp();
        var decided = decides ? clock
            : await ExpiryTable.FindAsync(routes.ClientOf(ReplicationGroups.Default), source, cancellationToken)
                .ConfigureAwait(false);
        var period = TimeSpan.FromTicks(Math.Max(decided?.Period.Ticks ?? 0, silos.LongestOf(rule).Ticks));
        if (clock is null || decided is null)
        {
            run.Report(obstacle);
            return obstacle is null && (decides || decided is not null) ? new(period) { Gate = GateOf(group, source) } : null;
        }

        // A longer period is stored at once, because only the stored one protects against a later, shorter one.
        if (decides && period > clock.Period)
            return clock.With(period);
        obstacle ??= places.FindObstacle(source);
        if (obstacle is null && HasStates(rule, group) && !run.IsBackingOff)
            clock = await SweepAsync(run, rule, clock, period, last, MayDelete).ConfigureAwait(false);
        run.Report(obstacle ?? last.Problem ?? DescribeOverdue(clock, period));
        var tick = Math.Clamp(rule.Period.Ticks / (2 * ExpiryClock.MarksPerPeriod), MinTick.Ticks, MaxTick.Ticks);
        var end = time.GetElapsedTime(began) + new TimeSpan(tick);
        for (; tick > 0 && time.GetElapsedTime(began) < end && silos.LongestOf(rule) <= period; tick -= Glance.Ticks)
            await Task.Delay(new TimeSpan(Math.Min(tick, Glance.Ticks)), time, cancellationToken).ConfigureAwait(false);
        var next = (decides ? clock : clock.With(period)).After(time.GetElapsedTime(began), GateOf(group, source));
        if (!decides)
            return next;

        // A silo whose manifest is missing may declare the former period.
        var declared = silos.LongestOf(rule);
        next = declared >= next.Period || silos.FindObstacle(rule) is null ? next.Follow(declared) : next;
        if (next.Shorter > TimeSpan.Zero && next.Shorter != clock.Shorter)
            LogShortened(source, next.Shorter, next.Period);
        return next;

        bool MayDelete()
        {
            if (time.GetElapsedTime(began) > period + JobRun.Patience)
                run.Report($"It does not keep up in group '{group.Name}': one sweep has run for longer than the period.");
            return silos.FindObstacle(rule) is null && silos.LongestOf(rule) <= period;
        }
    }

    /// <summary>Sweeps if further states have expired, unless the index of a trigger is incomplete.</summary>
    /// <returns>The clock with the result.</returns>
    private async Task<ExpiryClock> SweepAsync(
        JobRun run, DeclaredExpiry rule, ExpiryClock clock, TimeSpan period, LastSweep last, Func<bool> mayDelete)
    {
        var below = clock.ExpiredBelow(period);
        if (below <= clock.Swept || below == last.Below)
            return clock;
        var waiting = holds.Find(run.Group, rule.State.Source);
        if (waiting.Gap is { } gap)
        {
            // The index of a new trigger is built within moments, and needs no operator.
            last.PausedAt ??= time.GetTimestamp();
            last.Problem = time.GetElapsedTime(last.PausedAt.Value) >= JobRun.Patience ? gap : last.Problem;
            return clock;
        }

        var result = await sweep.RunAsync(run, rule.State, below, clock.Gate, waiting, MayDelete).ConfigureAwait(false);
        last.PausedAt = null;
        last.Problem = result.Problem;
        clock = clock with { Deleted = clock.Deleted + result.Deleted };
        if (!result.IsComplete)
            return clock;
        last.Below = below;
        return clock with { Swept = result.Swept, Kept = result.Kept };

        bool MayDelete() => mayDelete() && waiting.IsSameAs(holds.Find(run.Group, rule.State.Source));
    }

    private static string? DescribeOverdue(ExpiryClock clock, TimeSpan period) =>
        clock.Kept > 0 && clock.ExpiredBelow(2 * period) > clock.Swept
            ? "Expired states have waited for a trigger for a further period. They stay until their calls are done."
            : null;

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "The period of {State} was shortened to {Shorter}. That applies after {Period}, or after "
        + "'orleans-replication expiry confirm'.")]
    private partial void LogShortened(StateSource state, TimeSpan shorter, TimeSpan period);

    /// <summary>What one leader remembers of the sweeps of a rule.</summary>
    private sealed class LastSweep
    {
        /// <summary>The bound of the last complete sweep. A kept state causes no further sweep with the same bound.</summary>
        public long Below { get; set; }

        /// <summary>The timestamp since which a due sweep waits for the index of a trigger.</summary>
        public long? PausedAt { get; set; }

        /// <summary>Its alarm lasts until the next sweep.</summary>
        public string? Problem { get; set; }
    }
}
