using System.Threading.Tasks.Sources;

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

    private static readonly TimeSpan MaxDelay = TimeSpan.FromSeconds(2);

    private readonly Lock _gate = new();

    /// <summary>The number of refusals above the rate, at the time <see cref="_last"/>.</summary>
    private double _excess;
    private long _last;

    /// <summary>Returns a task that fails with the exception, without throwing it: a throw is most of a refusal's cost.</summary>
    /// <param name="refusal">Creates the exception. It is called after the delay, so that a waiting caller needs little memory.</param>
    /// <param name="bytes">The size of the refused command.</param>
    public ValueTask<T> RefuseAsync<T>(Func<Exception> refusal, int bytes)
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
            return ValueTask.FromException<T>(refusal());
        var refused = new LateRefusal<T>(refusal);
        if (excess <= Burst || bytes > MaxDelayedBytes)
            ThreadPool.UnsafeQueueUserWorkItem(refused, preferLocal: false);
        else
            refused.EndAfter(TimeSpan.FromSeconds((excess - Burst) / refusalsPerSecond), time);
        return new(refused, token: 0);
    }

    /// <summary>
    /// A task that creates its exception only when the caller takes the result. A task that has waited is in an old generation of
    /// the heap. If it stored the exception, the garbage collector would copy thousands of them for nothing.
    /// </summary>
    private sealed class LateRefusal<T>(Func<Exception> refusal) : IValueTaskSource<T>, IThreadPoolWorkItem
    {
        private ManualResetValueTaskSourceCore<bool> _waiting;
        private ITimer? _timer;

        public void EndAfter(TimeSpan delay, TimeProvider time) =>
            _timer = time.CreateTimer(static late => ((LateRefusal<T>)late!).Execute(), this, delay, Timeout.InfiniteTimeSpan);

        public void Execute()
        {
            _timer?.Dispose();
            _waiting.SetResult(true);
        }

        public ValueTaskSourceStatus GetStatus(short token) =>
            _waiting.GetStatus(token) == ValueTaskSourceStatus.Pending ? ValueTaskSourceStatus.Pending : ValueTaskSourceStatus.Faulted;

        public void OnCompleted(Action<object?> continuation, object? state, short token, ValueTaskSourceOnCompletedFlags flags) =>
            _waiting.OnCompleted(continuation, state, token, flags);

        public T GetResult(short token) => throw refusal();
    }
}
