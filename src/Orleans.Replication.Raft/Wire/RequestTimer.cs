namespace Orleans.Replication.Raft.Wire;

/// <summary>
/// One timer for all requests of a connection. It is only ever set to an earlier time, so a request that is answered
/// in time costs no timer. The lock of the <see cref="SharedConnection"/> guards this object.
/// </summary>
internal sealed class RequestTimer(TimeProvider time, Action elapsed) : IDisposable
{
    private readonly ITimer _timer =
        time.CreateTimer(_ => elapsed(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);

    private long _dueAt = long.MaxValue;

    /// <summary>Orders the next check of a request.</summary>
    public void Schedule(PendingRequest pending, long now, TimeSpan wait)
    {
        pending.CheckAt = now + (long)(wait.TotalSeconds * time.TimestampFrequency);
        FireBy(pending.CheckAt, now);
    }

    /// <summary>Returns the requests to check now. Each is checked again only after <see cref="Schedule"/>.</summary>
    public List<PendingRequest> TakeDue(IEnumerable<PendingRequest> waiting, long now)
    {
        var (due, next) = (new List<PendingRequest>(), long.MaxValue);
        foreach (var pending in waiting)
        {
            if (pending.CheckAt <= now)
            {
                pending.CheckAt = long.MaxValue;
                due.Add(pending);
            }

            next = Math.Min(next, pending.CheckAt);
        }

        _dueAt = long.MaxValue;
        FireBy(next, now);
        return due;
    }

    public void Dispose() => _timer.Dispose();

    private void FireBy(long dueAt, long now)
    {
        if (dueAt >= _dueAt)
            return;
        _dueAt = dueAt;

        // Timers count whole milliseconds.
        var milliseconds = Math.Clamp(Math.Ceiling(time.GetElapsedTime(now, dueAt).TotalMilliseconds), 1, int.MaxValue);
        _timer.Change(TimeSpan.FromMilliseconds(milliseconds), Timeout.InfiniteTimeSpan);
    }
}
