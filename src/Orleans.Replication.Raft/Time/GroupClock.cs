using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Raft;

/// <summary>Creates the timestamps of log entries on the leader, by the rules of <see cref="GroupTime"/>. The previous entry must be applied here before the next timestamp is created.</summary>
internal sealed class GroupClock(IConsensusEngine engine, Func<AppliedPosition> applied, TimeProvider monotonic)
{
    private (long Term, DateTimeOffset Time, long At) _last;
    private long _behindTicks;

    /// <summary>How far the last timestamp was behind the clocks of a majority. This is more than a moment only while the group's time is catching up with the clocks.</summary>
    public TimeSpan Behind => new(Volatile.Read(ref _behindTicks));

    /// <summary>Returns the timestamp of the next entry. Not thread-safe.</summary>
    public DateTimeOffset Next()
    {
        var (term, at, last) = (engine.Term, monotonic.GetTimestamp(), applied().Time);
        TimeSpan? elapsed = _last.Term == term && _last.Time == last ? monotonic.GetElapsedTime(_last.At, at) : null;
        var clocks = engine.ReadClocks();
        var next = GroupTime.Next(last, elapsed, clocks);
        Volatile.Write(ref _behindTicks, (GroupTime.Agree(next, clocks) - next).Ticks);
        _last = (term, next, at);
        return next;
    }
}

/// <summary>
/// The rules for the group's time, which is the timestamp of commands. The group's time advances with the leader's monotonic clock. Wall clocks correct it slowly, and only if the
/// clocks of a majority of the voters agree. So the group's time stays almost right if one clock is wrong, or if all clocks jump.
/// </summary>
internal static class GroupTime
{
    /// <summary>The maximum correction of the group's time, relative to the monotonic clock. With 0.1, a lease of 10 s lasts 9 to 11 s.</summary>
    public const double MaxSlew = 0.1;

    /// <summary>Returns the timestamp of a leader's next log entry. It is never earlier than the last timestamp.</summary>
    /// <param name="last">The timestamp of the previous entry.</param>
    /// <param name="elapsed">
    /// The time since this leader created the last timestamp, by its monotonic clock. Null for the first entry of a leader, and after an operator has set the time. Then the
    /// elapsed time is unknown, and the timestamp may jump forward to the clocks.
    /// </param>
    /// <param name="clocks">The current wall clock times of the voters, including the leader. Null for a voter that has not answered yet.</param>
    public static DateTimeOffset Next(DateTimeOffset last, TimeSpan? elapsed, ReadOnlySpan<DateTimeOffset?> clocks)
    {
        if (elapsed is not { } passed)
            return Agree(last, clocks) is var agreed && agreed > last ? agreed : last;
        var steered = Agree(Add(last, passed), clocks);
        var (earliest, latest) = (Add(last, passed * (1 - MaxSlew)), Add(last, passed * (1 + MaxSlew)));
        return steered < earliest ? earliest : steered > latest ? latest : steered;
    }

    /// <summary>
    /// Moves a time as little as possible, so that it is neither behind the clocks of a majority nor ahead of them. If the clocks of all voters are known, the result is at their
    /// median. If fewer clocks than a majority are known, the time does not change.
    /// </summary>
    public static DateTimeOffset Agree(DateTimeOffset time, ReadOnlySpan<DateTimeOffset?> clocks)
    {
        Span<DateTimeOffset> known = clocks.Length <= 16 ? stackalloc DateTimeOffset[16] : new DateTimeOffset[clocks.Length];
        var count = 0;
        foreach (var clock in clocks)
        {
            if (clock is { } value)
                known[count++] = value;
        }

        var majority = (clocks.Length / 2) + 1;
        if (count < majority)
            return time;
        known = known[..count];
        known.Sort();
        var (passedByMajority, notReachedByMajority) = (known[^majority], known[majority - 1]);
        return time < passedByMajority ? passedByMajority : time > notReachedByMajority ? notReachedByMajority : time;
    }

    private static DateTimeOffset Add(DateTimeOffset time, TimeSpan span) => span < DateTimeOffset.MaxValue - time ? time + span : DateTimeOffset.MaxValue;
}

/// <summary>
/// Compares this member's wall clock with the clocks of a majority of the voters, and the group's time with all clocks. A member with a wrong clock transfers leadership to another
/// voter (<see cref="LeaderPreference"/>). If no other voter can lead, it stays the leader: the group's time does not depend on one clock.
/// </summary>
internal sealed partial class ClockWatch(RaftGroupOptions options, IConsensusEngine engine, GroupClock clock, StateStore state, ILogger logger, TimeProvider time)
{
    /// <summary>The minimum difference for an alarm. Synchronized clocks differ by milliseconds only.</summary>
    public static readonly TimeSpan MaxOffset = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    /// <summary>The interval for the shards of a set. There are many of them, and all have the same clock.</summary>
    private static readonly TimeSpan ShardInterval = TimeSpan.FromSeconds(10);

    private volatile string? _alarm;

    /// <summary>True while this member's clock is far from those of a majority.</summary>
    public bool IsWrong { get; private set; }

    /// <inheritdoc cref="RaftGroupStatus.Clock"/>
    public string? Alarm => _alarm;

    /// <summary>Runs until the token is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        var before = Judge();
        while (true)
        {
            await Task.Delay(options.Set is null ? Interval : ShardInterval, time, cancellationToken).ConfigureAwait(false);

            // Report only what two checks in a row have found. A single result may come from a delayed message.
            var now = Judge();
            if (now.Kind == before.Kind)
                Report(now);
            before = now;
        }
    }

    private (ClockAlarm Kind, TimeSpan By) Judge()
    {
        if (engine.ClockOffset is not { } offset)
            return default;
        if (offset.Duration() > MaxOffset)
            return (ClockAlarm.Member, offset);
        var ahead = state.Position.Time - (time.GetUtcNow() - offset);
        if (ahead > MaxOffset)
            return (ClockAlarm.Group, ahead);
        return !engine.Leadership.IsCancellationRequested && clock.Behind > MaxOffset ? (ClockAlarm.Group, -clock.Behind) : default;
    }

    private void Report((ClockAlarm Kind, TimeSpan By) found)
    {
        var wasFine = _alarm is null;
        var by = $"{found.By.Duration():d\\.hh\\:mm\\:ss} {(found.By > TimeSpan.Zero ? "ahead of" : "behind")}";
        IsWrong = found.Kind == ClockAlarm.Member;
        _alarm = found.Kind switch
        {
            ClockAlarm.Member => $"The clock of this member is {by} the clocks of a majority. Synchronize it, for example with NTP. Until then, this member leads only if no other voter can lead.",
            ClockAlarm.Group =>
                $"The time of the group is {by} the clocks of its members, and is corrected slowly, by at most {GroupTime.MaxSlew:P0} of the elapsed time. If the clocks are right, set the time now with 'orleans-replication settings set-time'.",
            _ => null,
        };
        if (_alarm is { } alarm && wasFine)
            LogAlarm(options.Name, alarm);
        else if (_alarm is null && !wasFine)
            LogFine(options.Name);
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "Group '{Group}': {Alarm}")]
    private partial void LogAlarm(string group, string alarm);

    [LoggerMessage(Level = LogLevel.Information, Message = "Group '{Group}': this member's clock, the clocks of the others and the group's time agree again.")]
    private partial void LogFine(string group);
}

/// <summary>Which clock is wrong.</summary>
internal enum ClockAlarm
{
    None,
    Member,
    Group,
}
