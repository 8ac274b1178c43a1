namespace Orleans.Replication.Nemesis.Workloads;

/// <summary>Limits the load of a short run, so that several drills can share two cores.</summary>
internal static class Pace
{
    /// <summary>The time from one call of a client to its next. Zero in a long run.</summary>
    public static TimeSpan Default { get; } = TimeSpan.FromMilliseconds(NemesisSettings.IsLong ? 0 : 100);

    /// <summary>Waits for the next multiple of the period. So all clients call at the same moment, and their calls overlap.</summary>
    public static async Task WaitAsync(TimeSpan period, CancellationToken stop)
    {
        var milliseconds = (long)period.TotalMilliseconds;
        if (milliseconds == 0)
            return;
        var rest = TimeSpan.FromMilliseconds(milliseconds - (Environment.TickCount64 % milliseconds));
        await Task.Delay(rest, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }
}
