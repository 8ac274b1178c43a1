using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Model;
using Orleans.Runtime;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// Publishes an empty batch for a new subscription. Orleans tells an agent only about the subscribers of streams that it has
/// seen lately. Without the batch, a subscriber that rewinds would wait for the next event. Thread-safe.
/// </summary>
internal sealed partial class SubscriptionStarter(IServiceProvider services, ILoggerFactory loggers)
{
    /// <summary>The pauses double, so these attempts take about two minutes.</summary>
    private const int MaxAttempts = 10;

    private static readonly TimeSpan FirstPause = TimeSpan.FromMilliseconds(250);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.RaftStreamAdapter);

    /// <summary>The streams that wait for their next attempt. That attempt also serves later subscriptions.</summary>
    private readonly ConcurrentDictionary<QualifiedStreamId, bool> _pausing = [];

    /// <summary>Returns at once. Does nothing for other providers, and for the changes of states.</summary>
    public void Start(QualifiedStreamId stream)
    {
        if (services.GetKeyedService<EventLogs>(stream.ProviderName) is { } logs
            && !(logs.HasStates && StateStreams.TryGetState(stream.StreamId, out _, out _))
            && !_pausing.ContainsKey(stream))
        {
            // Logs its own failure, and ends with the host.
            _ = PublishAsync(logs, stream, services.GetService<IHostApplicationLifetime>()?.ApplicationStopped ?? default);
        }
    }

    [SuppressMessage("Design", "CA1031", Justification = "The subscription is valid without the batch, and misses no event.")]
    private async Task PublishAsync(EventLogs logs, QualifiedStreamId stream, CancellationToken stopped)
    {
        for (var (attempt, pause) = (1, FirstPause); !stopped.IsCancellationRequested; attempt++, pause *= 2)
        {
            try
            {
                // Without logs there is nothing to rewind, and only a real event may fix their number.
                if (await logs.CountAsync(ReadConsistency.Linearizable, stopped).ConfigureAwait(false) == 0)
                    return;
                var batch = EventBatch.Encode<object>(stream.StreamId, [], null, services.GetRequiredService<Serializer>());
                await logs.PublishAsync(stream.StreamId, batch).ConfigureAwait(false);
                return;
            }
            catch (ReplicationException) when (attempt < MaxAttempts)
            {
                if (!_pausing.TryAdd(stream, true))
                    return;
                await Task.Delay(pause, logs.Time, stopped).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                _pausing.TryRemove(stream, out _);
            }
            catch (Exception error)
            {
                if (!stopped.IsCancellationRequested)
                    LogNotStarted(error, stream);
                return;
            }
        }
    }

    [LoggerMessage(Level = LogLevel.Warning, Message = "A new subscription of stream {Stream} may start only with the next event.")]
    private partial void LogNotStarted(Exception error, QualifiedStreamId stream);
}
