using System.Diagnostics.CodeAnalysis;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Snapshots;

namespace Orleans.Replication.Raft.Engine;

/// <summary>A term, with its leader and this replica's role in it. The three always belong together.</summary>
internal readonly record struct TermView(long Term, string? Leader, RaftRole Role);

/// <summary>
/// The consensus algorithm, as the group uses it. It decides on the order of log entries, and passes committed entries to the
/// <see cref="StateMachine.EntryApplier"/> in this order. Another engine can be used by implementing this interface.
/// </summary>
internal interface IConsensusEngine : IAsyncDisposable
{
    /// <summary>This replica's role.</summary>
    RaftRole Role { get; }

    /// <summary>The current term, as stored on disk. Leader code uses that of its <see cref="LeaderTerm"/> instead.</summary>
    long Term { get; }

    /// <summary>
    /// The current term, leader and role, for a report. Read one by one, they could belong to different terms.
    /// </summary>
    TermView View { get; }

    /// <summary>The id of the current leader, which may be this member; null if there is none.</summary>
    string? Leader { get; }

    /// <summary>The index of the last log entry, committed or not.</summary>
    long LastIndex { get; }

    /// <summary>The index of the last entry that is known to be committed.</summary>
    long CommitIndex { get; }

    /// <summary>The index of the last entry that is applied to the state.</summary>
    long AppliedIndex { get; }

    /// <summary>Reads some entries from an index on. Blocks. Returns null if the log no longer has the first one.</summary>
    IReadOnlyList<ReceivedEntry>? ReadLog(long first);

    /// <summary>Raised when there is a new leader or none, and when this member becomes ready to lead or stops leading.</summary>
    event Action? LeadershipChanged;

    /// <summary>Raised when the commit index has moved, on any member. The followers learn of a new commit index with the leader's next message.</summary>
    event Action? Committed;

    /// <summary>Opens the log, applies the committed entries, and starts to follow a leader.</summary>
    Task StartAsync(CancellationToken cancellationToken);

    /// <summary>Stops taking part in the group.</summary>
    Task StopAsync(CancellationToken cancellationToken);

    /// <summary>
    /// Null unless this member is the leader, and has committed an entry of its own term (SAFETY 6). Take it before the
    /// first check, and act with the same object (SAFETY 27).
    /// </summary>
    LeaderTerm? Leadership { get; }

    /// <summary>Appends an entry to the leader's log. The entry may or may not be committed later.</summary>
    /// <exception cref="NotLeaderException">The leadership has ended. Nothing was written.</exception>
    LogEntryId Append(LeaderTerm leadership, ReadOnlyMemory<byte> entry);

    /// <summary>Returns a task that completes when an entry is on this member's disk.</summary>
    Task FlushOf(long index);

    /// <summary>Tests the disk with a write to the log. If that hangs, a leader steps down (SAFETY S20).</summary>
    void ProbeDisk();

    /// <summary>How long the recent flushes of this member's log took.</summary>
    TimeSpan FlushTime { get; }

    /// <summary>On the leader: what the links to the nearest majority allow.</summary>
    Overlap Overlap { get; }

    /// <summary>On a follower: the round trip of its link, as the leader has reported it; null if it has not.</summary>
    TimeSpan? LinkToLeader { get; }

    /// <summary>On the leader: sends the commit index to the followers now, instead of with the next entry or heartbeat. Does nothing on a follower.</summary>
    void SendCommitIndex();

    /// <summary>On the leader: true if a member may commit this entry as soon as it has flushed it too (SAFETY 26).</summary>
    bool TryOffer(LeaderTerm leadership, long index, string member);

    /// <summary>
    /// Takes the entries that a leader's answer reports as committed, or offers. They are committed after their flush.
    /// </summary>
    /// <returns>The index of the last one.</returns>
    long Learn(GroupResponse answer);

    /// <summary>
    /// On the leader: returns the last committed or offered entry at the start of the call. First, a quorum must
    /// confirm that this member is still the leader (SAFETY 6).
    /// </summary>
    /// <exception cref="NotLeaderException">The leadership has ended.</exception>
    ValueTask<long> GetReadIndexAsync(LeaderTerm leadership, CancellationToken cancellationToken);

    /// <summary>Like <see cref="GetReadIndexAsync"/>, if the request of a member is enough to confirm the leader.</summary>
    /// <seealso cref="Rules.ReadRule"/>
    bool TryGetReadIndex(LeaderTerm leadership, string asker, long askerTerm, out long index);

    /// <summary>On the leader: the last entry that a peer has acknowledged to have on disk. Null if this member is not the leader, or does not know the peer.</summary>
    long? MatchIndexOf(string id);

    /// <summary>True if this member is the leader and holds a lease, so that no other member can lead. Sends no messages (SAFETY S9).</summary>
    bool HoldsLease { get; }

    /// <summary>
    /// On a leader with a lease: returns the last committed or offered entry. It is current at some moment during the call.
    /// The lease is checked after reading it. Returns false if there is no lease.
    /// </summary>
    bool TryGetLeaseIndex(LeaderTerm leadership, out long index);

    /// <inheritdoc cref="RaftGroup.GetStaleness"/>
    TimeSpan? Staleness { get; }

    /// <summary>The current time, for <see cref="IsWithinLease"/>.</summary>
    long LeaseTime { get; }

    /// <summary>True if the time since a moment is shorter than a lease.</summary>
    bool IsWithinLease(long since);

    /// <summary>Waits until an entry is applied on this member.</summary>
    ValueTask WaitForApplyAsync(long index, CancellationToken cancellationToken);

    /// <summary>
    /// Transfers leadership to a successor, which starts its election at once. Only the successor can win this election. If <paramref name="to"/> is null, <see cref="FindSuccessor"/> chooses the successor. If
    /// that voter cannot take over at once, any voter can win the next election.
    /// </summary>
    /// <exception cref="ArgumentException"><paramref name="to"/> is not a voter.</exception>
    /// <exception cref="GroupUnavailableException">
    /// <paramref name="to"/> cannot be reached, or does not have the whole log. This member remains the leader, but may have no lease until the next term.
    /// </exception>
    /// <exception cref="NotLeaderException">The leadership has ended.</exception>
    Task TransferLeadershipAsync(LeaderTerm leadership, string? to, CancellationToken cancellationToken);

    /// <summary>
    /// For a member that started with an empty disk: allows it to follow leaders of this term and later terms. Call this when a majority of the other members agrees on a leader
    /// (SAFETY 12).
    /// </summary>
    Task FollowAsync(long term, CancellationToken cancellationToken);

    /// <summary>For a member that started with an empty disk: allows it to vote, because the group has admitted it (SAFETY 12).</summary>
    /// <param name="leader">The leader that this member has followed; null if there was none. It counts as this member's vote in the current term, because an earlier vote may be lost.</param>
    Task AdmitAsync(string? leader, CancellationToken cancellationToken);

    /// <summary>
    /// Returns the current wall clock times of all voters, including this member. Null for voters that have not answered yet. A newly elected leader knows the clocks of a
    /// majority, because they are sent with the votes.
    /// </summary>
    DateTimeOffset?[] ReadClocks();

    /// <summary>The difference between this member's wall clock and the clocks of a majority of the voters. Positive if this clock is ahead. Null while it is unknown.</summary>
    TimeSpan? ClockOffset { get; }

    /// <summary>Applies the election timeouts and the heartbeat interval from the group's current settings.</summary>
    Task UpdateTimingAsync(CancellationToken cancellationToken);

    /// <summary>Answers a request of a peer.</summary>
    /// <param name="sender">The id of the peer, as authenticated by the transport.</param>
    /// <param name="request">The request.</param>
    /// <param name="snapshots">Receives a snapshot on this connection.</param>
    /// <param name="cancellationToken">Cancels the request.</param>
    /// <param name="asLearner">
    /// True if the sender is the leader and treats this member as a learner. Then the request is accepted before this member is admitted, because its acknowledgements do not
    /// count.
    /// </param>
    ValueTask<RaftResponse> HandleAsync(
        string sender, RaftRequest request, SnapshotReceiver snapshots, CancellationToken cancellationToken, bool asLearner = false);

    /// <summary>Handles a heartbeat of a leader whose group is quiescent.</summary>
    /// <returns>How long this member will not vote; null if it does not follow this leader in this term.</returns>
    TimeSpan? HandleSharedHeartbeat(string leader, Heartbeat heartbeat, HeartbeatSeries series);

    /// <summary>The current configuration of this replica: the last one in its log, committed or not.</summary>
    LoggedConfiguration Configuration { get; }

    /// <summary>The last configuration that is known to be committed.</summary>
    LoggedConfiguration CommittedConfiguration { get; }

    /// <summary>Raised when <see cref="Configuration"/> has changed.</summary>
    event Action? ConfigurationChanged;

    /// <summary>True if this member may vote: it has kept all its votes and promises, or was admitted again (SAFETY 12).</summary>
    bool IsAdmitted { get; }

    /// <summary>On the leader: replaces the current configuration. Waits until the new one is committed, and applied here.</summary>
    /// <returns>The log index of the new configuration.</returns>
    /// <exception cref="NotLeaderException">This member is not the leader, or would not be a voter any more. Nothing was changed.</exception>
    /// <exception cref="MembershipChangeException">Another change is pending. Nothing was changed.</exception>
    /// <exception cref="OperationCanceledException">The caller cancelled, or this member is not the leader any more. The change may or may not be committed.</exception>
    Task<long> ChangeConfigurationAsync(
        LeaderTerm leadership, GroupConfiguration next, LoggedConfiguration instead, CancellationToken cancellationToken);

    /// <summary>On the leader: the number of log entries that a learner is behind. Null if this member is not the leader, or the other member is not a learner.</summary>
    long? LagOf(string id);

    /// <summary>On the leader: true if a learner is less than one election timeout behind. Then it can become a voter without delaying the group.</summary>
    bool IsCaughtUp(string id);

    /// <summary>On the leader: true if a member has answered within the last two election timeouts.</summary>
    bool HasHeardFrom(string id);

    /// <summary>On the leader: how long a member has not answered this leader and the leaders before it. Zero on a follower.</summary>
    TimeSpan SilenceOf(string id);

    /// <summary>On any member: the silence that a leader has last reported. Null if no leader was heard since the start.</summary>
    TimeSpan? ReportedSilenceOf(string id);

    /// <summary>The time limit for a request to a peer: <see cref="RaftOptions.AppendTimeout"/> and the measured delays.</summary>
    TimeSpan RequestTimeout { get; }

    /// <summary>True for some time after this member has stepped down because of its own disk or link.</summary>
    bool StaysBack { get; }

    /// <summary>Called when the leader has not answered forwarded commands. The leader then tests its links (SAFETY S20).</summary>
    void OnCommandsLost();

    /// <summary>
    /// True if the disks of the group are nearly full, so that one more full disk could cost the group its majority. The leader decides this from the reports of the voters, and
    /// sends the result to the other members.
    /// </summary>
    bool IsGroupLow { get; }

    /// <summary>
    /// The largest <see cref="Storage.DiskSpace.UsedReserve"/> among the voters that the group needs: the majority with the
    /// most room, and those whose disks its state fills. The leader sends it to the other members.
    /// </summary>
    uint UsedReserve { get; }

    /// <summary>On the leader: true if the disk of any voter is nearly full.</summary>
    bool HasLowVoter { get; }

    /// <summary>On the leader: what <see cref="IsGroupLow"/> would be if these members were the voters.</summary>
    bool WouldBeLow(IReadOnlyList<RaftMember> voters);

    /// <summary>On the leader: the reachable voter with the most log entries, or one of them at random, so that many groups get different leaders. Null if no voter can be reached.</summary>
    string? FindSuccessor(LeaderTerm leadership);

    /// <summary>Called when a peer reports a committed configuration without this member. This member then stops taking part, until its log contains a later configuration.</summary>
    Task LearnRemovalAsync(long configurationIndex, CancellationToken cancellationToken);
}

/// <summary>
/// Cancels requests to a leader as soon as there is another leader, or none. Without this, a leader that hangs would block requests until their time limit, and with them the
/// requests to the next leader.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "A source without a timer or a linked token holds no resources, and the leader may change after the owner was disposed.")]
internal sealed class LeaderTenure(Func<(string? Leader, long Term)> readLeader)
{
    private readonly Lock _gate = new();
    private CancellationTokenSource _present = new();
    private (string? Leader, long Term) _known;

    /// <summary>Cancelled when the leader changes. Get this token before reading the leader, so that no change in between is missed.</summary>
    public CancellationToken Token => Volatile.Read(ref _present).Token;

    /// <summary>
    /// Cancels the requests to the last leader, if it was replaced or lost. The event has other reasons too. Requests must continue then: a cancelled one does not notice that its command has ended
    /// the leader's process.
    /// </summary>
    public void OnLeadershipChanged()
    {
        lock (_gate)
        {
            if (HasChanged() || _known.Leader is null)
                Renew();
        }
    }

    /// <summary>
    /// Returns the leader with its own token. A new leader is visible before its event is raised. With <see cref="Token"/>,
    /// that event could cancel a request to the new leader.
    /// </summary>
    public (string? Leader, CancellationToken Token) Read()
    {
        lock (_gate)
        {
            if (HasChanged())
                Renew();
            return (_known.Leader, _present.Token);
        }
    }

    private bool HasChanged()
    {
        var before = _known;
        return (_known = readLeader()) != before;
    }

    private void Renew() => _ = Interlocked.Exchange(ref _present, new()).CancelAsync();
}
