namespace Orleans.Replication.Raft.Time;

/// <summary>
/// The system's time, but with timers that fire together, one after the other on one thread, and up to a tenth of a second late. Groups use it for their regular checks. So a node with many idle groups
/// wakes only a few times per second, instead of once for every check of every group. Callbacks must be short.
/// </summary>
internal sealed class CoalescedTime : TimeProvider
{
    /// <summary>The time between two moments at which timers fire, in milliseconds.</summary>
    private const long Step = 100;

    private static readonly CoalescedTime Instance = new();

    private readonly Lock _gate = new();

    /// <summary>The waiting timers by the moment at which they fire.</summary>
    private readonly Dictionary<long, Batch> _batches = [];

    private CoalescedTime()
    {
    }

    /// <summary>Returns this provider for the system's time. Any other time, for example a simulated one, stays as it is.</summary>
    public static TimeProvider Of(TimeProvider time) => ReferenceEquals(time, System) ? Instance : time;

    /// <summary>Returns the time until the next multiple of an interval. Timers that must not be late use it: all timers with the same interval then fire together.</summary>
    public static TimeSpan UntilNextTick(TimeSpan interval)
    {
        var milliseconds = Math.Max((long)interval.TotalMilliseconds, 1);
        return TimeSpan.FromMilliseconds(milliseconds - (Environment.TickCount64 % milliseconds));
    }

    /// <inheritdoc/>
    /// <remarks>Only timers that fire once are combined, because <see cref="Task.Delay(TimeSpan, TimeProvider, CancellationToken)"/> needs no others.</remarks>
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        if (dueTime <= TimeSpan.Zero || period != Timeout.InfiniteTimeSpan)
            return System.CreateTimer(callback, state, dueTime, period);
        var now = Environment.TickCount64;
        var moment = (now + (long)dueTime.TotalMilliseconds + Step) / Step;
        var timer = new CoalescedTimer(callback, state);
        lock (_gate)
        {
            if (!_batches.TryGetValue(moment, out var batch))
                _batches[moment] = batch = new Batch(this, moment, TimeSpan.FromMilliseconds((moment * Step) - now));
            batch.Timers.Add(timer);
        }

        return timer;
    }

    /// <summary>The timers that fire at the same moment.</summary>
    private sealed class Batch
    {
        private readonly CoalescedTime _owner;
        private readonly long _moment;
        private readonly ITimer _timer;

        public Batch(CoalescedTime owner, long moment, TimeSpan dueTime)
        {
            (_owner, _moment) = (owner, moment);
            _timer = System.CreateTimer(static batch => ((Batch)batch!).Fire(), this, dueTime, Timeout.InfiniteTimeSpan);
        }

        public List<CoalescedTimer> Timers { get; } = [];

        private void Fire()
        {
            lock (_owner._gate)
                _owner._batches.Remove(_moment);
            _timer.Dispose();
            foreach (var timer in Timers)
                timer.Fire();
        }
    }

    private sealed class CoalescedTimer(TimerCallback callback, object? state) : ITimer
    {
        private volatile bool _isDisposed;

        public void Fire()
        {
            if (!_isDisposed)
                callback(state);
        }

        /// <summary>Not supported, because nothing needs it.</summary>
        public bool Change(TimeSpan dueTime, TimeSpan period) => throw new NotSupportedException("This timer fires once, at the time it was created with.");

        public void Dispose() => _isDisposed = true;

        public ValueTask DisposeAsync()
        {
            Dispose();
            return default;
        }
    }
}
