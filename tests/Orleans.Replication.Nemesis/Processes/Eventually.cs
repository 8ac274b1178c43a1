using System.Diagnostics;

namespace Orleans.Replication.Nemesis.Processes;

/// <summary>Waits for conditions, never for time: a deadline that passes is an error that says what was waited for.</summary>
internal static class Eventually
{
    /// <summary>The limit for a wait that includes the start of a process. A busy machine slows that down more than anything else.</summary>
    public static readonly TimeSpan StartLimit = TimeSpan.FromMinutes(3);

    private static readonly TimeSpan Period = TimeSpan.FromMilliseconds(5);
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    /// <summary>Waits until a condition holds.</summary>
    /// <exception cref="TimeoutException">It did not hold within the limit, a minute by default.</exception>
    public static async Task HoldsAsync(Func<CancellationToken, Task<bool>> condition, string what, CancellationToken cancellationToken, TimeSpan? limit = null)
    {
        var deadline = limit ?? Deadline;
        var waited = Stopwatch.StartNew();
        using var timer = new PeriodicTimer(Period);
        while (!await condition(cancellationToken))
        {
            if (waited.Elapsed > deadline)
                throw new TimeoutException($"Waited {deadline.TotalSeconds} s for {what}.");
            await timer.WaitForNextTickAsync(cancellationToken);
        }
    }

    /// <summary>Waits until a condition holds, and checks it only ten times a second. For conditions that cost a request.</summary>
    /// <exception cref="TimeoutException">It did not hold within the limit, a minute by default.</exception>
    public static Task PollAsync(
        Func<CancellationToken, Task<bool>> condition, string what, CancellationToken cancellationToken, TimeSpan? limit = null) =>
        HoldsAsync(
            async token =>
            {
                if (await condition(token))
                    return true;
                await Task.Delay(100, token);
                return false;
            },
            what,
            cancellationToken,
            limit);

    /// <summary>Waits until a condition holds.</summary>
    /// <exception cref="TimeoutException">It did not hold within the limit, a minute by default.</exception>
    public static Task HoldsAsync(Func<bool> condition, string what, CancellationToken cancellationToken, TimeSpan? limit = null) =>
        HoldsAsync(_ => Task.FromResult(condition()), what, cancellationToken, limit);

    /// <summary>Waits until a count has reached a goal. A busy machine may be slow, so only a standstill has a limit.</summary>
    /// <exception cref="TimeoutException">The count did not grow for a minute.</exception>
    public static async Task ReachesAsync(Func<int> count, int goal, string what, CancellationToken cancellationToken)
    {
        while (count() is var reached && reached < goal)
            await HoldsAsync(() => count() > reached, $"more {what}: there are {reached} of {goal}", cancellationToken);
    }
}
