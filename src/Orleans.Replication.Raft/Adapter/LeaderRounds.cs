using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>What a <see cref="PeerMember"/> needs from this member as the leader.</summary>
internal interface ILeader
{
    /// <inheritdoc cref="IConsensusEngine.IsGroupLow"/>
    bool IsGroupLow { get; }

    /// <inheritdoc cref="IConsensusEngine.UsedReserve"/>
    uint UsedReserve { get; }

    /// <summary>False if the leader's disk or link is too bad (<see cref="GiveWayRule"/>). Then it sends no heartbeats.</summary>
    bool MayLead(LeaderTerm leadership);

    /// <inheritdoc cref="OfferedEntries.ReadIndex"/>
    long ReadIndexIn(long term);

    /// <summary>Returns the group's part of the next <see cref="SharedHeartbeats"/>; null if the group is not quiescent any more.</summary>
    Heartbeat? NextSharedHeartbeat();

    /// <summary>If the group does not need its own heartbeats, waits until it does.</summary>
    ValueTask QuiesceAsync(LeaderTerm leadership, CancellationToken cancellationToken);

    /// <inheritdoc cref="Quiescence.Wake()"/>
    void Wake();

    /// <summary>Tests whether large messages pass to each voter and back (<see cref="LogSender.Probe"/>).</summary>
    void ProbeLinks();

    /// <summary>Adds the time of the group, and what the leader has measured, to a heartbeat.</summary>
    void Describe(Append heartbeat);

    /// <inheritdoc cref="ILogOwner.Commit"/>
    void Commit(LeaderTerm leadership);

    /// <summary>Called when a member has reported a higher term. The leader steps down.</summary>
    void OnHigherTerm(string member, long term);

    /// <summary>Called when the leader's log cannot be read.</summary>
    void OnLogFailed(Exception exception);
}

/// <summary>
/// The leader's rounds of heartbeats: whether it sends any, what they contain, and what follows from the answers. The group wakes
/// from its <see cref="Quiescence"/> with a linearizable read, and when a member does not answer. A write wakes it only on a member
/// with few groups (<see cref="SharedHeartbeats.HasManyGroups"/>).
/// </summary>
internal sealed partial class LeaderRounds(EngineContext engine, MemberSet members, Candidacy candidacy, Following following) : ILeader
{
    /// <summary>How often a quiescent group sends its own heartbeats, for clocks and disk alarms. All groups send them together.</summary>
    private static readonly TimeSpan OwnHeartbeatInterval = TimeSpan.FromSeconds(10);

    private readonly Quiescence _quiescence = engine.Quiescence;
    private readonly SharedHeartbeats _shared = engine.Setup.Heartbeats;
    private Task _beating = Task.CompletedTask;

    public bool IsGroupLow =>
        engine.Leadership is not null ? LacksMajorityWithRoom(engine.Members.Voters) : following.IsToldLow;

    public uint UsedReserve => engine.Leadership is not null ? FindUsedReserve() : following.ToldUsedReserve;

    /// <inheritdoc cref="IConsensusEngine.HasLowVoter"/>
    public bool HasLowVoter =>
        engine.Leadership is not null && (engine.Setup.Disk.IsLow || members.Voters.Any(member => member.Contact.Disk.IsLow));

    public bool MayLead(LeaderTerm leadership)
    {
        var (term, writing, voters) = (leadership.Term, engine.Log.WriteTime, engine.Members.Voters.Count);
        var tolerance = engine.Options.MaxElectionTimeout;
        engine.Log.ProbeDiskIfStuck(tolerance);
        if (writing < tolerance && !Array.Exists(members.Others, member => member.IsStalled(term, TimeSpan.Zero)))
            return true;
        var answering = members.OtherVoters.Where(member => members.HasHeardFrom(member.Peer.Id))
            .Select(member => member.Describe(term)).ToList();
        var isDisk = GiveWayRule.IsDiskTooSlow(writing, tolerance, voters, answering);
        if (!isDisk && !GiveWayRule.IsStalled(voters, answering))
            return true;
        var reason = isDisk ? "its disk is far slower than theirs" : "only its heartbeats reach them, not its entries";
        if (engine.Elections.GiveWay())
            LogGivingWay(engine.Setup.Logger, engine.Options.Name, reason);
        engine.Cluster.DrawElectionTimeout();
        return false;
    }

    /// <summary>Sends heartbeats to the voters now.</summary>
    public void SendHeartbeats()
    {
        _quiescence.Use();
        engine.Cluster.StartRound();
    }

    /// <summary>
    /// Sends heartbeats with the interval of the current settings. The engine keeps its old interval until the leadership ends, so
    /// these heartbeats are sent in addition.
    /// </summary>
    public void UpdateInterval()
    {
        if (engine.Leadership is { } leadership && _beating.IsCompleted)
            _beating = engine.Start("heartbeats", _ => BeatAsync(leadership.Ended));
    }

    public Heartbeat? NextSharedHeartbeat()
    {
        if (_quiescence.Current is not { } period)
            return null;

        // An idle group needs no further check. After a write, a member may be behind, or a disk may be full or hang.
        var last = engine.Log.LastEntryIndex;
        var isSettled = last == period.SettledIndex;
        if (engine.Leadership is not { } leadership || leadership.Term != period.Term
            || (!isSettled && !IsInOrder(leadership)))
        {
            Wake();
            return null;
        }

        if (!isSettled && engine.Log.LastAppliedIndex >= last
            && Array.TrueForAll(members.Others, member => member.Progress.HasEverything(period.Term)))
            period.SettledIndex = last;
        else if (!isSettled)
            _shared.OnChanged();

        // A follower commits nothing because of this index. It only measures the age of its state.
        return new Heartbeat { Group = engine.Options.Name, Term = period.Term, CommitIndex = ReadIndexIn(period.Term) };
    }

    public async ValueTask QuiesceAsync(LeaderTerm leadership, CancellationToken cancellationToken)
    {
        if (_quiescence.TryBegin(leadership.Term, () => IsInOrder(leadership), out var isNew) is not { } period)
            return;
        if (isNew)
        {
            foreach (var member in members.OtherVoters)
                _shared.Add(member);
        }

        await period.Ended.WaitAsync(CoalescedTime.UntilNextTick(OwnHeartbeatInterval), engine.Setup.Time, cancellationToken)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (cancellationToken.IsCancellationRequested)
            Wake();
        cancellationToken.ThrowIfCancellationRequested();
    }

    public long ReadIndexIn(long term) => engine.ReadIndexIn(term);

    public void Wake() => _quiescence.Wake();

    public void ProbeLinks()
    {
        foreach (var voter in members.OtherVoters)
            voter.Log.Probe();
    }

    public void Describe(Append heartbeat)
    {
        heartbeat.ClockTicks = members.MajorityClock?.UtcTicks ?? 0;
        heartbeat.RoundTripTicks = Math.Max(heartbeat.RoundTripTicks, members.MajorityRoundTrip.Ticks);
        engine.Silence.Report(heartbeat, engine.Members, members.HasHeardFrom);
    }

    public void Commit(LeaderTerm leadership)
    {
        var committing = engine.Log.CommitAsync(leadership);
        if (!committing.IsCompletedSuccessfully)
            _ = ReportAsync(committing);
    }

    public void OnHigherTerm(string member, long term)
    {
        // The engine does not know the learners, and ignores an answer that comes after those of a majority (SAFETY S21).
        if (members.Find(member) is not null)
            candidacy.EnterTerm(term);
    }

    public void OnLogFailed(Exception exception)
    {
        if (exception is InvariantException || FaultKinds.Of(exception) != FaultKind.Failure)
            engine.Health.Fail("Its log failed.", exception);
        else if (!engine.Stopping.IsCancellationRequested)
            LogNotSent(engine.Setup.DetailLogger, exception, engine.Options.Name);
    }

    /// <summary>
    /// True if the log reaches every member. Only the group's own heartbeats repeat a message that has failed. They also report
    /// when a full disk has space again, and make a leader step down if its disk hangs.
    /// </summary>
    private bool IsInOrder(LeaderTerm leadership)
    {
        var (term, timeout) = (leadership.Term, engine.Options.MinElectionTimeout);
        return engine.Leadership == leadership && MayLead(leadership) && members.Engaged == engine.Log.Configuration
            && !HasLowVoter && !IsGroupLow
            && members.Others.All(member => member.Contact.HasAnsweredWithin(timeout) && member.Progress.IsFlowing(term)
                && member.Contact.Measure(pace => pace.RoundTrip) < timeout / 2);
    }

    /// <summary>
    /// True if one more full disk could cost the group its majority. A voter that does not answer may already have a full disk, so
    /// it counts as a voter without space. But if no disk is nearly full, voters that do not answer do not matter.
    /// <para>
    /// One disk is enough if the group's state fills it. The other disks will be full soon, too. A member with a full disk could not
    /// free space, because it would not receive deletions.
    /// </para>
    /// </summary>
    public bool LacksMajorityWithRoom(IReadOnlyList<RaftMember> voters)
    {
        var own = engine.Setup.Disk;
        if (!own.IsLow && Array.TrueForAll(members.Others, one => one.Contact.Disk == default))
            return false;
        var (low, withRoom) = (0, 0);
        foreach (var voter in voters)
        {
            var (isLow, isFilled, _) = DiskOf(voter);
            if (isFilled && members.HasHeardFrom(voter.Id))
                return true;
            if (isLow)
                low++;
            else if (members.HasHeardFrom(voter.Id))
                withRoom++;
        }

        return low > 0 && withRoom <= voters.Count / 2;
    }

    private uint FindUsedReserve()
    {
        var voters = engine.Members.Voters;
        var disks = voters.Where(voter => members.HasHeardFrom(voter.Id)).Select(DiskOf).OrderBy(disk => disk.UsedReserve);
        return disks.Where((disk, i) => i <= voters.Count / 2 || disk.IsFilledByState).LastOrDefault().UsedReserve;
    }

    private (bool IsLow, bool IsFilledByState, uint UsedReserve) DiskOf(RaftMember voter) =>
        voter.Id == engine.LocalId && engine.Setup.Disk is var own
            ? (own.IsLow, own.IsFilledByState, own.UsedReserve)
            : members.Find(voter.Id)?.Contact.Disk ?? default;

    private async Task BeatAsync(CancellationToken leadership)
    {
        while (!leadership.IsCancellationRequested)
        {
            if (_quiescence.Current is null)
                engine.Cluster.StartRound();
            await Task.Delay(engine.Options.MinElectionTimeout * ClusterTiming.HeartbeatPart, engine.Setup.Time, leadership)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private async Task ReportAsync(Task committing)
    {
        try
        {
            await committing.ConfigureAwait(false);
        }
        catch (Exception e)
        {
            engine.Health.Fail("Its log failed.", e);
        }
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "The leader of group '{Group}' lets the other voters elect a new one: {Reason}.")]
    private static partial void LogGivingWay(ILogger logger, string group, string reason);

    [LoggerMessage(
        Level = LogLevel.Error,
        Message = "The leader of group '{Group}' could not send its log to a member. It tries again with the next heartbeat.")]
    private static partial void LogNotSent(ILogger logger, Exception exception, string group);
}
