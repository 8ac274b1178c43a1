using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Model;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Providers.StateRules.Expiry;

/// <summary>
/// Runs the <see cref="ExpiryClock"/> of each rule in the groups that this silo leads, and starts the sweeps. The group
/// <c>default</c> has a clock for each rule, and the other groups only while they have its states.
/// </summary>
/// <param name="time">The application's clock, not the <see cref="SiloTime"/>, so that a test can advance it.</param>
internal sealed partial class ExpiryKeeper(
    DeclaredRules own, SiloRules silos, StatePlaces places, DataRoutes routes, ExpirySweep sweep, TimeProvider time,
    ILoggerFactory loggers) : IRuleKeeper
{
    private static readonly TimeSpan MinTick = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan MaxTick = TimeSpan.FromMinutes(1);

    /// <summary>How soon a longer period of another silo ends a tick.</summary>
    private static readonly TimeSpan Glance = TimeSpan.FromSeconds(1);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.StateRules);

    /// <summary>The problem of the last sweep of each group and rule. Its alarm lasts until the next one.</summary>
    private readonly ConcurrentDictionary<(string Group, string Rule), string?> _leftOver = [];

    public IEnumerable<RuleJob> JobsOf(RaftGroup group) =>
        own.Expiries.Where(rule => Belongs(rule, group)).Select(rule => rule.State.Source)
        .Concat(group.GetReader(ExpiryTable.TableName).Scan(default).Select(row => ExpiryTable.SourceOf(row.Key.Span)))
        .Select(source => new RuleJob(
            $"The expiry of {source} in '{source.Provider}'", (report, stop) => RunAsync(group, source, report, stop)));

    private static long GateOf(RaftGroup group, StateSource source) =>
        group.GetReader(FenceTable.TableName).TryGet(MoveGates.KeyOf(source.Provider), out var gate) ? gate.Version : 0;

    private bool Belongs(DeclaredExpiry rule, RaftGroup group) =>
        group.Name == ReplicationGroups.Default || HasStates(rule, group);

    private bool HasStates(DeclaredExpiry rule, RaftGroup group) => places.GroupsOf(rule.State.Source).Contains(group.Name);

    private async Task RunAsync(
        RaftGroup group, StateSource source, Action<string?> report, CancellationToken cancellationToken)
    {
        var (client, id) = (new LocalGroupClient(group), DeclaredExpiry.IdOf(source));
        var rule = Array.Find(own.Expiries, rule => rule.Id == id);
        while (group.Role == RaftRole.Leader && rule is not null && Belongs(rule, group))
        {
            if (await TickAsync(group, rule, report, cancellationToken).ConfigureAwait(false) is not { } next)
                return;
            await client.ProposeAsync(ExpiryTable.Replace(source, next), cancellationToken).ConfigureAwait(false);
        }

        if (group.Role == RaftRole.Leader && (rule is not null || silos.IsUndeclared(id))
            && await ExpiryTable.FindAsync(client, source, cancellationToken).ConfigureAwait(false) is { } unused)
            await client.ProposeAsync(ExpiryTable.Remove(source, unused.Version), cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Reads the clock, deletes what has expired, and waits. The time counts from the read, and the next record expects
    /// its version. So no time is counted twice, also not by two leaders.
    /// </summary>
    /// <returns>The next record; null if the rule cannot start yet.</returns>
    private async Task<ExpiryClock?> TickAsync(
        RaftGroup group, DeclaredExpiry rule, Action<string?> report, CancellationToken cancellationToken)
    {
        var (source, decides) = (rule.State.Source, group.Name == ReplicationGroups.Default);
        var obstacle = silos.FindObstacle(group, rule);
        var clock = await ExpiryTable.FindAsync(new LocalGroupClient(group), source, cancellationToken).ConfigureAwait(false);
        var began = time.GetTimestamp();
        var decided = decides ? clock
            : await ExpiryTable.FindAsync(routes.ClientOf(ReplicationGroups.Default), source, cancellationToken)
                .ConfigureAwait(false);
        var period = TimeSpan.FromTicks(Math.Max(decided?.Period.Ticks ?? 0, silos.LongestOf(rule).Ticks));
        if (clock is null || decided is null)
        {
            report(obstacle);
            return obstacle is null && (decides || decided is not null) ? new(period) { Gate = GateOf(group, source) } : null;
        }

        // A longer period is stored at once, because only the stored one protects against a later, shorter one.
        if (decides && period > clock.Period)
            return clock.With(period);
        obstacle ??= places.FindObstacle(source);
        if (obstacle is null && clock.ExpiredBelow(period) is var version && version > clock.Swept && HasStates(rule, group))
        {
            var result = await sweep.RunAsync(
                group, rule.State, version, clock.Gate, MayDelete, cancellationToken).ConfigureAwait(false);
            clock = clock with { Swept = result.IsComplete ? version : clock.Swept, Deleted = clock.Deleted + result.Deleted };
            _leftOver[(group.Name, rule.Id)] = result.Problem;
        }

        report(obstacle ?? _leftOver.GetValueOrDefault((group.Name, rule.Id)));
        var tick = Math.Clamp(rule.Period.Ticks / (2 * ExpiryClock.MarksPerPeriod), MinTick.Ticks, MaxTick.Ticks);
        var end = time.GetElapsedTime(began) + new TimeSpan(tick);
        for (; tick > 0 && time.GetElapsedTime(began) < end && silos.LongestOf(rule) <= period; tick -= Glance.Ticks)
            await Task.Delay(new TimeSpan(Math.Min(tick, Glance.Ticks)), time, cancellationToken).ConfigureAwait(false);
        var next = (decides ? clock : clock.With(period)).After(time.GetElapsedTime(began), GateOf(group, source));
        if (!decides)
            return next;

        // A silo whose manifest is missing may declare the former period.
        var declared = silos.LongestOf(rule);
        next = declared >= next.Period || silos.FindObstacle(group, rule) is null ? next.Follow(declared) : next;
        if (next.Shorter > TimeSpan.Zero && next.Shorter != clock.Shorter)
            LogShortened(source, next.Shorter, next.Period);
        return next;

        bool MayDelete() =>
            group.Role == RaftRole.Leader && silos.FindObstacle(group, rule) is null && silos.LongestOf(rule) <= period;
    }

    [LoggerMessage(Level = LogLevel.Warning, Message =
        "The period of {State} was shortened to {Shorter}. That applies after {Period}, or after "
        + "'orleans-replication expiry confirm'.")]
    private partial void LogShortened(StateSource state, TimeSpan shorter, TimeSpan period);
}
