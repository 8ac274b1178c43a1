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

    public bool IsCaughtUp(string id) => !Leadership.IsCancellationRequested && _learners.TryGetValue(id, out var stream) && stream.Learner.Log.Delay <= _options.MaxElectionTimeout;

    public bool HasHeardFrom(string id) => id == _localId || Find(id)?.HasAnsweredWithin(2 * _options.MaxElectionTimeout) == true;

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

    public bool MayLead => _log.WriteTime < _options.MaxElectionTimeout;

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

    [LoggerMessage(Level = LogLevel.Error, Message = "The leader of group '{Group}' could not send its log to a member. It tries again with the next heartbeat.")]
    private partial void LogNotSent(Exception exception, string group);

    [LoggerMessage(Level = LogLevel.Information, Message = "Group '{Group}' has new members from log entry {Index} on: {Members}.")]
    private partial void LogConfiguration(string group, long index, GroupConfiguration members);

    [LoggerMessage(Level = LogLevel.Warning, Message = "This member was removed from group '{Group}' (log entry {Index}). It keeps its data, but does not take part any more. Add it again, or stop it.")]
    private partial void LogRemoved(string group, long index);
}
