using System.Net;
using System.Runtime.CompilerServices;
using System.Security.Cryptography;
using System.Text;
using DotNext.IO;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using Google.Protobuf;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.Wire;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>The functions that a <see cref="PeerMember"/> needs from its engine.</summary>
internal interface IMemberOwner
{
    /// <summary>True if this member may be a candidate (<see cref="VoteRule.MayStand"/>).</summary>
    bool MayStand { get; }

    /// <summary>The time that a majority of the clocks agrees on. The leader sends it with its heartbeats. Null while it is unknown.</summary>
    DateTimeOffset? MajorityClock { get; }

    /// <inheritdoc cref="IConsensusEngine.IsGroupLow"/>
    bool IsGroupLow { get; }

    /// <summary>False if the leader's disk or link is too bad (<see cref="GiveWayRule"/>). Then it sends no heartbeats.</summary>
    bool MayLead { get; }

    /// <summary>Returns the group's part of the next message of <see cref="SharedHeartbeats"/>; null if the group is not quiescent any more.</summary>
    Heartbeat? NextSharedHeartbeat();

    /// <summary>If the group does not need its own heartbeats, waits until it does. Meanwhile, <see cref="SharedHeartbeats"/> replaces the engine's heartbeats.</summary>
    ValueTask QuiesceAsync(CancellationToken cancellationToken);

    /// <summary>Ends the quiescence of the group.</summary>
    void Wake();

    /// <summary>True if this member may vote for a candidate (<see cref="VoteRule.MayVote"/>).</summary>
    bool MayVoteFor(string candidate);

    /// <summary>Called before the engine asks a voter, for each voter.</summary>
    /// <returns>The round that the voter's answer belongs to.</returns>
    VoteRound JoinRound(string voter);

    /// <summary>Called with the answer to a vote or a pre-vote that was requested in a term.</summary>
    void OnBallotAnswer(long term, RaftResponse response);

    /// <summary>Tests whether large messages pass to each voter and back (<see cref="LogSender.Probe"/>).</summary>
    void ProbeLinks();

    /// <summary>Adds what the leader has measured to a heartbeat.</summary>
    void Describe(Append heartbeat);

    /// <summary>Called when a voter has voted for this member.</summary>
    void OnVote(long term, string voter);

    /// <inheritdoc cref="ILogOwner.Commit"/>
    void Commit();

    /// <summary>Called when a member has reported a higher term than the leader's.</summary>
    void OnHigherTerm(string member, long term);

    /// <summary>Called when the leader's log cannot be read.</summary>
    void OnLogFailed(Exception exception);
}

/// <summary>
/// Another member, in the form that the engine needs. The engine sends it votes and heartbeats; <see cref="Log"/> sends the entries. Each of the two has its own channel, and
/// each kind of message its own time limit. If a peer cannot be reached, calls fail at once (SAFETY S7, S8).
/// </summary>
internal sealed class PeerMember : IRaftClusterMember, IDisposable
{
    /// <summary>Larger than a jumbo frame, and small enough to be sent in one piece.</summary>
    private static readonly ByteString Padding = ByteString.CopyFrom(new byte[10_000]);

    private readonly RaftGroupOptions _options;
    private readonly IMemberOwner _owner;
    private readonly GroupLog _log;
    private readonly TimeProvider _leaseClock;
    private readonly SnapshotTransfers _snapshots;
    private readonly RaftChannel? _elections;
    private readonly RaftChannel? _replication;
    private readonly ClusterMemberId _id;
    private readonly Lock _gate = new();
    private IRaftClusterMember.ReplicationState _state;
    private readonly PeerPace _pace;
    private long _answeredAt = long.MinValue;
    private volatile bool _hasGrantedPreVote;

    /// <summary>The number of elections in a row that have waited in vain for this member's vote.</summary>
    private int _lateVotes;
    private bool _isLow;
    private bool _isFilledByState;

    /// <summary>The last message that this member has accepted: the leader's term, the time of sending, and the member's promise.</summary>
    private (long Term, long SentAt, TimeSpan Promise)? _confirmed;

    /// <summary>The last shared heartbeat that this member has accepted, with its repetitions.</summary>
    private (long Term, HeartbeatSeries Series, TimeSpan Promise)? _shared;

    /// <summary>The wall clock time in the member's last answer, and when the answer arrived.</summary>
    private (DateTimeOffset Time, long At)? _clock;

    /// <param name="elections">The channel for votes and heartbeats; null for this member itself.</param>
    /// <param name="replication">The channel for the log; null for this member itself.</param>
    public PeerMember(
        RaftPeer peer, IMemberOwner owner, RaftGroupOptions options, GroupLog log, SnapshotTransfers snapshots, RaftChannel? elections, RaftChannel? replication, TimeProvider leaseClock)
    {
        Log = new LogSender(this, log, snapshots, owner, leaseClock);
        Peer = peer;
        EndPoint = new MemberEndPoint(peer.Id);
        _id = MemberIds.Of(peer.Id);
        _owner = owner;
        _pace = new PeerPace(options);
        _options = options;
        _log = log;
        _snapshots = snapshots;
        _elections = elections;
        _replication = replication;
        _leaseClock = leaseClock;
    }

    /// <summary>Sends the log to this member.</summary>
    public LogSender Log { get; }

    public event Action<ClusterMemberStatusChangedEventArgs>? MemberStatusChanged
    {
        add { }
        remove { }
    }

    public RaftPeer Peer { get; }

    /// <inheritdoc cref="RaftOptions.MinElectionTimeout"/>
    public TimeSpan MinElectionTimeout => _options.MinElectionTimeout;

    public EndPoint EndPoint { get; }

    public ClusterMemberId Id => _id;

    public bool IsRemote => _elections is not null;

    public bool IsLeader { get; set; }

    public ClusterMemberStatus Status => ClusterMemberStatus.Unknown;

    /// <summary>The current wall clock time of the member, calculated from its last answer. Null before the first answer.</summary>
    public DateTimeOffset? Clock
    {
        get
        {
            lock (_gate)
                return _clock is { } read ? read.Time + _leaseClock.GetElapsedTime(read.At) : null;
        }
    }

    /// <summary>True if the member has reported that its disk is nearly full.</summary>
    public bool IsLow => Volatile.Read(ref _isLow);

    /// <summary>True if the member has reported that the group's state fills its disk.</summary>
    public bool IsFilledByState => Volatile.Read(ref _isFilledByState);

    /// <summary>True if the member has answered any request within the given time.</summary>
    public bool HasAnsweredWithin(TimeSpan time)
    {
        if (Environment.TickCount64 - Volatile.Read(ref _answeredAt) is >= 0 and var ago && ago <= time.TotalMilliseconds)
            return true;
        lock (_gate)
            return _shared?.Series.Age <= time;
    }

    /// <summary>True if the member has answered within a time, and the measured delays of its link.</summary>
    /// <remarks>The heartbeats of a learner also wait for its disk, because they share the channel of its entries.</remarks>
    public bool IsHeardWithin(TimeSpan time) =>
        HasAnsweredWithin(time + Measure(_elections == _replication ? pace => pace.DiskAllowance : pace => 2 * pace.RoundTrip));

    /// <summary>Reads from what is measured about this member.</summary>
    public TimeSpan Measure(Func<PeerPace, TimeSpan> read)
    {
        lock (_gate)
            return read(_pace);
    }

    /// <summary>Describes this member to a leader of this term.</summary>
    public FollowerFact Describe(long term) => new(
        Measure(pace => (pace.Flush > pace.Writing ? pace.Flush : pace.Writing) + pace.RoundTrip),
        Log.IsStalled(term, 2 * _options.AppendTimeout) && !_replication!.HasProgressedWithin(2 * _options.AppendTimeout)
            && Measure(pace => pace.Writing) < _options.MaxElectionTimeout,
        Log.FlushedIndexIn(term) >= _log.LastEntryIndex);

    ref IRaftClusterMember.ReplicationState IRaftClusterMember.State => ref _state;

    /// <summary>Returns the last confirmation of this member for a leader of this term.</summary>
    public Confirmation ConfirmedIn(long term)
    {
        lock (_gate)
        {
            var newest = _confirmed?.Term == term ? _confirmed : null;
            if (_shared is { } shared && shared.Term == term && !(newest?.SentAt > shared.Series.Last))
                newest = (term, shared.Series.Last, shared.Promise);
            return newest is { } last ? new(_leaseClock.GetElapsedTime(last.SentAt), last.Promise) : Confirmation.None;
        }
    }

    /// <summary>True if this member has accepted a message that the leader of this term sent after the given time, by the clock for leases. Shared heartbeats do not count.</summary>
    public bool HasConfirmedSince(long term, long time)
    {
        lock (_gate)
            return _confirmed is { } last && last.Term == term && last.SentAt >= time;
    }

    public async Task<Result<bool>> VoteAsync(long term, long lastLogIndex, long lastLogTerm, CancellationToken token)
    {
        var round = _owner.JoinRound(Peer.Id);
        if (_elections is null)
        {
            RequireMayStand(round);
            var mayVote = _owner.MayVoteFor(Peer.Id);
            round.Count(mayVote);
            if (mayVote)
                _owner.OnVote(term, Peer.Id);
            return new Result<bool> { Term = term, Value = mayVote };
        }

        var request = new RaftRequest { Vote = new Vote { Term = term, LastIndex = lastLogIndex, LastTerm = lastLogTerm } };

        // A voter that has just granted a pre-vote is alive, and only has to write its vote.
        var own = 4 * _log.FlushTime;
        var limit = _hasGrantedPreVote ? own + Measure(pace => _options.AppendTimeout + pace.DiskAllowance) : Measure(pace => pace.Expected);
        var response = await AskAsync(round, term, request, limit, token).ConfigureAwait(false);
        if (response.Result == 1 && response.Term <= term)
            _owner.OnVote(term, Peer.Id);
        return new Result<bool> { Term = response.Term, Value = response.Result == 1 };
    }

    public async Task<Result<PreVoteResult>> PreVoteAsync(long term, long lastLogIndex, long lastLogTerm, CancellationToken token)
    {
        var round = _owner.JoinRound(Peer.Id);
        _hasGrantedPreVote = false;
        if (_elections is null)
        {
            RequireMayStand(round);
            var mayVote = _log.WrittenTerm <= term && _owner.MayVoteFor(Peer.Id);
            round.Count(mayVote);
            return new Result<PreVoteResult> { Term = term, Value = mayVote ? PreVoteResult.Accepted : PreVoteResult.RejectedByFollower };
        }

        var request = new RaftRequest { PreVote = new Vote { Term = term, LastIndex = lastLogIndex, LastTerm = lastLogTerm } };
        var response = await AskAsync(round, term, request, Measure(pace => pace.Expected), token).ConfigureAwait(false);
        return new Result<PreVoteResult> { Term = response.Term, Value = (PreVoteResult)response.Result };
    }

    /// <summary>Called by the engine in each round. The engine only needs to know who still follows, so this method sends a heartbeat, and no entries.</summary>
    public async Task<Result<ReplicationStatus>> AppendEntriesAsync<TEntry, TList>(
        long term, TList entries, long prevLogIndex, long prevLogTerm, long commitIndex, CancellationToken token)
        where TEntry : IRaftLogEntry
        where TList : IReadOnlyList<TEntry>
    {
        if (!_owner.MayLead)
            throw new MemberUnavailableException(this, "This leader's disk or link is too bad.", null!);
        Log.Begin(term);
        await _owner.QuiesceAsync(token).ConfigureAwait(false);
        var flushed = Log.FlushedIndexIn(term);

        // If the member has not answered for some time, it may hang. Then the time limit is short, so that it delays no round of a new leader (SAFETY S6, S8).
        var timeout = IsHeardWithin(_options.MinElectionTimeout)
            ? Measure(pace => _options.AppendTimeout + pace.DiskAllowance)
            : Measure(pace => pace.BackOff(_options.MinElectionTimeout) + (2 * pace.RoundTrip));

        // The engine has read its commit index before the group was quiescent. With an old index, a member that is behind would take its state for fresh.
        var heartbeat = Stamp(new Append { Term = term, CommitIndex = _log.LastCommittedEntryIndex });
        var response = await AppendAsync(_elections!, heartbeat, timeout, token).ConfigureAwait(false);
        if (response.Result != 0)
            Log.OnHeartbeat(term, flushed, response.LastIndex, response.CommitIndex);
        if (response.LostCommands)
            _owner.ProbeLinks();
        return new Result<ReplicationStatus> { Term = response.Term, Value = new() { Result = (HeartbeatResult)response.Result, LastIndex = response.LastIndex } };
    }

    /// <summary>Sends entries to the member. They must fit into one message.</summary>
    /// <param name="isHeartbeat">True if the member gets no heartbeats from the engine. Then the message also contains the time of the group.</param>
    /// <param name="isProbe">True makes the message and its answer larger than a packet.</param>
    public ValueTask<RaftResponse> AppendAsync(
        long term, EntryId previous, IReadOnlyList<ReceivedEntry> entries, long commitIndex, bool isHeartbeat, bool isProbe = false)
    {
        var append = new Append { Term = term, PreviousIndex = previous.Index, PreviousTerm = previous.Term, CommitIndex = commitIndex };
        if (isHeartbeat)
            Stamp(append);
        if (isProbe)
            append.Padding = Padding;
        foreach (var entry in entries)
            append.Entries.Add(new Entry { Term = entry.Term, Payload = UnsafeByteOperations.UnsafeWrap(entry.Payload) });
        return AppendAsync(_replication!, append, _options.AppendTimeout + Measure(pace => pace.DiskAllowance), CancellationToken.None);
    }

    /// <inheritdoc cref="IMemberOwner.NextSharedHeartbeat"/>
    public Heartbeat? NextSharedHeartbeat() => _owner.NextSharedHeartbeat();

    /// <inheritdoc cref="IMemberOwner.Wake"/>
    public void Wake() => _owner.Wake();

    /// <summary>Called when the member has accepted the group's heartbeat in a message of <see cref="SharedHeartbeats"/>.</summary>
    public void OnSharedHeartbeat(long term, HeartbeatSeries series, RaftResponse response)
    {
        OnAnswer(response);
        lock (_gate)
            _shared = (term, series, new TimeSpan(response.PromiseTicks));
    }

    /// <summary>Not used: <see cref="LogSender"/> sends the snapshots.</summary>
    public Task<Result<HeartbeatResult>> InstallSnapshotAsync(
        long term, IRaftLogEntry snapshot, long snapshotIndex, IDataTransferObject configuration, long configurationVersion, CancellationToken token) =>
        throw new NotSupportedException("The engine does not send snapshots.");

    /// <summary>Not used: read indexes have their own message (SAFETY S4).</summary>
    public Task<long?> SynchronizeAsync(long commitIndex, CancellationToken token) => Task.FromResult<long?>(null);

    /// <summary>Not used: the group protocol transfers leadership.</summary>
    public Task<bool> ResignAsync(CancellationToken token) => Task.FromResult(false);

    public ValueTask<IReadOnlyDictionary<string, string>> GetMetadataAsync(bool refresh = false, CancellationToken token = default) =>
        new(System.Collections.Frozen.FrozenDictionary<string, string>.Empty);

    /// <summary>Asks the member to vote only for one candidate in the next election.</summary>
    /// <param name="term">The leader's term. The leader must have given up its lease in this term.</param>
    /// <param name="candidate">The leader's successor.</param>
    /// <param name="hasSteppedDown">True if the leader has stepped down. Then the successor starts its election.</param>
    /// <param name="token">Stops waiting.</param>
    /// <returns>False if the member does not follow this leader.</returns>
    public async Task<bool> HoldElectionAsync(long term, string candidate, bool hasSteppedDown, CancellationToken token)
    {
        var request = new RaftRequest { Hold = new Hold { Term = term, Candidate = candidate, SteppedDown = hasSteppedDown } };
        return (await CallAsync(_elections!, request, Measure(pace => pace.Expected), token).ConfigureAwait(false)).Result == 1;
    }

    public ValueTask CancelPendingRequestsAsync()
    {
        _elections?.Abort();
        _replication?.Abort();
        _snapshots.Cancel();
        return default;
    }

    public void Dispose()
    {
        // The channels are closed asynchronously, by the code that created them.
        _snapshots.Cancel();
    }

    /// <summary>Closes the channels. Answers that arrive later are ignored.</summary>
    public async ValueTask CloseAsync()
    {
        await CancelPendingRequestsAsync().ConfigureAwait(false);
        await _snapshots.DisposeAsync().ConfigureAwait(false);
        if (_elections is { } elections)
            await elections.DisposeAsync().ConfigureAwait(false);
        if (_replication is { } replication && replication != _elections)
            await replication.DisposeAsync().ConfigureAwait(false);
    }

    private Append Stamp(Append heartbeat)
    {
        heartbeat.ClockTicks = _owner.MajorityClock?.UtcTicks ?? 0;
        heartbeat.RoundTripTicks = Measure(pace => pace.RoundTrip).Ticks;
        _owner.Describe(heartbeat);
        return heartbeat;
    }

    private void RequireMayStand(VoteRound round)
    {
        if (_owner.MayStand)
            return;
        round.Count(isGranted: false);
        throw new OperationCanceledException("This member is not allowed to be a candidate.");
    }

    /// <summary>Waits for a vote until the round is decided. The request continues after that, so a late answer is measured.</summary>
    private async Task<RaftResponse> AskAsync(VoteRound round, long term, RaftRequest request, TimeSpan wait, CancellationToken token)
    {
        if (request.Vote is not null && _hasGrantedPreVote)
            wait *= 1 << Math.Min(_lateVotes, 4);
        var asking = TryAskAsync(term, request, Measure(pace => pace.BackOff(2 * wait)));
        await ((Task)Task.WhenAny(asking, round.Decided).WaitAsync(wait, _leaseClock, token))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
        var response = asking.IsCompleted ? await asking.ConfigureAwait(false) : null;
        if (request.Vote is not null)
            _lateVotes = asking.IsCompleted || round.Decided.IsCompleted ? 0 : _lateVotes + 1;
        round.Count(response?.Result == 1);
        token.ThrowIfCancellationRequested();
        return response ?? throw new MemberUnavailableException(this, "The election has ended without an answer of this member.", null!);
    }

    /// <returns>Null without an answer. Ends at its time limit, or when the channel is closed.</returns>
    private async Task<RaftResponse?> TryAskAsync(long term, RaftRequest request, TimeSpan timeout)
    {
        try
        {
            var response = await CallAsync(_elections!, request, timeout, CancellationToken.None).ConfigureAwait(false);
            _hasGrantedPreVote = request.PreVote is not null && response.Result == 1;
            _owner.OnBallotAnswer(term, response);
            return response;
        }
        catch (MemberUnavailableException)
        {
            return null;
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<RaftResponse> AppendAsync(RaftChannel channel, Append append, TimeSpan timeout, CancellationToken token)
    {
        append.LowDisk = _owner.IsGroupLow;

        // Read the clock before sending, because the member's promise may start at any time after that (SAFETY S9).
        var sentAt = _leaseClock.GetTimestamp();
        var response = await CallAsync(channel, new RaftRequest { Append = append }, timeout, token).ConfigureAwait(false);
        Volatile.Write(ref _isLow, response.LowDisk);
        Volatile.Write(ref _isFilledByState, response.FilledDisk);
        if (response.Result == 0)
            return response;
        Confirm(append.Term, sentAt, response);
        return response;
    }

    private void Confirm(long term, long sentAt, RaftResponse response)
    {
        lock (_gate)
        {
            if (_confirmed is not { } last || last.Term != term || sentAt > last.SentAt)
                _confirmed = (term, sentAt, new TimeSpan(response.PromiseTicks));
        }
    }

    private void OnAnswer(RaftResponse response)
    {
        Volatile.Write(ref _answeredAt, Environment.TickCount64);
        if (response.ClockTicks is > 0 and var clock && clock <= DateTime.MaxValue.Ticks)
        {
            lock (_gate)
                _clock = (new DateTimeOffset(clock, TimeSpan.Zero), _leaseClock.GetTimestamp());
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<RaftResponse> CallAsync(RaftChannel channel, RaftRequest request, TimeSpan timeout, CancellationToken token)
    {
        var began = _leaseClock.GetTimestamp();
        try
        {
            var response = await channel.CallAsync(request, timeout, token).ConfigureAwait(false);
            OnAnswer(response);
            var isPrompt = channel == _elections && request.Vote is null && request.Append is not { Entries.Count: > 0 };
            lock (_gate)
                _pace.OnAnswer(isPrompt ? _leaseClock.GetElapsedTime(began) : null, response.FlushTicks, response.WritingTicks);
            return response;
        }
        catch (PeerUnavailableException e)
        {
            if (channel == _elections && _leaseClock.GetElapsedTime(began) > timeout / 2)
            {
                lock (_gate)
                    _pace.OnTimeout();
            }

            if (channel == _replication)
                _snapshots.OnUnavailable();
            throw new MemberUnavailableException(this, e.Message, e);
        }
    }
}

/// <summary>A member's id, in the form that the engine needs. The engine only shows it in logs and metrics, and does not connect to it.</summary>
internal sealed class MemberEndPoint(string id) : EndPoint
{
    public override string ToString() => id;

    public override bool Equals(object? obj) => obj is MemberEndPoint other && other.ToString() == id;

    public override int GetHashCode() => id.GetHashCode(StringComparison.Ordinal);
}

/// <summary>Converts member ids to the engine's ids, which have a fixed size: the first bytes of the SHA-256 of the id. They are stored in the log with each vote.</summary>
internal static class MemberIds
{
    public static ClusterMemberId Of(string id) => new(SHA256.HashData(Encoding.UTF8.GetBytes(id)));
}
