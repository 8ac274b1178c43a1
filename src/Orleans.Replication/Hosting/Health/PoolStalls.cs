using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Finds a starved thread pool. Heartbeats run on the pool, so threads that the application blocks cause elections. A check is
/// late if its timer fired late, or if a work item waited long in the queue. The checks need the pool too, so a full
/// stop shows only afterwards, as one long delay. A pause of the process looks the same.
/// </summary>
/// <param name="limit">The delay from which a check is late.</param>
/// <param name="queue">Queues a work item behind all others.</param>
/// <param name="time">The clock.</param>
/// <param name="logger">The log.</param>
internal sealed partial class PoolStalls(TimeSpan limit, Action<Action> queue, TimeProvider time, ILogger logger)
{
    /// <summary>The number of checks that are judged together.</summary>
    public const int Window = 30;

    /// <summary>The delays of the late checks must add up to this many limits.</summary>
    private const int MinLimits = 3;

    private readonly Queue<TimeSpan> _delays = new();
    private long _checkedAt = time.GetTimestamp();
    private long _queuedAt;
    private Task<TimeSpan> _waited = Task.FromResult(TimeSpan.Zero);
    private volatile string? _problem;

    /// <summary>Describes the starvation; null without one.</summary>
    public string? Problem => _problem;

    /// <summary>Called by a timer, every <see cref="StallWatch.Interval"/>.</summary>
    public void Check()
    {
        _delays.Enqueue(MeasureDelay());
        if (_delays.Count > Window)
            _delays.Dequeue();
        var late = _delays.Where(delay => delay >= limit).Sum(delay => delay.Ticks);
        if (_problem is null && late >= MinLimits * limit.Ticks)
        {
            LogStarved(_problem =
                $"The thread pool is starved, or the process was paused: work has waited for {_delays.Max().TotalMilliseconds:F0} ms, with "
                + $"{ThreadPool.ThreadCount} threads on {Environment.ProcessorCount} cores. Late heartbeats cause elections. Remove "
                + "blocking calls, raise ThreadPoolMinThreads, or give the process more processor time.");
        }
        else if (_problem is not null && late == 0)
        {
            _problem = null;
            LogRecovered();
        }
    }

    /// <remarks>A timer may overtake other work, so it alone does not show a long queue.</remarks>
    private TimeSpan MeasureDelay()
    {
        var (now, hasRun) = (time.GetTimestamp(), _waited.IsCompleted);
        var ofTimer = time.GetElapsedTime(_checkedAt, now) - StallWatch.Interval;
        var inQueue = hasRun ? _waited.Result : time.GetElapsedTime(_queuedAt, now);
        _checkedAt = now;
        if (hasRun)
        {
            var probe = new TaskCompletionSource<TimeSpan>();
            (_queuedAt, _waited) = (now, probe.Task);
            queue(() => probe.SetResult(time.GetElapsedTime(now)));
        }

        return ofTimer > inQueue ? ofTimer : inQueue;
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Problem}")]
    private partial void LogStarved(string problem);

    [LoggerMessage(Level = LogLevel.Information, Message = "The thread pool runs work in time again.")]
    private partial void LogRecovered();
}
