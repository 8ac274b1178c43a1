using System.Diagnostics;

namespace Orleans.Replication.Testing.Silos;

/// <summary>Waits for a condition with a time limit. Uses real time, because a test may give its silos a fake clock.</summary>
internal static class Waiting
{
    /// <summary>Far above the normal time of every wait, also on a busy machine.</summary>
    private static readonly TimeSpan Limit = TimeSpan.FromMinutes(3);
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(10);

    /// <param name="what">Completes the sentence "Waited until", for the error.</param>
    /// <exception cref="TimeoutException">The condition stayed false.</exception>
    public static async Task UntilAsync(Func<string> what, Func<Task<bool>> condition, CancellationToken cancellationToken)
    {
        for (var start = Stopwatch.GetTimestamp(); !await condition().ConfigureAwait(false);)
        {
            if (Stopwatch.GetElapsedTime(start) > Limit && !Debugger.IsAttached)
                throw new TimeoutException($"Waited {Limit.TotalMinutes} minutes until {what()}");
            await Task.Delay(Interval, cancellationToken).ConfigureAwait(false);
        }
    }

    /// <inheritdoc cref="UntilAsync(Func{string}, Func{Task{bool}}, CancellationToken)"/>
    public static Task UntilAsync(Func<string> what, Func<bool> condition, CancellationToken cancellationToken) =>
        UntilAsync(what, () => Task.FromResult(condition()), cancellationToken);
}
