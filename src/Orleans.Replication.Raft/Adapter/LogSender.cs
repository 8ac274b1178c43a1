using System.Runtime.CompilerServices;
using DotNext.Net.Cluster;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Snapshots;

namespace Orleans.Replication.Raft.Adapter;

/// <summary>
/// Sends the leader's log to one member, with one message at a time. New entries are sent at once; entries that arrive meanwhile follow together in the next message. The engine
/// only elects the leader and sends heartbeats. So a member that is slow or far behind delays no other member (SAFETY S6, S7).
/// </summary>
internal sealed class LogSender(PeerMember member, GroupLog log, SnapshotTransfers snapshots, IMemberOwner owner, TimeProvider time)
{
    private readonly Lock _gate = new();

    /// <summary>The leader's term. The other fields are valid only in this term, because a leader of another term may have cut the member's log.</summary>
    private long _term;

    /// <summary>The next entry to send (nextIndex in Raft §5.3).</summary>
    private long _next;

    /// <summary>The last entry that the member has on disk, and that is equal to the leader's (matchIndex in Raft §5.3).</summary>
    private long _flushed;
    private long _toldCommit;

    // A round ends when the member has all entries that were in the log at its start (Raft thesis §4.2.1).
    private long _roundEnd;
    private long _roundBegan;
    private long? _upToDateAt;

    /// <summary>The messages that have failed since the last answer, and when the first of them failed.</summary>
    private (int Count, long Since) _failures;

    private Reason _reason;
    private bool _isSending;
    private bool _isUnavailable;

    /// <summary>True from <see cref="Probe"/> until a padded message is answered.</summary>
    private volatile bool _isProbing;

    /// <summary>Why a message is sent. A higher value includes the lower ones.</summary>
    private enum Reason
    {
        None,
        Entries,
        CommitIndex,
        Heartbeat,
    }

    /// <summary>
    /// How far the member is behind: it has all entries that are older than this time. The number of missing entries would say little, because it depends on the number of writers.
    /// Null if the member has never caught up.
    /// </summary>
    public TimeSpan? Delay
    {
        get
        {
            lock (_gate)
                return _upToDateAt is { } at ? time.GetElapsedTime(at) : null;
        }
    }

    /// <summary>Returns the last entry that the member has acknowledged to a leader of this term; 0 for any other term.</summary>
    public long FlushedIndexIn(long term)
    {
        lock (_gate)
            return _term == term ? _flushed : 0;
    }

    /// <summary>True if the member has the whole log, and knows that all of it is committed.</summary>
    public bool HasEverything(long term)
    {
        lock (_gate)
            return _term == term && !_isUnavailable && _flushed >= log.LastEntryIndex && _toldCommit >= log.LastEntryIndex;
    }

    /// <summary>True if the member has the whole log, or is receiving entries. False after a failure, and while it needs a snapshot.</summary>
    public bool IsFlowing(long term)
    {
        lock (_gate)
            return _term == term && !_isUnavailable && (_isSending || _flushed >= log.LastEntryIndex);
    }

    /// <summary>True if all messages have failed for some time. A slow message does not fail while its bytes arrive.</summary>
    public bool IsStalled(long term, TimeSpan atLeast)
    {
        lock (_gate)
            return _term == term && _failures.Count > 1 && time.GetElapsedTime(_failures.Since) >= atLeast;
    }

    /// <summary>Starts to send the log, if this is a new term.</summary>
    public void Begin(long term)
    {
        lock (_gate)
        {
            if (term <= _term)
                return;

            // Most members only lack the last entry, with which the leader has started its term.
            (_term, _next, _flushed, _toldCommit) = (term, Math.Max(log.LastEntryIndex, 1), 0, 0);
            (_roundEnd, _upToDateAt, _isUnavailable, _failures) = (0, null, false, default);
        }

        Send(Reason.Entries);
    }

    /// <summary>Sends the new entries.</summary>
    public void SendEntries() => Send(Reason.Entries);

    /// <summary>Sends the commit index, if the member does not know it.</summary>
    public void SendCommitIndex() => Send(Reason.CommitIndex);

    /// <summary>Sends a message even if there is nothing new. Also tries again after a failure.</summary>
    public void SendHeartbeat() => Retry(Reason.Heartbeat);

    /// <summary>
    /// Pads the messages until one is answered. If only small messages reach the leader, it gets no commands, and has no
    /// entries that could stall. The padded messages stall instead (<see cref="IsStalled"/>).
    /// </summary>
    public void Probe()
    {
        _isProbing = true;
        Send(Reason.Heartbeat);
    }

    /// <summary>Call this when the member has answered a heartbeat. Then a message that has failed is sent again.</summary>
    /// <param name="term">The leader's term.</param>
    /// <param name="flushedBefore">The result of <see cref="FlushedIndexIn"/> before the heartbeat was sent.</param>
    /// <param name="lastIndex">The last entry in the member's log.</param>
    /// <param name="commitIndex">The last entry that the member knows to be committed. After a restart, it may have lost a higher commit index.</param>
    public void OnHeartbeat(long term, long flushedBefore, long lastIndex, long commitIndex)
    {
        // If entries are missing that the member has acknowledged, its disk was emptied.
        if (lastIndex < flushedBefore)
            TakeBack(term, lastIndex);
        lock (_gate)
            _toldCommit = Math.Min(_toldCommit, commitIndex);
        Retry(Reason.CommitIndex);
    }

    private void Retry(Reason reason)
    {
        lock (_gate)
            _isUnavailable = false;
        Send(reason);
    }

    private void Send(Reason reason)
    {
        lock (_gate)
        {
            if (reason > _reason)
                _reason = reason;
            if (_isSending || _isUnavailable)
                return;
            _isSending = true;
        }

        _ = RunAsync();
    }

    /// <summary>Sends messages until there is no reason for another one. The first message is sent on the caller's thread.</summary>
    private async Task RunAsync()
    {
        while (true)
        {
            Reason reason;
            (long Term, long Next, long ToldCommit) position;
            lock (_gate)
            {
                _isSending = _reason != Reason.None && !_isUnavailable;
                if (!_isSending)
                    return;
                (reason, _reason) = (_reason, Reason.None);
                position = (_term, _next, _toldCommit);
                if (_roundEnd < _next)
                    (_roundEnd, _roundBegan) = (log.LastEntryIndex, time.GetTimestamp());
            }

            try
            {
                await SendAsync(reason, position.Term, position.Next, position.ToldCommit).ConfigureAwait(false);
            }
            catch (Exception e)
            {
                if (e is not (MemberUnavailableException or OperationCanceledException))
                    owner.OnLogFailed(e);
                lock (_gate)
                    (_isUnavailable, _failures) = (true, (_failures.Count + 1, _failures.Count == 0 ? time.GetTimestamp() : _failures.Since));
                owner.Wake();
            }
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    private async ValueTask SendAsync(Reason reason, long term, long next, long toldCommit)
    {
        // This code may run on the thread that receives the messages of all groups. It must not wait for the disk.
        if (!log.IsInMemory(next))
            await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);

        // The log returns nothing if this member does not lead in this term any more.
        if (log.ReadAsLeader(term, next) is not { } read)
            return;
        if (read.Entries is not { } entries)
        {
            SendSnapshot(term, read.Previous.Index);
            return;
        }

        var isProbe = _isProbing;
        if (entries.Count == 0 && !isProbe && reason != Reason.Heartbeat && (reason != Reason.CommitIndex || read.Committed <= toldCommit))
            return;
        var response = await member.AppendAsync(term, read.Previous, entries, read.Committed, reason == Reason.Heartbeat, isProbe)
            .ConfigureAwait(false);
        if (isProbe)
            _isProbing = false;
        if (response.Term > term)
        {
            owner.OnHigherTerm(member.Peer.Id, response.Term);
        }
        else if (response.Result == 0)
        {
            // The previous entry is missing there, or differs. Try again with earlier entries (Raft §5.3).
            TakeBack(term, Math.Clamp(response.LastIndex, 0, Math.Max(read.Previous.Index - 1, 0)));
            Send(Reason.Heartbeat);
        }
        else
        {
            var last = read.Previous.Index + entries.Count;
            Acknowledge(term, last, read.Committed);
            snapshots.OnAcknowledged(last, read.Committed);
            if (last < log.LastEntryIndex)
                Send(Reason.Entries);
        }
    }

    /// <summary>Starts or continues the transfer of a snapshot, if the log does not contain the next entry any more. Does not wait, because snapshots have their own connection.</summary>
    private void SendSnapshot(long term, long minIndex) => snapshots.Ensure(term, minIndex, index =>
    {
        Acknowledge(term, index, toldCommit: 0);
        SendHeartbeat();
    });

    private void Acknowledge(long term, long index, long toldCommit)
    {
        lock (_gate)
        {
            if (_term != term)
                return;
            _failures = default;
            (_next, _toldCommit) = (Math.Max(_next, index + 1), Math.Max(_toldCommit, toldCommit));
            if (index >= _roundEnd)
                _upToDateAt = _roundBegan;
            if (index <= _flushed)
                return;
            _flushed = index;
        }

        owner.Commit();
    }

    private void TakeBack(long term, long index)
    {
        lock (_gate)
        {
            if (_term == term)
                (_flushed, _next, _failures) = (Math.Min(_flushed, index), Math.Min(_next, index + 1), default);
        }
    }
}
