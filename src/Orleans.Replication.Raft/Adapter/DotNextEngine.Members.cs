using System.Collections.Concurrent;
using System.Collections.Immutable;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Raft.Wire;
using NotLeaderException = Orleans.Replication.Raft.Model.NotLeaderException;

namespace Orleans.Replication.Raft.Adapter;

/// <content>
/// The members of the group. The last configuration in the log is used. The engine gets the voters of this configuration, and always also this member, because the engine requires
/// that. So the engine's count of voters can differ from the log's. The log's configuration then decides about elections (<see cref="VoteRule"/>) and commits (<see
/// cref="CommitRule"/>). The engine does not know the learners (<see cref="LearnerLink"/>).
/// </content>
internal sealed partial class DotNextEngine
{
    private readonly SemaphoreSlim _updating = new(1, 1);
    private readonly ConcurrentDictionary<string, PeerMember> _members = new();
    private readonly ConcurrentDictionary<string, LearnerLink> _learners = new();

    /// <summary>The other voters and the learners. The leader sends the log to them.</summary>
    private volatile PeerMember[] _others = [];
    private readonly ConcurrentBag<Task> _removals = [];
    private readonly DiskSpace _disk;
    private Task _recovering = Task.CompletedTask;
    private Votes _votes = Votes.None;

    /// <summary>The configuration whose voters the engine uses.</summary>
    private volatile LoggedConfiguration? _engaged;
    private long _removedAt = -1;
    private volatile bool _isToldLow;

    public event Action? ConfigurationChanged;

    public LoggedConfiguration Configuration => _log.Configuration;

    public LoggedConfiguration CommittedConfiguration => _log.CommittedConfiguration;

    public bool IsAdmitted => _mayVote;

    public async Task<long> ChangeConfigurationAsync(GroupConfiguration next, LoggedConfiguration instead, CancellationToken cancellationToken)
    {
        var term = Term;
        var leadership = Leadership;
        if (leadership.IsCancellationRequested || !next.IsVoter(_localId))
            throw new NotLeaderException();
        if (_engaged != instead)
            throw new MembershipChangeException(MembershipChangeRefusal.ChangePending, "An earlier change is not finished yet.");
        var index = _log.AppendConfiguration(term, next, instead);
        LogConfiguration(_options.Name, index, next);

        // The configuration is in the log now, so the engine must get it, even if the caller has cancelled.
        await UpdateMembersAsync(_stopping.Token).ConfigureAwait(false);
        SendHeartbeats();
        using var either = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, leadership);
        await _log.WaitForApplyAsync(index, either.Token).ConfigureAwait(false);
        if (_log.GetTerm(index) != term)
            throw new OperationCanceledException("An entry of another leader has replaced the configuration.");
        foreach (var left in instead.Configuration.Members.Where(member => next.Find(member.Id) is null))
            _removals.Add(SendRemovalAsync(new RaftPeer(left.Id, left.EndPoint), term, index, leadership));
        return index;
    }

    public long? LagOf(string id)
    {
        if (Leadership.IsCancellationRequested || !_learners.TryGetValue(id, out var stream))
            return null;
        return LastIndex - stream.Learner.Log.FlushedIndexIn(stream.Term);
    }

    public bool IsCaughtUp(string id) => !Leadership.IsCancellationRequested && _learners.TryGetValue(id, out var stream) &&
        stream.Learner.Log.Delay <= _options.MaxElectionTimeout + stream.Learner.Measure(pace => pace.DiskAllowance);

    public bool HasHeardFrom(string id) => id == _localId || Find(id)?.IsHeardWithin(2 * _options.MaxElectionTimeout) == true;

    public TimeSpan SilenceOf(string id) => Leadership.IsCancellationRequested || HasHeardFrom(id) ? default : _silence.Of(Term, id);

    public TimeSpan RequestTimeout => _options.AppendTimeout + (4 * _log.FlushTime) + (4 * (MajorityRoundTrip + _elections.RoundTrip));

    public bool StaysBack => _elections.StaysBack;

    /// <summary>The time in which a majority of the voters answers this member.</summary>
    private TimeSpan MajorityRoundTrip => _members.Values.Select(member => member.Measure(pace => pace.RoundTrip)).Order().ToList() is var all
        ? all.ElementAtOrDefault(all.Count / 2)
        : default;

    public bool IsGroupLow => Leadership.IsCancellationRequested ? _isToldLow : LacksMajorityWithRoom();

    public bool HasLowVoter => !Leadership.IsCancellationRequested && (_disk.IsLow || _members.Values.Any(member => member.IsLow));

    /// <summary>True if this member was removed by a committed configuration that is not in its log.</summary>
    private bool IsRemoved => Interlocked.Read(ref _removedAt) > Configuration.Index;

    public async Task LearnRemovalAsync(long configurationIndex, CancellationToken cancellationToken)
    {
        if (configurationIndex <= Math.Max(Configuration.Index, Interlocked.Read(ref _removedAt)))
            return;
        Interlocked.Exchange(ref _removedAt, configurationIndex);
        LogRemoved(_options.Name, configurationIndex);
        await UpdateModeAsync(cancellationToken).ConfigureAwait(false);
        LeadershipChanged?.Invoke();
    }

    /// <inheritdoc/>
    public void Commit()
    {
        var committing = _log.CommitAsync(Term);
        if (!committing.IsCompletedSuccessfully)
            _ = ReportAsync(committing);
    }

    private async Task ReportAsync(Task committing)
    {
        try
        {
            await committing.ConfigureAwait(false);
        }
        catch (Exception e)
        {
            _health.Fail("Its log failed.", e);
        }
    }

    long ILogOwner.FlushedIndexOf(string voter, long term) =>
        voter == _localId ? long.MaxValue : _members.TryGetValue(voter, out var member) ? member.Log.FlushedIndexIn(term) : 0;

    public bool MayLead
    {
        get
        {
            var (term, writing, voters) = (Term, _log.WriteTime, Configuration.Configuration.Voters.Count);
            if (writing < _options.MaxElectionTimeout && !Array.Exists(_others, member => member.Log.IsStalled(term, TimeSpan.Zero)))
                return true;
            var answering = _members.Values.Where(member => member.IsRemote && HasHeardFrom(member.Peer.Id))
                .Select(member => member.Describe(term)).ToList();
            var isDisk = GiveWayRule.IsDiskTooSlow(writing, _options.MaxElectionTimeout, voters, answering);
            if (!isDisk && !GiveWayRule.IsStalled(voters, answering))
                return true;
            if (_elections.GiveWay())
                LogGivingWay(_options.Name, isDisk ? "its disk is far slower than theirs" : "only its heartbeats reach them, not its entries");
            DrawElectionTimeout();
            return false;
        }
    }

    void IMemberOwner.ProbeLinks()
    {
        foreach (var voter in _members.Values.Where(member => member.IsRemote))
            voter.Log.Probe();
    }

    void IMemberOwner.Describe(Append heartbeat)
    {
        heartbeat.RoundTripTicks = Math.Max(heartbeat.RoundTripTicks, MajorityRoundTrip.Ticks);
        _silence.Report(heartbeat, Configuration.Configuration, HasHeardFrom);
    }

    VoteRound IMemberOwner.JoinRound(string voter)
    {
        // The engine has read its time limit for this round. Its next timer gets a new time. A longer one must not let it
        // refuse other candidates again, because its leader is lost already.
        DrawElectionTimeout();
        EngineTimeouts.ForgetLeader(this);
        return _elections.Join(voter, Members.Count);
    }

    void ILogOwner.OnCandidate()
    {
        if (_members.Count < 2)
            return;
        _elections.OnCandidate(_log.FlushTime);

        // Each request has a shorter limit of its own.
        var slowest = _members.Values.Max(member => member.Measure(pace => pace.DiskAllowance));
        EngineTimeouts.WaitForVotes(this, 16 * (RequestTimeout + slowest));
    }

    void IMemberOwner.OnBallotAnswer(long term, RaftResponse response)
    {
        _silence.Lower(response.Silences);

        // The engine ignores the term in the answer to a pre-vote. A voter that is two terms ahead would refuse forever.
        if (response.Term > term + 1 && response.Term > Term && _recovering.IsCompleted)
            _recovering = EnterTermAsync(response.Term, _stopping.Token);
    }

    /// <summary>Raises the term without a vote. The engine has no method for that, but does so for a leader that it does not know.</summary>
    private async Task EnterTermAsync(long term, CancellationToken cancellationToken)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        if (term <= Term)
            return;
        await AppendEntriesAsync(default, term, new NoEntries(), 0, 0, CommitLater, EngineVersion, cancellationToken).ConfigureAwait(false);
        _electionTimer.OnRestarted();
        EngineTimeouts.ForgetLeader(this);
    }

    void IMemberOwner.OnLogFailed(Exception exception)
    {
        if (FaultKinds.Of(exception) != FaultKind.Failure)
            _health.Fail("Its log failed.", exception);
        else if (!_stopping.IsCancellationRequested)
            LogNotSent(exception, _options.Name);
    }

    /// <remarks>Voters also report their term to the engine, with the answer to the next heartbeat. Then the engine steps down.</remarks>
    void IMemberOwner.OnHigherTerm(string member, long term)
    {
        if (_members.ContainsKey(member))
            SendHeartbeats();
        else if (_learners.ContainsKey(member))
            _recovering = StepDownBelowAsync(term);
    }

    void ILogOwner.OnCommitted() => Committed?.Invoke();

    bool IMemberOwner.MayStand => _health.Fault is null && VoteRule.MayStand(_localId, _mayVote, IsRemoved, Configuration, _engaged);

    void IMemberOwner.OnVote(long term, string voter) => ImmutableInterlocked.Update(ref _votes, votes => votes.With(term, voter));

    bool ILogOwner.IsElected(long term, GroupConfiguration configuration)
    {
        if (VoteRule.IsElected(_localId, term, _votes, configuration))
            return true;

        // The engine treats this as a failure, and would stay a candidate forever. So start it again as a follower.
        _recovering = RecoverCandidateAsync();
        return false;
    }

    private async Task RecoverCandidateAsync()
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        await EnableStandbyModeAsync(_stopping.Token).ConfigureAwait(false);
        await UpdateModeAsync(_stopping.Token).ConfigureAwait(false);
    }

    /// <summary>Updates the engine's voters and the streams to learners from the log's configuration. Do not call this while holding the engine's lock.</summary>
    private async Task UpdateMembersAsync(CancellationToken cancellationToken)
    {
        await _updating.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            var logged = Configuration;
            var isNews = _engaged != logged;
            if (isNews)
            {
                await EngageAsync(logged.Configuration, cancellationToken).ConfigureAwait(false);
                _engaged = logged;
            }

            await UpdateLearnersAsync(logged.Configuration).ConfigureAwait(false);
            _others = [.. _members.Values.Where(member => member.IsRemote), .. _learners.Values.Select(link => link.Learner)];
            if (!isNews)
                return;
        }
        finally
        {
            _updating.Release();
        }

        ConfigurationChanged?.Invoke();
        LeadershipChanged?.Invoke();
    }

    private async Task EngageAsync(GroupConfiguration configuration, CancellationToken cancellationToken)
    {
        var wanted = configuration.Voters.ToDictionary(voter => voter.Id, voter => new RaftPeer(voter.Id, voter.EndPoint));
        wanted.TryAdd(_localId, new RaftPeer(_localId, new MemberEndPoint(_localId)));
        var removed = _members.Values.Where(member => member.IsRemote && (!wanted.TryGetValue(member.Peer.Id, out var peer) || peer != member.Peer)).ToList();
        foreach (var member in removed)
            _members.TryRemove(member.Peer.Id, out _);
        var added = wanted.Values.Where(peer => !_members.ContainsKey(peer.Id)).Select(CreateVoter).ToList();
        foreach (var member in added)
            _members[member.Peer.Id] = member;
        var change = await ChangeConfigurationAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            foreach (var member in removed)
                change.MarkAsRemoved(member);
            foreach (var member in added)
                change.MarkAsAdded(member);
        }
        finally
        {
            await change.DisposeAsync().ConfigureAwait(false);
        }

        foreach (var member in removed)
            await member.CloseAsync().ConfigureAwait(false);
    }

    /// <summary>
    /// True if one more full disk could cost the group its majority. Only the leader can decide this. A voter that does not answer may already have a full disk, so it counts as a
    /// voter without space. But if no disk is nearly full, voters that do not answer do not matter.
    /// <para>One disk is enough if the group's state fills it. The other disks will be full soon, too. A member with a full disk could not free space, because it would not receive
    /// deletions.</para>
    /// </summary>
    private bool LacksMajorityWithRoom()
    {
        var voters = Configuration.Configuration.Voters;
        var (low, withRoom) = (0, 0);
        foreach (var voter in voters)
        {
            var (isLow, isFilled) = voter.Id == _localId ? (_disk.IsLow, _disk.IsFilledByState) : _members.TryGetValue(voter.Id, out var member) ? (member.IsLow, member.IsFilledByState) : default;
            if (isFilled && HasHeardFrom(voter.Id))
                return true;
            if (isLow)
                low++;
            else if (HasHeardFrom(voter.Id))
                withRoom++;
        }

        return low > 0 && withRoom <= voters.Count / 2;
    }

    DateTimeOffset? IMemberOwner.MajorityClock => GroupTime.Agree(_time.GetUtcNow(), ReadClocks());

    private PeerMember? Find(string id) => _members.TryGetValue(id, out var voter) ? voter : _learners.TryGetValue(id, out var link) ? link.Learner : null;

    private PeerMember CreateVoter(RaftPeer peer) => peer.Id == _localId
        ? new(peer, this, _options, _log, TransfersTo(peer, null), null, null, _leaseClock)
        : new(peer, this, _options, _log, TransfersTo(peer, _channels.ForRaft(peer, Purpose.Snapshot)), _channels.ForRaft(peer, Purpose.Election), _channels.ForRaft(peer, Purpose.Replication), _leaseClock);

    private PeerMember CreateLearner(RaftPeer peer)
    {
        var channel = _channels.ForRaft(peer, Purpose.Learner);
        return new PeerMember(peer, this, _options, _log, TransfersTo(peer, _channels.ForRaft(peer, Purpose.LearnerSnapshot)), channel, channel, _leaseClock);
    }

    private SnapshotTransfers TransfersTo(RaftPeer peer, RaftChannel? channel) => new(_options, _snapshots, peer, channel, _logger, _time);

    /// <summary>Creates a stream to each learner while this member is the leader. Each term gets new streams.</summary>
    private async Task UpdateLearnersAsync(GroupConfiguration configuration)
    {
        var leadership = Leadership;
        var term = Term;
        var wanted = leadership.IsCancellationRequested
            ? []
            : configuration.Members.Where(member => member.Role == RaftMemberRole.Learner).ToDictionary(member => member.Id, member => new RaftPeer(member.Id, member.EndPoint));
        foreach (var (id, stream) in _learners)
        {
            if (wanted.TryGetValue(id, out var peer) && stream.Learner.Peer == peer && stream.Term == term)
                continue;
            _learners.TryRemove(id, out _);
            await stream.DisposeAsync().ConfigureAwait(false);
        }

        foreach (var peer in wanted.Values.Where(peer => !_learners.ContainsKey(peer.Id)))
        {
            _learners[peer.Id] = new LearnerLink(CreateLearner(peer), term, _options, _time, leadership);
        }
    }

    /// <summary>
    /// Sends the log to a removed member until it has received its removal, so that it learns of it at once. If the member cannot be reached, it will ask later (<see
    /// cref="Membership.Roster"/>).
    /// </summary>
    private async Task SendRemovalAsync(RaftPeer peer, long term, long index, CancellationToken leadership)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        using var enough = CancellationTokenSource.CreateLinkedTokenSource(leadership, _stopping.Token);
        enough.CancelAfter(_options.AppendTimeout);
        await using var link = new LearnerLink(CreateLearner(peer), term, _options, _time, enough.Token);
        var heartbeat = _options.MinElectionTimeout / 3;
        while (!enough.IsCancellationRequested && !Configuration.Configuration.Members.Any(member => member.Id == peer.Id))
        {
            // Send one more heartbeat after the member has the entry, so that it also learns that the entry is committed.
            var hadIt = link.Learner.Log.FlushedIndexIn(term) >= index;
            await Task.Delay(heartbeat, _time, enough.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (hadIt)
                return;
        }
    }

    /// <summary>
    /// Called when a learner has reported a higher term, from an election that this leader does not know. As for any other member, the leader steps down, and the next term will be
    /// higher than the learner's.
    /// </summary>
    private async Task StepDownBelowAsync(long term)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        await base.ResignAsync(_stopping.Token).ConfigureAwait(false);
        if (term > Term)
            await AuditTrail.UpdateTermAsync(term, resetLastVote: true, _stopping.Token).ConfigureAwait(false);
    }

    /// <summary>Voters run an election timer. All other members follow without one.</summary>
    private async Task UpdateModeAsync(CancellationToken cancellationToken)
    {
        if (_health.Fault is not null)
            return;
        if (VoteRule.MayStand(_localId, _mayVote, IsRemoved, Configuration, Configuration))
            await RevertToNormalModeAsync(cancellationToken).ConfigureAwait(false);
        else
            await EnableStandbyModeAsync(cancellationToken).ConfigureAwait(false);

        // The engine may have a new timer, which is not paused.
        _electionTimer.OnRestarted();
        EndRepetitions();
    }

    /// <summary>Call this after entries of a leader were appended. If the configuration has changed, it must be used before the entries are acknowledged.</summary>
    /// <remarks>Do not cancel this with the leader's connection. The engine would keep the old members.</remarks>
    private async ValueTask FollowConfigurationAsync()
    {
        if (_engaged == Configuration)
            return;
        await UpdateMembersAsync(_stopping.Token).ConfigureAwait(false);
        await UpdateModeAsync(_stopping.Token).ConfigureAwait(false);
    }

    private async Task CloseMembersAsync()
    {
        foreach (var stream in _learners.Values)
            await stream.DisposeAsync().ConfigureAwait(false);
        foreach (var member in _members.Values)
            await member.CloseAsync().ConfigureAwait(false);
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "The leader of group '{Group}' lets the other voters elect a new one: {Reason}.")]
    private partial void LogGivingWay(string group, string reason);

    [LoggerMessage(Level = LogLevel.Error, Message = "The leader of group '{Group}' could not send its log to a member. It tries again with the next heartbeat.")]
    private partial void LogNotSent(Exception exception, string group);

    [LoggerMessage(Level = LogLevel.Information, Message = "Group '{Group}' has new members from log entry {Index} on: {Members}.")]
    private partial void LogConfiguration(string group, long index, GroupConfiguration members);

    [LoggerMessage(Level = LogLevel.Warning, Message = "This member was removed from group '{Group}' (log entry {Index}). It keeps its data, but does not take part any more. Add it again, or stop it.")]
    private partial void LogRemoved(string group, long index);
}
