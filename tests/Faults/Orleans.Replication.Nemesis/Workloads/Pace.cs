namespace Orleans.Replication.Nemesis.Workloads;

/// <summary>Limits the calls of one client, so that several drills can share two cores.</summary>
/// <param name="interval">The time from one call to the next, or zero for no limit. Null is 100 ms, and zero in a long run.</param>
internal sealed class Pace(TimeSpan? interval = null)
{
    private const int MaxRestMs = 500;

    private readonly long _intervalMs = (long?)interval?.TotalMilliseconds ?? (NemesisSettings.IsLong ? 0 : 100);
    private long _began = Environment.TickCount64;

    /// <summary>Waits for the turn of the next call.</summary>
    public async Task WaitAsync(CancellationToken stop)
    {
        if (_intervalMs == 0)
            return;

        // Slow calls are a sign of a busy machine. Then the client rests longer, and leaves time for silos that are starting.
        var now = Environment.TickCount64;
        var rested = now + Math.Min(3 * (now - _began), MaxRestMs);

        // All clients call at multiples of the interval, so their calls overlap.
        var next = ((rested / _intervalMs) + 1) * _intervalMs;
        await Task.Delay(TimeSpan.FromMilliseconds(next - now), stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _began = Environment.TickCount64;
    }
}
