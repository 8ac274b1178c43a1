using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Runtime;

namespace Orleans.Replication.Lifecycle;

/// <summary>The background loops of a silo or a client. A failed loop is logged, and fails the health check <c>tasks</c>.</summary>
internal sealed class LifecycleLoops(ILoggerFactory loggers, [SiloClock] TimeProvider time)
{
    private readonly Loops _loops = new("this silo", loggers.CreateLogger(LogCategories.LifecycleLoops), time);
    private readonly ConcurrentQueue<Func<Task>> _stops = [];

    /// <inheritdoc cref="Loops.Problem"/>
    public string? Problem => _loops.Problem;

    /// <inheritdoc cref="Loops.Run"/>
    public Task Run(string name, Func<CancellationToken, Task> loop, CancellationToken stopping) => _loops.Run(name, loop, stopping);

    /// <summary>Runs a loop from a stage of the silo's start to the same stage of its stop. The stop cancels the loop and waits until it has ended.</summary>
    /// <param name="lifecycle">The silo's lifecycle.</param>
    /// <param name="name">The name of the loop, for Orleans' log.</param>
    /// <param name="stage">The stage of <see cref="ServiceLifecycleStage"/>.</param>
    /// <param name="loop">Runs until the token is cancelled. After an exception, it is started again.</param>
    public void Subscribe(ISiloLifecycle lifecycle, string name, int stage, Func<CancellationToken, Task> loop)
    {
        var stopping = new CancellationTokenSource();
        var running = Task.CompletedTask;
        _stops.Enqueue(StopAsync);
        lifecycle.Subscribe(name, stage, _ => StartAsync(), _ => StopAsync());

        Task StartAsync()
        {
            running = Task.Run(() => _loops.Run(name, loop, stopping.Token), CancellationToken.None);
            return Task.CompletedTask;
        }

        async Task StopAsync()
        {
            await stopping.CancelAsync().ConfigureAwait(false);
            await running.ConfigureAwait(false);
        }
    }

    /// <summary>Stops the subscribed loops that the silo's stop has not reached, and waits until they have ended.</summary>
    public Task StopRemainingAsync() => Task.WhenAll(_stops.Select(stop => stop()));
}
