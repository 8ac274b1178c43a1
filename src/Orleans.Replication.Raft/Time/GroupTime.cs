namespace Orleans.Replication.Raft.Time;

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
