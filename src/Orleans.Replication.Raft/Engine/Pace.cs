using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Engine;

/// <summary>What is measured about one peer, and the time limits that follow from it. Not thread-safe.</summary>
internal sealed class PeerPace(RaftGroupOptions options)
{
    private const int MaxDoublings = 4;

    private (TimeSpan Last, TimeSpan Before)? _roundTrips;
    private int _doublings;

    /// <summary>
    /// The shorter of the last two round trips. So one pause changes nothing. The first one may contain a pause too, so it counts as
    /// <see cref="RaftOptions.MaxElectionTimeout"/> at most, until there is a second.
    /// </summary>
    public TimeSpan RoundTrip => _roundTrips is var (last, before) ? (last < before ? last : before) : default;

    /// <summary>How long the peer's recent flushes took, by its own report.</summary>
    public TimeSpan Flush { get; private set; }

    /// <summary>How long the peer's current flush had taken at its last answer.</summary>
    public TimeSpan Writing { get; private set; }

    /// <summary>The time for a request that waits for the flush under way, and for up to three flushes of its own.</summary>
    public TimeSpan DiskAllowance => (4 * Flush) + (2 * RoundTrip);

    /// <summary>
    /// The longest time without progress for a message with entries. The disk adds little: a peer reports that it still flushes,
    /// and one long flush in the past must not hide a link that loses entries now.
    /// </summary>
    public TimeSpan AppendLimit =>
        options.AppendTimeout + TimeSpan.FromTicks(Math.Min(4 * Flush.Ticks, options.AppendTimeout.Ticks)) + (2 * RoundTrip);

    /// <summary>How long an election waits for a peer that has not answered in this election.</summary>
    public TimeSpan Expected => TimeSpan.FromTicks(Math.Max(options.VoteTimeout.Ticks, options.MinElectionTimeout.Ticks * 2 / 3))
        + (2 * RoundTrip);

    /// <summary>Lengthens a time limit for each request in a row that has reached its limit.</summary>
    public TimeSpan BackOff(TimeSpan limit) => limit * (1 << _doublings);

    public void OnTimeout() => _doublings = Math.Min(_doublings + 1, MaxDoublings);

    /// <param name="roundTrip">Null if the answer has waited for a disk.</param>
    /// <param name="flushTicks">The peer's report. Older software sends 0.</param>
    /// <param name="writingTicks">The peer's report. Older software sends 0.</param>
    public void OnAnswer(TimeSpan? roundTrip, long flushTicks, long writingTicks)
    {
        (Flush, Writing) = (ElectionPace.Reported(flushTicks), ElectionPace.Reported(writingTicks));
        if (roundTrip is { } measured)
            (_roundTrips, _doublings) = ((measured, _roundTrips?.Last ?? options.MaxElectionTimeout), 0);
    }
}

/// <summary>
/// Adapts the range of a member's election timeout (SAFETY S19). The range only decides when elections start. Promises and
/// leases do not depend on it. Not thread-safe.
/// </summary>
internal sealed class ElectionPace(RaftGroupOptions options)
{
    private const int MaxDoublings = 3;

    /// <summary>How long a leader that has given way stays back, in maximum election timeouts.</summary>
    private const int TimeoutsToStayBack = 64;

    private TimeSpan _roundTrip;
    private TimeSpan _electionTime;
    private int _elections;
    private TimeSpan? _gaveWayAt;

    /// <summary>Reads a time that a peer has reported.</summary>
    public static TimeSpan Reported(long ticks) => new(Math.Clamp(ticks, 0, TimeSpan.TicksPerMinute));

    /// <summary>Called with each heartbeat. A leader sends the next one when it has the answers, so a far link delays them.</summary>
    public void OnLeader(TimeSpan roundTrip)
    {
        // Each change restarts the timer, so ignore what fits into the settings, and small changes.
        var relevant = roundTrip < options.MinElectionTimeout / 3 ? TimeSpan.Zero : roundTrip;
        if (relevant > _roundTrip * 1.25 || relevant < _roundTrip / 2)
            _roundTrip = relevant;
        (_elections, _electionTime) = (0, TimeSpan.Zero);
    }

    /// <summary>Called when this member has become a candidate. If it fails, the next attempts are further apart.</summary>
    public void OnCandidate(TimeSpan flush) => (_elections, _electionTime) = (_elections + 1, flush);

    public void OnGivingWay(TimeSpan now) => _gaveWayAt = now;

    /// <summary>True for some time after this member has given way, because its disk or its link was bad.</summary>
    public bool StaysBack(TimeSpan now) => now - _gaveWayAt < TimeoutsToStayBack * options.MaxElectionTimeout;

    public (TimeSpan Min, TimeSpan Max) Range(TimeSpan now)
    {
        var max = options.MaxElectionTimeout + (4 * _roundTrip) + _electionTime;
        var delay = StaysBack(now) ? 2 * max : TimeSpan.Zero;
        return (options.MinElectionTimeout + (2 * _roundTrip) + delay, (max * (1 << Math.Clamp(_elections - 1, 0, MaxDoublings))) + delay);
    }
}

/// <summary>
/// One round of votes or pre-votes. It is decided as soon as a majority has granted, or cannot grant any more. So a voter that
/// hangs delays no election, and time limits may be long (SAFETY S8).
/// </summary>
internal sealed class VoteRound(int voters)
{
    private readonly TaskCompletionSource _decided = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _contested = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Lock _gate = new();
    private int _granted;
    private int _refused;

    public Task Decided => _decided.Task;

    public bool IsWon => Volatile.Read(ref _granted) > voters / 2;

    /// <summary>Completes when a voter has refused for the whole term. It may vote for this member in the next one.</summary>
    public Task Contested => _contested.Task;

    public void Contest() => _contested.TrySetResult();

    public void Count(bool isGranted)
    {
        lock (_gate)
        {
            (_granted, _refused) = isGranted ? (_granted + 1, _refused) : (_granted, _refused + 1);
            if (_granted > voters / 2 || voters - _refused <= voters / 2)
                _decided.TrySetResult();
        }
    }

    /// <summary>Counts the vote of a voter that was counted as refusing.</summary>
    public void GrantLate()
    {
        lock (_gate)
        {
            _refused--;
            Count(isGranted: true);
        }
    }
}
