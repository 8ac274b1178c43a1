using System.Diagnostics.CodeAnalysis;

namespace Orleans.Replication.Lifecycle;

/// <summary>
/// Limits how many cores a kind of background work takes. The work runs code of the application, such as a selector, which may hang.
/// So each piece of work has its slot for <see cref="MaxHold"/> at most, and then goes on without one. Thread-safe.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "Work that has hung may return its slot after the silo has stopped.")]
internal sealed class WorkSlots(int count, TimeProvider time)
{
    public static readonly TimeSpan MaxHold = TimeSpan.FromSeconds(1);

    private readonly SemaphoreSlim _free = new(count);

    /// <summary>Waits for a slot. Dispose the result when the work has ended.</summary>
    public async Task<IDisposable> TakeAsync(CancellationToken cancellationToken)
    {
        await _free.WaitAsync(cancellationToken).ConfigureAwait(false);
        return new Slot(_free, time);
    }

    private sealed class Slot : IDisposable
    {
        private readonly ITimer _limit;
        private SemaphoreSlim? _free;

        public Slot(SemaphoreSlim free, TimeProvider time)
        {
            _free = free;
            _limit = time.CreateTimer(_ => Return(), state: null, MaxHold, Timeout.InfiniteTimeSpan);
        }

        public void Dispose()
        {
            _limit.Dispose();
            Return();
        }

        private void Return() => Interlocked.Exchange(ref _free, null)?.Release();
    }
}
