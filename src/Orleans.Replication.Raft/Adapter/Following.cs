using System.Runtime.CompilerServices;
using DotNext.Net.Cluster.Consensus.Raft;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Engine;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Messages;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Snapshots;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>This member as a follower or learner: takes the leader's entries, heartbeats and snapshots, and keeps what they report.</summary>
internal sealed partial class Following(EngineContext engine, MemberSet members, Candidacy candidacy)
{
    private const uint Refused = 0;
    private const uint GoOn = 1;
    private const uint HasSnapshot = 2;

    private readonly GroupLog _log = engine.Log;
    private readonly DotNextCluster _cluster = engine.Cluster;
    private readonly TimeProvider _time = engine.Setup.Time;
    private readonly ReplicaFreshness _freshness = new(engine.Setup.LeaseClock);

    /// <summary>When the engine has last heard of a leader.</summary>
    private long _heardAt;
    private volatile StrongBox<TimeSpan>? _clockOffset;
    private volatile bool _isToldLow;
    private volatile uint _toldUsedReserve;

    /// <summary>True until the leader is notified with the answer to a heartbeat.</summary>
    private bool _hasLostCommands;
    private long _linkTicks;

    /// <summary>The last known difference between this member's clock and the clocks of a majority.</summary>
    public TimeSpan? ClockOffset => _clockOffset?.Value;

    /// <summary>True if the leader has reported that the disks of the group are nearly full.</summary>
    public bool IsToldLow => _isToldLow;

    /// <summary>The leader's last <see cref="IConsensusEngine.UsedReserve"/>.</summary>
    public uint ToldUsedReserve => _toldUsedReserve;

    /// <inheritdoc cref="ReplicaFreshness.AgeAt"/>
    public TimeSpan? Staleness => _freshness.AgeAt(_log.LastAppliedIndex);

    /// <inheritdoc cref="IConsensusEngine.LinkToLeader"/>
    public TimeSpan? LinkToLeader => Volatile.Read(ref _linkTicks) is > 0 and var ticks ? new(ticks) : null;

    public void SetClockOffset(TimeSpan offset) => _clockOffset = new(offset);

    /// <inheritdoc cref="IConsensusEngine.OnCommandsLost"/>
    public void OnCommandsLost() => Volatile.Write(ref _hasLostCommands, true);

    /// <summary>Handles entries and heartbeats. A heartbeat has neither entries nor a previous entry.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<RaftResponse> HandleAppendAsync(string sender, Append append, CancellationToken cancellationToken)
    {
        var arrivedAt = _freshness.Now;
        TimeSpan promise;
        TimeSpan? clockOffset;
        bool isAccepted;
        candidacy.BeginLeaderMessage();
        try
        {
            if (engine.Promise.HasEnded(append.Term))
                return new RaftResponse { Refused = "this leader has stepped down" };
            promise = append.Term >= engine.Term ? engine.Promise.Renew(append.Term) : TimeSpan.Zero;
            clockOffset = append.ClockTicks > 0 ? new TimeSpan(_time.GetUtcNow().UtcTicks - append.ClockTicks) : null;
            isAccepted = IsSettled(sender, append.Term)
                || await AcceptLeaderAsync(sender, append.Term, cancellationToken).ConfigureAwait(false);
            if (isAccepted && append.ClockTicks > 0)
                await LearnFromHeartbeatAsync(append).ConfigureAwait(false);
        }
        finally
        {
            candidacy.EndLeaderMessage();
        }

        if (isAccepted && (append.PreviousIndex > 0 || append.Entries.Count > 0))
        {
            var entries = new List<ReceivedEntry>(append.Entries.Count);
            foreach (var entry in append.Entries)
                entries.Add(new(entry.Term, entry.Payload.Memory));
            try
            {
                LogEntryId previous = new(append.PreviousIndex, append.PreviousTerm);
                isAccepted = await _log.AppendAsync(append.Term, previous, entries, append.CommitIndex, cancellationToken)
                    .ConfigureAwait(false);
            }
            finally
            {
                // The entries stay in the log if the leader is lost during their flush. With the old members, this member
                // could never be a candidate again.
                await FollowConfigurationAsync().ConfigureAwait(false);
            }
        }

        if (isAccepted)
            _freshness.Heard(arrivedAt, Math.Max(append.CommitIndex, append.ReadIndex), _log.LastAppliedIndex);
        if (isAccepted && clockOffset is { } offset)
            SetClockOffset(offset);
        return Answer(append, isAccepted, promise);
    }

    /// <inheritdoc cref="IConsensusEngine.HandleSharedHeartbeat"/>
    public TimeSpan? HandleSharedHeartbeat(string leader, Heartbeat heartbeat, HeartbeatSeries series)
    {
        if (!TryPauseTimer(leader, heartbeat.Term, series) || engine.Promise.TryRenew(heartbeat.Term, series) is not { } promise)
            return null;
        engine.Silence.Learn(null);
        _freshness.Heard(series, heartbeat.CommitIndex, _log.LastAppliedIndex);
        return promise;
    }

    public async ValueTask<RaftResponse> HandleSnapshotAsync(
        string sender, RaftRequest request, SnapshotReceiver snapshots, CancellationToken cancellationToken)
    {
        var term = request.SnapshotBegin?.Term ?? request.SnapshotChunk?.Term ?? request.SnapshotEnd.Term;

        // Each part also restarts the election timer.
        if (!await AcceptLeaderAsync(sender, term, cancellationToken).ConfigureAwait(false))
            return new RaftResponse { Term = engine.Term, Result = Refused };
        if (request.SnapshotEnd is not null)
            return await InstallAsync(sender, term, snapshots, cancellationToken).ConfigureAwait(false);
        if (request.SnapshotBegin?.Index <= _log.LastCommittedEntryIndex)
            return new RaftResponse { Term = engine.Term, Result = HasSnapshot };
        try
        {
            var wanted = request.SnapshotBegin is { } begin
                ? await snapshots.BeginAsync(begin, cancellationToken).ConfigureAwait(false)
                : await snapshots.WriteAsync(request.SnapshotChunk!, cancellationToken).ConfigureAwait(false);
            return new RaftResponse { Term = engine.Term, Result = GoOn, Wanted = wanted };
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException && FaultKinds.Of(e) == FaultKind.Disk)
        {
            // This member's own data is still intact. The leader sends the part again later.
            LogSnapshotRefused(engine.Setup.DetailLogger, engine.Options.Name, e.Message);
            return new RaftResponse { Term = engine.Term, Result = Refused };
        }
    }

    /// <summary>The engine does not see shared heartbeats. So its election timer is paused, until there are no more of them.</summary>
    private bool TryPauseTimer(string leader, long term, HeartbeatSeries series)
    {
        candidacy.BeginLeaderMessage();
        try
        {
            var follows = engine.Health.Fault is null && engine.Participation.MayFollow && !engine.Stopping.IsCancellationRequested
                && engine.Term == term && _cluster.LeaderId == leader && !engine.Promise.HasEnded(term);
            return follows && !engine.Promise.NeedsDisk
                && engine.Setup.Heartbeats.TryPause(_cluster.Timer, series, engine.Options.MinElectionTimeout);
        }
        finally
        {
            candidacy.EndLeaderMessage();
        }
    }

    private Task LearnFromHeartbeatAsync(Append heartbeat)
    {
        engine.Silence.Learn(heartbeat);
        Volatile.Write(ref _linkTicks, heartbeat.LinkTicks);

        // The heartbeats of a learner share the channel of its entries, so they also wait for its disk.
        var disk = engine.Role == RaftRole.Learner ? _log.FlushTime : TimeSpan.Zero;
        return engine.Elections.OnLeader(ElectionPace.Reported(heartbeat.RoundTripTicks), disk)
            ? candidacy.UpdateTimerAsync(engine.Stopping)
            : Task.CompletedTask;
    }

    private RaftResponse Answer(Append append, bool isAccepted, TimeSpan promise)
    {
        // A refusal names the term that this member is about to vote in. Otherwise, the leader would take it for a missing
        // entry, and repeat the message at once.
        var term = isAccepted ? engine.Term : _log.WrittenTerm;
        if (term <= append.Term)
            (_isToldLow, _toldUsedReserve) = (append.LowDisk, append.UsedReserve);
        return new RaftResponse
        {
            Term = term,
            Result = (uint)(isAccepted ? HeartbeatResult.ReplicatedWithLeaderTerm : HeartbeatResult.Rejected),
            LastIndex = isAccepted || term > append.Term ? _log.LastEntryIndex : LastPossibleMatch(append.PreviousIndex),
            CommitIndex = _log.LastCommittedEntryIndex,
            PromiseTicks = promise.Ticks,
            LowDisk = engine.Setup.Disk.IsLow,
            FilledDisk = engine.Setup.Disk.IsFilledByState,
            UsedReserve = engine.Setup.Disk.UsedReserve,
            LostCommands = append.ClockTicks > 0 && Interlocked.Exchange(ref _hasLostCommands, false),
            Padding = append.Padding,
        };
    }

    /// <summary>
    /// True if this member follows the sender already, and the engine has heard of the sender a short time ago or its timer is paused.
    /// Then the message does not have to pass through the engine, which would restart its election timer each time.
    /// </summary>
    private bool IsSettled(string leader, long term) => engine.Term == term && _cluster.LeaderId == leader
        && (_cluster.Timer.IsPaused
            || _time.GetElapsedTime(Volatile.Read(ref _heardAt)) < engine.Options.MinElectionTimeout * ClusterTiming.HeartbeatPart / 2);

    /// <summary>
    /// Returns the index from which the leader should try next. It skips all entries of the conflicting term, instead of one entry
    /// per round (the optimization at the end of Raft §5.3).
    /// </summary>
    private long LastPossibleMatch(long rejectedIndex)
    {
        var last = _log.LastEntryIndex;
        if (rejectedIndex > last)
            return last;
        var lowest = Math.Max(_log.LastCommittedEntryIndex, engine.Setup.StateMachine.Snapshot?.Index ?? 0);
        var conflictingTerm = _log.GetTerm(rejectedIndex);
        var index = rejectedIndex - 1;
        while (index > lowest && _log.GetTerm(index) == conflictingTerm)
            index--;
        return Math.Max(index, lowest);
    }

    private async ValueTask<RaftResponse> InstallAsync(
        string sender, long term, SnapshotReceiver snapshots, CancellationToken cancellationToken)
    {
        var arrived = await snapshots.EndAsync(cancellationToken).ConfigureAwait(false);
        if (arrived.Index <= _log.LastCommittedEntryIndex)
            return new RaftResponse { Term = engine.Term, Result = (uint)HeartbeatResult.Replicated };
        engine.Setup.StateMachine.Expect(arrived);
        var configuration = Database.Read(arrived.Folder, StateKeys.Configuration.ToArray());
        _log.Expect(AppliedConfiguration.Decode(configuration, engine.Setup.Log.Format));
        try
        {
            var result = await _cluster.InstallAsync(sender, term, (arrived.Index, arrived.Term), cancellationToken).ConfigureAwait(false);
            return new RaftResponse { Term = result.Term, Result = (uint)result.Value };
        }
        finally
        {
            await FollowConfigurationAsync().ConfigureAwait(false);
        }
    }

    private async ValueTask<bool> AcceptLeaderAsync(string sender, long term, CancellationToken cancellationToken)
    {
        Volatile.Write(ref _heardAt, _time.GetTimestamp());
        var isAccepted = await _cluster.AcceptLeaderAsync(sender, term, cancellationToken).ConfigureAwait(false);

        // The engine has started its election timer again. Only a new list of heartbeats can pause it.
        engine.Promise.EndSeries();
        return isAccepted;
    }

    /// <summary>A new configuration must be used before its entry is acknowledged.</summary>
    /// <remarks>Do not cancel this with the leader's connection. The engine would keep the old members.</remarks>
    private async ValueTask FollowConfigurationAsync()
    {
        if (members.Engaged == _log.Configuration)
            return;
        await members.UpdateAsync(engine.Stopping).ConfigureAwait(false);
        await candidacy.UpdateModeAsync(engine.Stopping).ConfigureAwait(false);
    }

    [LoggerMessage(Level = LogLevel.Error, Message = "A received snapshot of group '{Group}' cannot be stored. The transfer will be "
        + "repeated. This member stays behind until there is enough space: {Reason}")]
    private static partial void LogSnapshotRefused(ILogger logger, string group, string reason);
}
