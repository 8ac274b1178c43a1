using Orleans.Serialization.Invocation;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// Runs the calls with which a stopping agent leaves its streams. Each is a write, and Orleans makes all at once, which overloads
/// the group. They only tidy up: a killed silo makes none. Used only by the agent, one turn at a time.
/// </summary>
internal sealed class Departures(TimeProvider time)
{
    private const int MaxAtOnce = 32;

    /// <summary>Calls that have waited for this time are left out.</summary>
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(3);

    private readonly Queue<Task> _last = [];

    public Task RunAsync(IOutgoingGrainCallContext call)
    {
        var running = RunAfterAsync(_last.Count < MaxAtOnce ? Task.CompletedTask : _last.Dequeue(), call);
        _last.Enqueue(running);
        return running;
    }

    private async Task RunAfterAsync(Task before, IOutgoingGrainCallContext call)
    {
        var began = time.GetTimestamp();
        await before.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        if (time.GetElapsedTime(began) < MaxWait)
            await call.Invoke().ConfigureAwait(true);
        else
            call.Response = Response.Completed;
    }
}
