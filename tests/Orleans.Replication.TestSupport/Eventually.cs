using System.Diagnostics;

namespace Orleans.Replication.TestSupport;

/// <summary>Waits for conditions, never for time: a deadline that passes is an error that says what was waited for.</summary>
internal static class Eventually
{
    /// <summary>The limit for a wait that includes the start of a process. A busy machine slows that down more than anything else.</summary>
    public static readonly TimeSpan StartLimit = TimeSpan.FromMinutes(3);

    /// <summary>The default limit.</summary>
    public static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    /// <summary>The limit for a change in a Raft group of this process, such as an election.</summary>
    private static readonly TimeSpan GroupLimit = TimeSpan.FromSeconds(30);

    private static readonly TimeSpan TaskLimit = TimeSpan.FromMinutes(2);
    private static readonly TimeSpan Period = TimeSpan.FromMilliseconds(5);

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
                throw new TimeoutException($"Waited {deadline.TotalSeconds} s in vain: {what}.");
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

    /// <inheritdoc cref="HoldsAsync(Func{bool}, string, CancellationToken, TimeSpan?)"/>
    public static Task HoldsAsync(Func<bool> condition, string what) => HoldsAsync(condition, what, CancellationToken.None);

    /// <summary>Waits a minute for the cancellation of a token.</summary>
    public static Task CancelledAsync(string what, CancellationToken token) =>
        HoldsAsync(() => token.IsCancellationRequested, what, CancellationToken.None);

    /// <summary>Waits until a count has reached a goal. A busy machine may be slow, so only a standstill has a limit.</summary>
    /// <exception cref="TimeoutException">The count did not grow for a minute.</exception>
    public static async Task ReachesAsync(Func<int> count, int goal, string what, CancellationToken cancellationToken)
    {
        while (count() is var reached && reached < goal)
            await HoldsAsync(() => count() > reached, $"more {what}: there are {reached} of {goal}", cancellationToken);
    }

    /// <summary>Waits until a condition of a Raft group holds.</summary>
    /// <exception cref="TimeoutException">It did not hold within 30 s.</exception>
    public static Task TrueAsync(string what, Func<bool> condition) => GetAsync(what, () => condition() ? new object() : null);

    /// <summary>Waits until a Raft group has a value, such as its leader.</summary>
    /// <exception cref="TimeoutException">The value was null for 30 s.</exception>
    public static async Task<T> GetAsync<T>(string what, Func<T?> get)
        where T : class
    {
        var waited = Stopwatch.StartNew();
        while (waited.Elapsed < GroupLimit)
        {
            if (get() is { } value)
                return value;
            await Task.Delay(10);
        }

        throw new TimeoutException($"Waited {GroupLimit} for {what}.");
    }

    /// <summary>Repeats a call to a Raft group while it fails with a transient error. After 30 s, throws that error.</summary>
    public static async Task SucceedsAsync(Func<Task> call, Func<Exception, bool> isTransient)
    {
        var waited = Stopwatch.StartNew();
        while (true)
        {
            try
            {
                await call();
                return;
            }
            catch (Exception error) when (isTransient(error) && waited.Elapsed < GroupLimit)
            {
                await Task.Delay(50);
            }
        }
    }

    /// <summary>Waits for a task that has no time limit of its own, such as the stop of a member.</summary>
    /// <exception cref="TimeoutException">It did not end within two minutes.</exception>
    public static async Task EndsAsync(string what, Task task)
    {
        await task.WaitAsync(TaskLimit)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        if (!task.IsCompleted)
            throw new TimeoutException($"Waited {TaskLimit} for {what}.");
        await task;
    }

    /// <summary>
    /// Waits a minute for a task. Then it fails as an assertion, so a test that expects the task's own
    /// <see cref="TimeoutException"/> cannot pass by a hang.
    /// </summary>
    public static async Task InTimeAsync(this Task task, string what)
    {
        Assert.True(await Task.WhenAny(task, Task.Delay(Deadline)) == task, $"Waited {Deadline} in vain until {what}.");
        await task;
    }

    /// <inheritdoc cref="InTimeAsync(Task, string)"/>
    public static async Task<T> InTimeAsync<T>(this Task<T> task, string what)
    {
        await ((Task)task).InTimeAsync(what);
        return await task;
    }

    /// <inheritdoc cref="InTimeAsync(Task, string)"/>
    public static Task InTimeAsync(this ValueTask task, string what) => task.AsTask().InTimeAsync(what);

    /// <inheritdoc cref="InTimeAsync(Task, string)"/>
    public static Task<T> InTimeAsync<T>(this ValueTask<T> task, string what) => task.AsTask().InTimeAsync(what);
}
