using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.Engine;

/// <summary>Why a leader sends a message. A higher value includes the lower ones.</summary>
internal enum SendReason
{
    None,
    Entries,
    CommitIndex,
    Heartbeat,
}

/// <summary>What a leader sends next to one member.</summary>
/// <param name="Reason">Why it sends.</param>
/// <param name="Leadership">The sender. It may have ended.</param>
/// <param name="Next">The first entry to send.</param>
/// <param name="ToldCommit">The commit index that the member knows.</param>
/// <param name="IsProbe">True if the message and its answer must be larger than a packet.</param>
/// <param name="IsBehind">True if earlier messages are under way.</param>
internal readonly record struct NextMessage(
    SendReason Reason, LeaderTerm Leadership, long Next, long ToldCommit, bool IsProbe, bool IsBehind = false);

/// <summary>
/// Owns what a leader knows about one member's log, and decides what to send next. The sender waits for each answer,
/// unless it may go ahead (<see cref="TryGoAhead"/>). After a refusal or a failure, it first waits for all answers.
/// <code>
/// Idle --Want--> Sending --TryTake without a reason--> Idle
///                Sending --Fail--> Failed --Want as a retry--> Sending
/// </code>
/// </summary>
/// <param name="lastIndex">Returns the last entry of the leader's log. Must not wait.</param>
internal sealed class PeerProgress(Func<long> lastIndex, TimeProvider time)
{
    private const int MaxAheadBytes = 2 << 20;

    private readonly Lock _gate = new();

    /// <summary>The indexes are valid only in its term, because another leader may have cut the member's log.</summary>
    private LeaderTerm? _leadership;

    /// <summary>The next entry to send (nextIndex in Raft §5.3). Always above <see cref="_flushed"/>.</summary>
    private long _next = 1;

    /// <summary>The last entry that the member has on disk, and that is equal to the leader's (matchIndex in Raft §5.3).</summary>
    private long _flushed;
    private long _toldCommit;

    /// <summary>A round ends when the member has all entries that were in the log at its start (Raft thesis §4.2.1).</summary>
    private (long End, long Began) _round;
    private long? _upToDateAt;

    /// <summary>The messages that have failed since the last answer, and when the first of them failed.</summary>
    private (int Count, long Since) _failures;

    /// <summary>The messages under way that the sender does not wait for, and the last entry and commit index in them.</summary>
    private (int Count, long Bytes, long Last, long Commit, bool HasFailed) _ahead;

    /// <summary>True from an accepted message until a refusal or a failure.</summary>
    private bool _isMatching;
    private SendReason _reason;
    private Phase _phase;
    private bool _isProbing;

    private enum Phase
    {
        Idle,
        Sending,
        Failed,
    }

    /// <summary>
    /// How far the member is behind: it has all entries that are older than this time. The number of missing entries would say
    /// little, because it depends on the number of writers. Null if the member has never caught up.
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
            return _leadership?.Term == term ? _flushed : 0;
    }

    /// <summary>True if the member has the whole log, and knows that all of it is committed.</summary>
    public bool HasEverything(long term)
    {
        lock (_gate)
            return _leadership?.Term == term && _phase != Phase.Failed && Math.Min(_flushed, _toldCommit) >= lastIndex();
    }

    /// <summary>True if the member has the whole log, or receives entries. False after a failure, and while it needs a snapshot.</summary>
    public bool IsFlowing(long term)
    {
        lock (_gate)
            return _leadership?.Term == term && !_ahead.HasFailed
                && (_phase == Phase.Sending || (_phase == Phase.Idle && (_ahead.Count > 0 || _flushed >= lastIndex())));
    }

    /// <summary>True if all messages have failed for some time. A slow message does not fail while its bytes arrive.</summary>
    public bool IsStalled(long term, TimeSpan atLeast)
    {
        lock (_gate)
            return _leadership?.Term == term && _failures.Count > 1 && time.GetElapsedTime(_failures.Since) >= atLeast;
    }

    /// <summary>Forgets what was known in earlier terms. Returns false if the leadership is not new.</summary>
    public bool TryBegin(LeaderTerm leadership)
    {
        lock (_gate)
        {
            if (leadership.Term <= _leadership?.Term)
                return false;

            // Most members only lack the last entry, with which the leader has started its term.
            (_leadership, _toldCommit, _round, _upToDateAt, _failures) = (leadership, 0, default, null, default);
            _isMatching = false;
            Move(flushed: 0, next: Math.Max(lastIndex(), 1));
            return true;
        }
    }

    /// <summary>Records a reason to send.</summary>
    /// <param name="reason">The reason.</param>
    /// <param name="isRetry">True to send again after a failure.</param>
    /// <returns>True if the caller must now send, until <see cref="TryTake"/> returns false or it calls <see cref="Fail"/>.</returns>
    public bool Want(SendReason reason, bool isRetry)
    {
        lock (_gate)
        {
            if (reason > _reason)
                _reason = reason;
            if (_phase == Phase.Sending || (_phase == Phase.Failed && !isRetry))
                return false;
            _phase = Phase.Sending;
            return true;
        }
    }

    /// <summary>Returns the next message. Returns false, and ends the sending, if there is no reason for one.</summary>
    public bool TryTake(out NextMessage message)
    {
        lock (_gate)
        {
            Invariant.Holds(_phase == Phase.Sending, "Only the caller that was told to send takes messages.");
            message = default;
            if (_ahead is { Count: 0, HasFailed: true })
            {
                Fail();
                return false;
            }

            if (_leadership is not null && (_ahead.Count == 0 || _isMatching))
            {
                var (next, told) = (Math.Max(_next, _ahead.Last + 1), Math.Max(_toldCommit, _ahead.Commit));
                (message, _reason) = (new(_reason, _leadership, next, told, _isProbing, _ahead.Count > 0), SendReason.None);
            }

            if (message.Reason == SendReason.None)
                _phase = Phase.Idle;
            else if (_round.End < _next)
                _round = (lastIndex(), time.GetTimestamp());
            return _phase == Phase.Sending;
        }
    }

    /// <summary>
    /// Returns true if the sender may continue without the answer to the message that it has just sent. Then call
    /// <see cref="EndAhead"/> when that message has ended.
    /// </summary>
    /// <param name="last">The last entry in the message.</param>
    /// <param name="commit">The commit index in the message.</param>
    /// <param name="bytes">The size of its entries.</param>
    /// <param name="maxMessages">The limit for the messages under way.</param>
    public bool TryGoAhead(long last, long commit, long bytes, int maxMessages)
    {
        lock (_gate)
        {
            Invariant.Holds(_phase == Phase.Sending, "Only the caller that was told to send goes ahead.");
            if (!_isMatching || _ahead.Count + 1 >= maxMessages || _ahead.Bytes + bytes > MaxAheadBytes)
                return false;
            Invariant.Holds(last >= _ahead.Last, "Messages under way continue each other.");
            _ahead = (_ahead.Count + 1, _ahead.Bytes + bytes, last, commit, _ahead.HasFailed);
            return true;
        }
    }

    /// <summary>Records the end of a message that the sender did not wait for. Call <see cref="Want"/> next.</summary>
    public void EndAhead(long bytes, bool hasFailed)
    {
        lock (_gate)
        {
            Invariant.Holds(_ahead.Count > 0, "Only a message that is under way can end.");

            // Messages that fail together count as one failure.
            var isFailure = _ahead.HasFailed || (hasFailed && _phase != Phase.Failed);
            _isMatching &= !hasFailed;
            _ahead = _ahead.Count == 1
                ? (0, 0, 0, 0, isFailure)
                : (_ahead.Count - 1, _ahead.Bytes - bytes, _ahead.Last, _ahead.Commit, isFailure);
        }
    }

    /// <summary>Ends the sending, because the message has failed.</summary>
    public void Fail()
    {
        lock (_gate)
        {
            Invariant.Holds(_phase == Phase.Sending, "Only a message that is under way can fail.");
            (_isMatching, _ahead.HasFailed) = (false, false);
            (_phase, _failures) = (Phase.Failed, (_failures.Count + 1, _failures.Count == 0 ? time.GetTimestamp() : _failures.Since));
        }
    }

    /// <summary>Sets whether the next messages are probes.</summary>
    public void SetProbing(bool isProbing)
    {
        lock (_gate)
            _isProbing = isProbing;
    }

    /// <summary>Records that the member has the log up to an entry on disk. Returns true if that is more than before.</summary>
    public bool Acknowledge(long term, long index, long toldCommit)
    {
        lock (_gate)
        {
            if (_leadership?.Term != term)
                return false;
            var before = _flushed;
            _isMatching |= _ahead.Count == 0;
            (_failures, _toldCommit) = (default, Math.Max(_toldCommit, toldCommit));
            Move(Math.Max(_flushed, index), Math.Max(_next, index + 1));
            if (index >= _round.End)
                _upToDateAt = _round.Began;
            return _flushed > before;
        }
    }

    /// <summary>Records that the member's log is equal to the leader's up to this entry at most.</summary>
    public void TakeBack(long term, long index)
    {
        lock (_gate)
        {
            if (_leadership?.Term != term)
                return;
            (_failures, _isMatching) = (default, false);
            Move(Math.Min(_flushed, index), Math.Min(_next, index + 1));
        }
    }

    /// <summary>Records the commit index that the member reports. After a restart, it may have lost a higher one.</summary>
    public void LowerCommit(long commitIndex)
    {
        lock (_gate)
            _toldCommit = Math.Min(_toldCommit, commitIndex);
    }

    private void Move(long flushed, long next)
    {
        Invariant.Holds(flushed >= 0 && flushed < next, "The next entry for a member follows the entries that it has.");
        (_flushed, _next) = (flushed, next);
    }
}
