using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Orleans.Replication.Internals;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>A new subscription to the changes of a state that starts in the past.</summary>
/// <param name="Start">The subscriber's answer to a handshake.</param>
internal sealed record StateRewind(QualifiedStreamId Stream, GuidId Subscription, object Start);

/// <summary>
/// Wakes the agent for a <see cref="StateRewind"/>. Orleans tells an agent only about the subscribers of streams that it
/// has seen lately, and the stream of a state has no log for an empty batch. So the rewind is offered on all silos,
/// until the queue of its stream takes it. Thread-safe.
/// </summary>
internal sealed partial class StateRewinds(
    StreamInternals internals, StreamSilos silos, IGrainFactory grains, [SiloClock] TimeProvider time, ILoggerFactory loggers,
    IHostApplicationLifetime? lifetime = null)
{
    private const int MaxAttempts = 12;

    private static readonly TimeSpan OfferTime = TimeSpan.FromSeconds(10);

    private readonly ILogger _logger = loggers.CreateLogger(LogCategories.RaftStreamAdapter).WithPrintableText();
    private readonly ConcurrentDictionary<TaskCompletionSource, StateRewind> _offers = [];

    private CancellationToken Stopped => lifetime?.ApplicationStopped ?? default;

    /// <summary>Asks a new subscriber for its start, and offers that. Never fails, and ends with the host.</summary>
    [SuppressMessage("Design", "CA1031", Justification = "The subscription is valid without this, and misses no change.")]
    public async Task StartAsync(QualifiedStreamId stream, GuidId subscription, GrainId subscriber)
    {
        // The context is that of the subscriber's call.
        RequestContext.Clear();
        Exception? failure = null;
        for (var attempt = 0; attempt < MaxAttempts && !Stopped.IsCancellationRequested; attempt++)
        {
            try
            {
                var start = await internals.AskStartAsync(grains.GetGrain(subscriber), subscription).ConfigureAwait(false);
                if (start is null || await OfferEverywhereAsync(new(stream, subscription, start)).ConfigureAwait(false))
                    return;
            }
            catch (Exception error) when (error is ClientNotAvailableException or GrainExtensionNotInstalledException)
            {
                // Nobody observes the subscription, so it has no start.
                return;
            }
            catch (Exception error)
            {
                failure = error;
                await Task.Delay(OfferTime, time, Stopped).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }

        if (!Stopped.IsCancellationRequested)
            LogNotStarted(failure, stream);
    }

    /// <summary>Returns true as soon as a queue of this silo has taken the rewind, and false after some seconds.</summary>
    public async Task<bool> OfferAsync(StateRewind rewind)
    {
        var taken = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _offers[taken] = rewind;
        await taken.Task.WaitAsync(OfferTime, time, Stopped).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return !_offers.TryRemove(taken, out _);
    }

    /// <summary>Removes and returns the offers for the streams of one queue.</summary>
    public List<StateRewind> Take(string provider, Func<StreamId, bool> isOwn)
    {
        List<StateRewind> own = [];
        foreach (var (taken, rewind) in _offers)
        {
            if (rewind.Stream.ProviderName == provider && isOwn(rewind.Stream.StreamId) && _offers.TryRemove(taken, out _))
            {
                own.Add(rewind);
                taken.SetResult();
            }
        }

        return own;
    }

    private async Task<bool> OfferEverywhereAsync(StateRewind rewind)
    {
        var here = OfferAsync(rewind);
        var others = await silos.AskOthersAsync(
            silo => silo.OfferRewind(rewind.Stream, rewind.Subscription, rewind.Start), 2 * OfferTime).ConfigureAwait(false);
        return await here.ConfigureAwait(false) || others.Any(other => other.Answer);
    }

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "A new subscription of stream {Stream} may start only with the next change.")]
    private partial void LogNotStarted(Exception? error, QualifiedStreamId stream);
}
