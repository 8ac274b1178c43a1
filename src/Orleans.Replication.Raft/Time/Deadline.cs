using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;

namespace Orleans.Replication.Raft.Time;

/// <summary>Cancels one call: after a time limit, or when one of two tokens is cancelled. Reuses the cancellation source for later calls, to avoid an allocation for each call.</summary>
[SuppressMessage("Design", "CA1001", Justification = "Dispose keeps the source for another call, or disposes it.")]
internal readonly struct Deadline : IDisposable
{
    /// <summary>A timer that is later than this shows that the process was paused.</summary>
    public static readonly TimeSpan MaxTimerDelay = TimeSpan.FromMilliseconds(300);

    private static readonly ConcurrentBag<CancellationTokenSource> Unused = [];

    private readonly CancellationTokenSource _source;
    private readonly bool _isReusable;
    private readonly CancellationTokenRegistration _first;
    private readonly CancellationTokenRegistration _second;

    /// <param name="timeout">The time limit; can be infinite.</param>
    /// <param name="time">The clock.</param>
    /// <param name="first">The first token that cancels the call.</param>
    /// <param name="second">The second token that cancels the call.</param>
    public Deadline(TimeSpan timeout, TimeProvider time, CancellationToken first, CancellationToken second)
    {
        // A source always uses the clock that it was created with, so only sources with the system clock are reused.
        _isReusable = time == TimeProvider.System;
        if (_isReusable && Unused.TryTake(out var unused))
            (_source = unused).CancelAfter(timeout);
        else
            _source = new CancellationTokenSource(timeout, time);
        _first = first.UnsafeRegister(static source => ((CancellationTokenSource)source!).Cancel(), _source);
        _second = second.UnsafeRegister(static source => ((CancellationTokenSource)source!).Cancel(), _source);
    }

    public CancellationToken Token => _source.Token;

    /// <summary>Ends the use of the token. Another call may reuse it after this.</summary>
    public void Dispose()
    {
        _first.Dispose();
        _second.Dispose();
        if (_isReusable && _source.TryReset())
            Unused.Add(_source);
        else
            _source.Dispose();
    }
}
