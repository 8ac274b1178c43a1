using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Publishing;

/// <summary>Stores the limits of a starting silo in the logs of a provider. Each event has them too, but a full disk refuses events.</summary>
internal sealed class QueueLimits(string provider, IServiceProvider services) : ILifecycleParticipant<ISiloLifecycle>
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromSeconds(2);

    public void Participate(ISiloLifecycle lifecycle) => services.GetService<LifecycleLoops>()
        ?.Subscribe(lifecycle, $"limits of stream provider '{provider}'", ServiceLifecycleStage.Active, RunAsync);

    private async Task RunAsync(CancellationToken cancellationToken)
    {
        var logs = services.GetRequiredKeyedService<EventLogs>(provider);
        var count = 0;
        await RetryAsync(async () => count = await logs.CountAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(false))
            .ConfigureAwait(false);

        // A shard that is down must not delay the others.
        await Task.WhenAll(Enumerable.Range(0, count)
            .Select(number => RetryAsync(() => logs.Open(number).SetRulesAsync(logs.Rules, cancellationToken).AsTask()))).ConfigureAwait(false);

        async Task RetryAsync(Func<Task> step)
        {
            while (true)
            {
                try
                {
                    await step().ConfigureAwait(false);
                    return;
                }
                catch (ReplicationException)
                {
                    // The agents and the publishers report a log that is unavailable.
                    await Task.Delay(RetryDelay, logs.Time, cancellationToken).ConfigureAwait(false);
                }
            }
        }
    }
}
