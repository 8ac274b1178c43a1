namespace Orleans.Replication.Raft.Time;

/// <summary>
/// Limits the processor time that a node spends on refusing writes. A refusal costs a good part of what a write costs. So
/// callers that retry without a growing pause would take the processor from the accepted writes, and from the heartbeats.
/// </summary>
/// <remarks>A single burst is refused at once. Only a lasting flood is delayed, by <see cref="MaxDelay"/> at most.</remarks>
internal sealed class RefusalPace(TimeProvider time, int refusalsPerSecond)
{
    /// <summary>The number of refusals above the rate that complete synchronously. Later ones let other work run first.</summary>
    public const int Synchronous = 1 << 10;

    /// <summary>The number of refusals above the rate that are not delayed.</summary>
    public const int Burst = 1 << 15;

    /// <summary>A larger command is never delayed, because it would keep its memory.</summary>
    private const int MaxDelayedBytes = 16 << 10;

    private static readonly TimeSpan MaxDelay = TimeSpan.FromSeconds(1);

    private readonly Lock _gate = new();

    /// <summary>The number of refusals above the rate, at the time <see cref="_last"/>.</summary>
    private double _excess;
    private long _last;

    /// <summary>Returns a task that fails with the exception, without throwing it: a throw is most of a refusal's cost.</summary>
    /// <param name="refusal">The exception.</param>
    /// <param name="bytes">The size of the refused command.</param>
    public ValueTask<T> RefuseAsync<T>(Exception refusal, int bytes)
    {
        double excess;
        lock (_gate)
        {
            var now = time.GetTimestamp();
            var left = Math.Max(_excess - (time.GetElapsedTime(_last, now).TotalSeconds * refusalsPerSecond), 0);
            (_excess, _last) = (Math.Min(left + 1, Burst + (MaxDelay.TotalSeconds * refusalsPerSecond)), now);
            excess = _excess;
        }

        if (excess <= Synchronous)
            return ValueTask.FromException<T>(refusal);
        var refused = new TaskCompletionSource<T>();
        var wait = excess <= Burst || bytes > MaxDelayedBytes
            ? Task.CompletedTask
            : Task.Delay(TimeSpan.FromSeconds((excess - Burst) / refusalsPerSecond), time);
        _ = wait.ContinueWith(
            _ => refused.SetException(refusal), CancellationToken.None, TaskContinuationOptions.PreferFairness, TaskScheduler.Default);
        return new(refused.Task);
    }
}
