using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Internals;
using Orleans.Replication.Model;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Raft.Time;
using Orleans.Runtime;
using Orleans.Serialization;

namespace Orleans.Replication.Providers.Streams.Publishing;

/// <summary>
/// Publishes an empty batch for a new subscription. Orleans tells an agent only about the subscribers of streams that it has
/// seen lately. Without the batch, a subscriber that rewinds would wait for the next event. Thread-safe.
/// </summary>
internal sealed partial class SubscriptionStarter(StreamInternals internals, IServiceProvider services, ILoggerFactory loggers)
{
    /// <summary>The pauses double, so these attempts take about two minutes.</summary>
    private const int MaxAttempts = 10;

    private static readonly Backoff Pauses = new(TimeSpan.FromMilliseconds(250), TimeSpan.FromSeconds(64));

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.RaftStreamAdapter).WithPrintableText();

    /// <summary>The streams that wait for their next attempt. That attempt also serves later subscriptions.</summary>
    private readonly ConcurrentDictionary<QualifiedStreamId, bool> _pausing = [];

    /// <summary>Returns at once. Does nothing for other providers, and for the changes of states.</summary>
    public void Start(QualifiedStreamId stream)
    {
        if (LogsOf(stream) is { } logs && !_pausing.ContainsKey(stream))
        {
            // Logs its own failure, and ends with the host.
            _ = PublishAsync(logs, stream, services.GetService<IHostApplicationLifetime>()?.ApplicationStopped ?? default);
        }
    }

    /// <summary>
    /// Runs the call with which a grain subscribes. If it rewinds, its start is stored first: Orleans has it only in
    /// memory.
    /// </summary>
    public async Task SubscribeAsync(IOutgoingGrainCallContext call, GuidId subscription, QualifiedStreamId stream)
    {
        if (LogsOf(stream) is not { } logs || FindStart(call, subscription) is not { } start)
        {
            await call.Invoke().ConfigureAwait(true);
            return;
        }

        var (batch, began) = (EventBatch.EncodeRewind(stream.StreamId, subscription.Guid, start), logs.Time.GetTimestamp());
        var isStored = await TryStoreAsync(logs, stream.StreamId, batch).ConfigureAwait(true);
        await call.Invoke().ConfigureAwait(true);

        // The agent may have looked for the subscription too early, and forgotten its start.
        if (isStored && logs.Time.GetElapsedTime(began) > EventBatch.RewindLifetime / 2)
            await TryStoreAsync(logs, stream.StreamId, batch).ConfigureAwait(true);
    }

    /// <returns>False if the provider has no events yet, so that there is nothing to rewind.</returns>
    private async Task<bool> TryStoreAsync(EventLogs logs, StreamId stream, byte[] start)
    {
        if (await logs.CountAsync(ReadConsistency.Linearizable, CancellationToken.None).ConfigureAwait(
            true) is not (> 0 and var count))
            return false;
        try
        {
            await PublisherOf(logs).PublishAsync(stream, start).ConfigureAwait(true);
        }
        catch (CollectionFullException)
        {
            // The queue may be waiting for this grain. The next event sets the limit again.
            await logs.Open(EventLogs.NumberOf(stream, count))
                .AppendAsync([EventPack.Encode([start])], logs.Rules with { MaxBytes = 0 }, CancellationToken.None)
                .ConfigureAwait(true);
        }

        return true;
    }

    private long? FindStart(IOutgoingGrainCallContext call, GuidId subscription) =>
        (call.SourceContext is { GrainInstance: IGrain } grain ? internals.FindStart(grain, subscription) : default) switch
        {
            (_, IsEarliest: true) => 0,
            ({ } token, _) when !EventBatch.HasForeignType(token) => Math.Max(0, token.SequenceNumber),
            _ => null,
        };

    private EventPublisher PublisherOf(EventLogs logs) => services.GetRequiredKeyedService<EventPublisher>(logs.Provider);

    private EventLogs? LogsOf(QualifiedStreamId stream) => services.GetKeyedService<EventLogs>(stream.ProviderName) is { } logs
        && !(logs.HasStates && StateStreams.TryGetState(stream.StreamId, out _, out _)) ? logs : null;

    [SuppressMessage("Design", "CA1031", Justification = "The subscription is valid without the batch, and misses no event.")]
    private async Task PublishAsync(EventLogs logs, QualifiedStreamId stream, CancellationToken stopped)
    {
        for (var attempt = 1; !stopped.IsCancellationRequested; attempt++)
        {
            try
            {
                // Without logs there is nothing to rewind, and only a real event may fix their number.
                if (await logs.CountAsync(ReadConsistency.Linearizable, stopped).ConfigureAwait(false) == 0)
                    return;
                var batch = EventBatch.Encode<object>(stream.StreamId, [], null, services.GetRequiredService<Serializer>());
                await PublisherOf(logs).PublishAsync(stream.StreamId, batch).ConfigureAwait(false);
                return;
            }
            catch (ReplicationException) when (attempt < MaxAttempts)
            {
                if (!_pausing.TryAdd(stream, true))
                    return;
                await Task.Delay(Pauses.At(attempt), logs.Time, stopped).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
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
