using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Raft.Upkeep;

/// <summary>Creates the timestamps of log entries on the leader, by the rules of <see cref="GroupTime"/>.</summary>
internal sealed class GroupClock(IConsensusEngine engine, TimeProvider monotonic)
{
    private (long Term, DateTimeOffset Time, long At) _last;
    private long _behindTicks;

    /// <summary>How far the last timestamp was behind the clocks of a majority. This is more than a moment only while the group's time is catching up with the clocks.</summary>
    public TimeSpan Behind => new(Volatile.Read(ref _behindTicks));

    /// <summary>Returns the timestamp of the next entry. Not thread-safe.</summary>
    /// <param name="last">The group's time after the previous entry.</param>
    public DateTimeOffset Next(LeaderTerm leadership, DateTimeOffset last)
    {
        var (term, at) = (leadership.Term, monotonic.GetTimestamp());
        TimeSpan? elapsed = _last.Term == term && _last.Time == last ? monotonic.GetElapsedTime(_last.At, at) : null;
        var clocks = engine.ReadClocks();
        var next = GroupTime.Next(last, elapsed, clocks);
        Volatile.Write(ref _behindTicks, (GroupTime.Agree(next, clocks) - next).Ticks);
        _last = (term, next, at);
        return next;
    }
}

/// <summary>
/// Compares this member's wall clock with the clocks of a majority of the voters, and the group's time with all clocks. A member with a wrong clock transfers leadership to another
/// voter (<see cref="Membership.LeaderPreference"/>). If no other voter can lead, it stays the leader: the group's time does
/// not depend on one clock.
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
        return engine.Leadership is not null && clock.Behind > MaxOffset ? (ClockAlarm.Group, -clock.Behind) : default;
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
