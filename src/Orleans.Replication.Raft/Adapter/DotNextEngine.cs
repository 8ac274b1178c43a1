using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using DotNext.Net.Cluster.Consensus.Raft;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Rules;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.Storage;
using Orleans.Replication.Raft.Time;
using Orleans.Replication.Raft.Wire;
using NotLeaderException = Orleans.Replication.Raft.Model.NotLeaderException;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>
/// Implements Raft. DotNext.Net.Cluster elects the leader, and sends its heartbeats. <see cref="GroupLog"/> and <see cref="LogSender"/> replicate the log. This file contains the
/// life cycle and the functions for the group.
/// <c>DotNextEngine.Requests.cs</c> answers requests of peers, <c>DotNextEngine.Members.cs</c> manages the members, and <c>DotNextEngine.Transfer.cs</c> transfers leadership.
/// </summary>
/// <remarks>The rules for safety are in the folder <c>Rules</c>. This class collects the facts and calls them.</remarks>
internal sealed partial class DotNextEngine : RaftCluster<PeerMember>, IConsensusEngine, ILogOwner, IMemberOwner
{
    private readonly RaftGroupOptions _options;
    private readonly string _localId;
    private readonly GroupLog _log;
    private readonly ReplicaStateMachine _stateMachine;
    private readonly ConfigurationFormat _format;
    private readonly GroupChannels _channels;
    private readonly SnapshotStore _snapshots;
    private readonly ReplicaHealth _health;
    private readonly ILogger _logger;
    private readonly TimeProvider _time;
    private readonly TimeProvider _leaseClock;
    private readonly VotePromise _promise;
    private readonly ReplicaFreshness _freshness;
    private readonly Elections _elections;
    private readonly MemberSilence _silence;
    private readonly CancellationTokenSource _stopping = new();
    private Task _watching = Task.CompletedTask;
    private Task _standingAside = Task.CompletedTask;
    private Task _beating = Task.CompletedTask;
    private volatile bool _mayVote;
    private volatile bool _mayFollow;
    private readonly bool _startsReady;
    private bool _disposed;

    /// <param name="mayVote">False if the disk was empty at the start, and the group has not admitted this member yet (SAFETY 12).</param>
    /// <param name="disk">The disk of this member.</param>
    [SetsRequiredMembers]
    public DotNextEngine(
        RaftGroupOptions options, string localId, GroupLogOptions log, ReplicaStateMachine stateMachine, ConfigurationFormat format,
        GroupChannels channels, SharedHeartbeats heartbeats,
        SnapshotStore snapshots, ReplicaHealth health, bool mayVote, ILogger logger, TimeProvider time, TimeProvider leaseClock, VotePromise promise, DiskSpace disk)
        : base(new ClusterTiming(options, standby: !mayVote || !log.Configurations.Current.Configuration.IsVoter(localId)))
    {
        _options = options;
        _localId = localId;
        _log = GroupLog.Create(log, this);
        _stateMachine = stateMachine;
        _format = format;
        _channels = channels;
        _heartbeats = heartbeats;
        _electionTimer = new ElectionTimer(this);
        _snapshots = snapshots;
        _health = health;
        _mayVote = mayVote;
        _mayFollow = mayVote;
        _startsReady = mayVote && Configuration.Configuration.IsVoter(localId);
        _time = time;
        _logger = logger;
        _leaseClock = leaseClock;
        _promise = promise;
        _disk = disk;
        _elections = new Elections(options, leaseClock);
        _silence = new MemberSilence(options, leaseClock);
        _freshness = new ReplicaFreshness(leaseClock);
        AuditTrail = (IPersistentState)(object)_log;
        snapshots.Used = _log.ForgetBeforeSnapshot;
        base.LeaderChanged += (_, _) => LeadershipChanged?.Invoke();
        LeadershipChanged += EndRepetitions;
        health.Failed += StandAside;
    }

    public event Action? LeadershipChanged;

    public event Action? Committed;

    public long Term => AuditTrail.Term;

    public long LastIndex => _log.LastEntryIndex;

    public long CommitIndex => _log.LastCommittedEntryIndex;

    public long AppliedIndex => _log.LastAppliedIndex;

    string? IConsensusEngine.Leader => Leader?.Peer.Id;

    public RaftRole Role
    {
        get
        {
            if (_health.Fault is not null || _stopping.IsCancellationRequested)
                return RaftRole.Stopped;
            if (_mayVote && (IsRemoved || (Configuration.Index > 0 && Configuration.Configuration.Find(_localId) is null)))
                return RaftRole.Removed;
            if (!_mayVote || !Configuration.Configuration.IsVoter(_localId))
                return RaftRole.Learner;
            if (Leader?.Peer.Id != _localId)
                return RaftRole.Follower;
            return IsReadyToLead ? RaftRole.Leader : RaftRole.Candidate;
        }
    }

    protected override ILogger Logger => _logger;

    /// <summary>True if this member is the leader, and has committed an entry of its own term. Before that, a leader must not serve requests (SAFETY 6).</summary>
    private bool IsReadyToLead
    {
        get
        {
            try
            {
                return _health.Fault is null && !LeadershipToken.IsCancellationRequested;
            }
            catch (UnreachableException e)
            {
                _health.Fail("The consensus engine has stopped.", e);
                return false;
            }
        }
    }

    public override async Task StartAsync(CancellationToken cancellationToken)
    {
        await _log.InitializeAsync(cancellationToken).ConfigureAwait(false);
        if (_startsReady && Configuration.Configuration.Voters is [var only] && only.Id == _localId)
            await _log.BeginTermAloneAsync(MemberIds.Of(_localId), cancellationToken).ConfigureAwait(false);
        await UpdateMembersAsync(cancellationToken).ConfigureAwait(false);
        await base.StartAsync(cancellationToken).ConfigureAwait(false);
        if (_startsReady && Configuration.Configuration.IsVoter(_localId))
            StartFollowing();
        else
            await UpdateModeAsync(cancellationToken).ConfigureAwait(false);
        _watching = WatchLeadershipAsync(_stopping.Token);
    }

    public override async Task StopAsync(CancellationToken cancellationToken)
    {
        if (_stopping.IsCancellationRequested)
            return;
        await _stopping.CancelAsync().ConfigureAwait(false);

        // A replica that is opened again only waits for one promise before it votes. So no repetition may renew the promises of this one (SAFETY S9).
        EndRepetitions();
        await base.StopAsync(cancellationToken).ConfigureAwait(false);
        await Task.WhenAll([_watching, _standingAside, _beating, _recovering, .. _removals]).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    public CancellationToken Leadership => IsReadyToLead ? LeadershipToken : new CancellationToken(canceled: true);

    public ValueTask<long> AppendAsync(ReadOnlyMemory<byte> entry, CancellationToken cancellationToken)
    {
        var term = Term;
        if (!IsReadyToLead)
            throw new NotLeaderException();
        long index;
        try
        {
            index = _log.Append(term, entry.Span);
        }
        catch (Exception e) when (e is not NotLeaderException)
        {
            _health.Fail("Its log failed.", e);
            throw;
        }

        if (_heartbeats.HasManyGroups)
            _heartbeats.OnChanged();
        else
            Use();
        foreach (var member in _others)
            member.Log.SendEntries();

        // The only voter does not have to wait for answers.
        if (Configuration.Configuration.Voters.Count == 1)
            Commit();
        return new(index);
    }

    public void LearnCommit(EntryId entry) => _log.LearnCommit(entry);

    public async ValueTask<long> GetReadIndexAsync(CancellationToken cancellationToken)
    {
        var term = Term;
        if (!IsReadyToLead)
            throw new NotLeaderException();
        var (index, called) = (CommitIndex, _leaseClock.GetTimestamp());
        Interlocked.Increment(ref _waitingForRound);
        try
        {
            Use();

            // SAFETY S18: this wait for a round of heartbeats may end too early. So check that a majority has really answered (Raft §8).
            do
            {
                await ForceReplicationAsync(cancellationToken).ConfigureAwait(false);
            }
            while (!IsConfirmedSince(term, called));
        }
        catch (Exception e) when (e is not OperationCanceledException)
        {
            throw new NotLeaderException(e);
        }
        finally
        {
            Interlocked.Decrement(ref _waitingForRound);
        }

        return index;
    }

    /// <summary>True if a majority of the voters has accepted a message that this leader sent after the given time, by the clock for leases.</summary>
    private bool IsConfirmedSince(long term, long time) =>
        ConfigurationRule.IsMajority(Configuration.Configuration, id => id == _localId || (_members.TryGetValue(id, out var member) && member.HasConfirmedSince(term, time)));

    public bool HoldsLease
    {
        get
        {
            var term = Term;

            // Check the leadership after the promises. Before a member votes for another one, it steps down and its term increases. Check the transfer last, because it ends promises early.
            return LeaseRule.IsHeld(ConfirmedIn(term), _options) && IsReadyToLead && Term == term && term > Volatile.Read(ref _leaselessTerm);
        }
    }

    public bool TryGetLeaseIndex(out long index)
    {
        index = 0;
        if (!HoldsLease)
            return false;
        index = CommitIndex;

        // SAFETY S9: check the lease again, because the process may have been paused after the first check.
        return HoldsLease;
    }

    public bool IsWithinLease(long since) => LeaseRule.Covers(new(_leaseClock.GetElapsedTime(since), _options.MinElectionTimeout), _options);

    public long LeaseTime => _leaseClock.GetTimestamp();

    public TimeSpan? ClockOffset
    {
        get
        {
            if (Leader?.Peer.Id != _localId)
                return _clockOffset is { } told ? new TimeSpan(told.Ticks) : null;
            var own = _time.GetUtcNow();
            var offset = own - GroupTime.Agree(own, ReadClocks());

            // After stepping down, this is the newest result until the next leader sends its time.
            _clockOffset = new Offset(offset.Ticks);
            return offset;
        }
    }

    public DateTimeOffset?[] ReadClocks()
    {
        var voters = Configuration.Configuration.Voters;
        var clocks = new DateTimeOffset?[voters.Count];
        for (var i = 0; i < clocks.Length; i++)
            clocks[i] = voters[i].Id == _localId ? _time.GetUtcNow() : _members.TryGetValue(voters[i].Id, out var member) ? member.Clock : null;
        return clocks;
    }

    public TimeSpan? Staleness
    {
        get
        {
            var term = Term;
            return IsReadyToLead ? LeaseRule.SinceConfirmed(ConfirmedIn(term)) : _freshness.AgeAt(AppliedIndex);
        }
    }

    public ValueTask WaitForApplyAsync(long index, CancellationToken cancellationToken) => _log.WaitForApplyAsync(index, cancellationToken);

    public long? MatchIndexOf(string id) =>
        !IsReadyToLead || id == _localId ? null
        : Find(id)?.Log.FlushedIndexIn(Term);

    public async Task FollowAsync(long term, CancellationToken cancellationToken)
    {
        // When this member follows a leader, only the engine may change the term.
        if (_mayFollow)
            return;
        if (term > Term)
            await AuditTrail.UpdateTermAsync(term, resetLastVote: true, cancellationToken).ConfigureAwait(false);
        _mayFollow = true;
    }

    public async Task AdmitAsync(string? leader, CancellationToken cancellationToken)
    {
        if (leader is not null)
        {
            // This member may have given a promise that was lost with its disk. So give a new one.
            _promise.Renew(Term);
            await AuditTrail.UpdateVotedForAsync(MemberIds.Of(leader), cancellationToken).ConfigureAwait(false);
        }

        (_mayFollow, _mayVote) = (true, true);
        await UpdateModeAsync(cancellationToken).ConfigureAwait(false);
        LeadershipChanged?.Invoke();
    }

    public async Task UpdateTimingAsync(CancellationToken cancellationToken)
    {
        DrawElectionTimeout();
        if (Leadership is { IsCancellationRequested: false } leadership && _beating.IsCompleted)
            _beating = BeatAsync(leadership);

        await RestartElectionTimerAsync(cancellationToken).ConfigureAwait(false);
    }

    public new async ValueTask DisposeAsync()
    {
        if (_disposed)
            return;
        _disposed = true;
        _health.Failed -= StandAside;
        await StopAsync(CancellationToken.None).ConfigureAwait(false);
        await CloseMembersAsync().ConfigureAwait(false);
        await base.DisposeAsync().ConfigureAwait(false);
        await _log.DisposeAsync().ConfigureAwait(false);
        _stopping.Dispose();
    }

    public void SendCommitIndex()
    {
        if (Leader?.Peer.Id != _localId)
            return;
        foreach (var member in _others)
            member.Log.SendCommitIndex();
    }

    /// <summary>Sends heartbeats to the voters now.</summary>
    private void SendHeartbeats()
    {
        Use();
        StartRound();
    }

    /// <summary>Lets the engine send heartbeats now. It has no method for that, but SynchronizeAsync does it too. The result is not needed.</summary>
    private void StartRound()
    {
        const long AnyCommitIsNews = -1;
        _ = SynchronizeAsync(AnyCommitIsNews, CancellationToken.None).AsTask();
    }

    /// <summary>Returns the last confirmation of each voter for this leader in a term.</summary>
    private Confirmation[] ConfirmedIn(long term)
    {
        var voters = Configuration.Configuration.Voters;
        var confirmed = new Confirmation[voters.Count];
        for (var i = 0; i < confirmed.Length; i++)
            confirmed[i] = voters[i].Id == _localId ? Confirmation.Own : _members.TryGetValue(voters[i].Id, out var member) ? member.ConfirmedIn(term) : Confirmation.None;
        return confirmed;
    }

    private async Task WatchLeadershipAsync(CancellationToken cancellationToken)
    {
        while (!cancellationToken.IsCancellationRequested)
        {
            var leadership = await WaitForLeadershipAsync(cancellationToken).ConfigureAwait(false);
            _elections.OnLeader(TimeSpan.Zero);
            DrawElectionTimeout();
            await UpdateMembersAsync(cancellationToken).ConfigureAwait(false);
            LeadershipChanged?.Invoke();
            var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            await using (leadership.Register(ended.SetResult).ConfigureAwait(false))
                await ended.Task.WaitAsync(cancellationToken).ConfigureAwait(false);
            await UpdateMembersAsync(cancellationToken).ConfigureAwait(false);
            LeadershipChanged?.Invoke();
        }
    }

    /// <summary>
    /// Sends heartbeats with the new interval after the settings have changed. The engine keeps its old interval until the leadership ends, so these heartbeats are sent in
    /// addition.
    /// </summary>
    private async Task BeatAsync(CancellationToken leadership)
    {
        while (!leadership.IsCancellationRequested)
        {
            if (Volatile.Read(ref _quiescence) is null)
                StartRound();
            await Task.Delay(_options.MinElectionTimeout * ClusterTiming.HeartbeatPart, _time, leadership).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Stops leading and taking part in elections, because the replica is out of service.</summary>
    private void StandAside() => _standingAside = StandAsideAsync();

    private async Task StandAsideAsync()
    {
        EndRepetitions();
        try
        {
            await EnableStandbyModeAsync(_stopping.Token).ConfigureAwait(false);
        }
        catch (Exception e) when (e is not OperationCanceledException)
        {
            LogStandAsideFailed(e);
        }

        LeadershipChanged?.Invoke();
    }

    /// <summary>Gives the engine's next timer a time from the current range.</summary>
    private void DrawElectionTimeout()
    {
        var (min, max) = _elections.Range;
        EngineTimeouts.Set(this, new ElectionTimeout { LowerValue = (int)min.TotalMilliseconds, UpperValue = (int)max.TotalMilliseconds });
    }

    /// <summary>Restarts the election timer, because a running timer keeps its length.</summary>
    private async Task RestartElectionTimerAsync(CancellationToken cancellationToken)
    {
        // A learner has a timer too, after which it forgets its leader. It cannot be a candidate in between (MayStand).
        if (Role == RaftRole.Learner)
            await RevertToNormalModeAsync(cancellationToken).ConfigureAwait(false);
        else if (Role != RaftRole.Follower)
            return;
        await EnableStandbyModeAsync(cancellationToken).ConfigureAwait(false);
        await UpdateModeAsync(cancellationToken).ConfigureAwait(false);
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "A replica that is out of service could not stop taking part in elections.")]
    private partial void LogStandAsideFailed(Exception exception);
}
