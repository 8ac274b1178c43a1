namespace Orleans.Replication.Raft.Wire;

/// <summary>
/// Measures how long each request on one connection has been without progress (SAFETY S7). Until a request has arrived, everything
/// that arrives before it is progress. After that, only the peer's work on it is. So a slow link fails no request, and a group that
/// hangs is noticed although the connection is busy. The lock of the <see cref="SharedConnection"/> guards this object.
/// </summary>
internal sealed class ConnectionProgress(TimeProvider time)
{
    /// <summary>The requests that were written and are not known to have arrived, in the order of the stream.</summary>
    private readonly Queue<PendingRequest> _underWay = [];

    /// <summary>When the peer last received something.</summary>
    private long _movedAt = long.MinValue;

    /// <summary>When a part of a slow answer last arrived. All other answers wait behind it.</summary>
    private long _answerMovedAt = long.MinValue;

    public void OnConnected() => _movedAt = time.GetTimestamp();

    public void OnWritten(PendingRequest pending) => _underWay.Enqueue(pending);

    /// <summary>Called when the peer reports that it has received another part of a message.</summary>
    public void OnNotice() => _movedAt = time.GetTimestamp();

    public void OnPartOfAnswer() => _answerMovedAt = time.GetTimestamp();

    /// <param name="id">The id of the answer.</param>
    /// <param name="answered">Its request; null if the caller has stopped waiting.</param>
    /// <param name="now">The time of the answer.</param>
    public void OnAnswer(ulong id, PendingRequest? answered, long now)
    {
        if ((answered ?? FindUnderWay(id)) is not { IsSent: true, HasArrived: false } last)
            return;
        while (!last.HasArrived)
        {
            // A small request has arrived right after the message before it. A large one may have needed all the time until now.
            var first = _underWay.Dequeue();
            if (first.IsLarge)
                _movedAt = now;
            (first.HasArrived, first.ProgressedAt) = (true, Math.Max(first.ProgressedAt, _movedAt));
        }

        _movedAt = now;
    }

    /// <summary>Returns how much longer a request may be without progress. Zero or less if it has reached its limit.</summary>
    public TimeSpan TimeLeft(PendingRequest pending, TimeSpan limit)
    {
        var progressedAt = Math.Max(pending.ProgressedAt, _answerMovedAt);
        return limit - Since(pending.HasArrived ? progressedAt : Math.Max(progressedAt, _movedAt));
    }

    private PendingRequest? FindUnderWay(ulong id) => _underWay.FirstOrDefault(pending => pending.Request.Id == id);

    private TimeSpan Since(long timestamp) => time.GetElapsedTime(timestamp);
}
