namespace Orleans.Replication.Raft.Tests.Cluster;

/// <summary>Waits for a condition. After a time limit, fails with a description of the condition.</summary>
internal static class Eventually
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan TaskLimit = TimeSpan.FromMinutes(2);

    /// <summary>Waits for a task that has no time limit of its own, such as the stop of a member.</summary>
    public static async Task EndsAsync(string what, Task task)
    {
        await task.WaitAsync(TaskLimit).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        if (!task.IsCompleted)
            throw new TimeoutException($"Waited {TaskLimit} for {what}.");
        await task;
    }

    public static Task TrueAsync(string what, Func<bool> condition) => GetAsync(what, () => condition() ? new object() : null);

    public static async Task<T> GetAsync<T>(string what, Func<T?> get) where T : class
    {
        var deadline = DateTime.UtcNow + Limit;
        while (DateTime.UtcNow < deadline)
        {
            if (get() is { } value)
                return value;
            await Task.Delay(10);
        }

        throw new TimeoutException($"Waited {Limit} for {what}.");
    }
}
