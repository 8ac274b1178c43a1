using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Internals;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Providers.Streams.Reading;
using Orleans.Runtime;
using Orleans.Runtime.Providers;
using Orleans.Serialization;
using Orleans.Streams;
using Orleans.Streams.Core;

namespace Orleans.Replication.Providers.Streams.Delivering;

/// <summary>
/// One queue, as its pulling agent sees it: its share of the logs of events, and of the state changes. It reports only which streams
/// have news. The cursors have the events. Used only by the agent, one turn at a time.
/// </summary>
/// <param name="states">Null if the provider has no streams of state changes.</param>
internal sealed partial class StreamQueue(
    QueueId queue, EventLogs logs, (HistoryCache Cache, HistoryReceiver Receiver)? states, IServiceProvider services, ILogger logger)
    : IQueueCache, IQueueAdapterReceiver, ISubscriptions
{
    private readonly SubscriberClasses _classes = services.GetRequiredKeyedService<SubscriberClasses>(logs.Provider);
    private readonly DeliveryStatus _status = services.GetRequiredKeyedService<DeliveryStatus>(logs.Provider);
    private readonly StreamInternals _internals = services.GetRequiredService<StreamInternals>();
    private readonly StateRewinds _stateRewinds = services.GetRequiredService<StateRewinds>();
    private readonly StreamPullingAgentOptions _agent =
        services.GetRequiredService<IOptionsMonitor<StreamPullingAgentOptions>>().Get(logs.Provider);
    private readonly Dictionary<int, EventReader> _readers = [];

    /// <summary>Streams that look like those of states, and have events from a time when the provider had no state changes.</summary>
    private readonly HashSet<StreamId> _published = [];
    private int _logs;
    private bool _knowsClasses;
    private Task _restart = Task.CompletedTask;
    private Type? _lastError;
    private long _remindedAt = logs.Time.GetTimestamp();

    public Handshakes Handshakes => field ??= new(_internals, logs.Options.CheckpointInterval, logs.Time);

    public Departures Departures { get; } = new(logs.Time);

    public Deliveries Deliveries => field ??=
        new(_internals, _classes, Missed, _status, services.GetRequiredService<Outages>(),
            _agent.MaxEventDeliveryTime > TimeSpan.Zero ? _agent.MaxEventDeliveryTime : TimeSpan.MaxValue, logs.Time)
        {
            OwnPauses = services.GetKeyedService<IMessageDeliveryBackoffProvider>(logs.Provider),
            FindEnd = batch => batch is EventBatch ? ReaderOf(batch.StreamId).End : states!.Value.Cache.Given + 1,
            Subscriptions = this,
            StartsAtToken = logs.Options.ImplicitSubscribersStartAtToken,
        };

    public MissedSubscriptions MissedSubscriptions => field ??= new(_internals, Handshakes);

    private MissedClasses Missed => field ??= new(_classes);

    /// <summary>Returns the queue of a pulling agent; null for any other caller.</summary>
    public static StreamQueue? Of(IGrainContext? source) => source is SystemTarget ? source.GetComponent<StreamQueue>() : null;

    public Task DeliverAsync(IOutgoingGrainCallContext call, StreamCall request)
    {
        var batch = request.Batch is IBatchContainerBatch several ? several.BatchContainers[0] : request.Batch;
        var reader = batch is EventBatch ? ReaderOf(batch.StreamId) : null;
        var progress = reader?.Progress ?? states!.Value.Receiver.Progress;
        return Deliveries.RunAsync(call, request, progress, reader, Handshakes.TakeDoubt(request.Subscription));
    }

    bool ISubscriptions.KnowsStart(Guid subscription) => Handshakes.KnowsStart(subscription);

    async Task<IEnumerable<Guid>> ISubscriptions.ListAsync(StreamId stream)
    {
        var all = await services.GetRequiredService<IStreamSubscriptionManagerAdmin>()
            .GetStreamSubscriptionManager(StreamSubscriptionManagerType.ExplicitSubscribeOnly)
            .GetSubscriptions(logs.Provider, stream).ConfigureAwait(true);
        return all.Select(one => one.SubscriptionId);
    }

    Task<bool> ISubscriptions.ExistsAsync(Subscription subscription) => subscription.IsImplicit
        ? Task.FromResult(true)
        : services.GetRequiredService<OutdatedSubscribers>().ExistsAsync(new(logs.Provider, subscription.Stream), subscription.Id);

    async Task<HashSet<Guid>> ISubscriptions.FindObservedAsync((GrainId Grain, Guid Subscription)[] asked)
    {
        var patience = logs.Options.CheckpointInterval;
        var others = await services.GetRequiredService<StreamSilos>().AskOthersAsync(silo => silo.FindObserved(asked), patience)
            .ConfigureAwait(true);
        var here = services.GetRequiredService<MissingObservers>().FindObservedAsync(asked);
        await ((Task)here).WaitAsync(patience, logs.Time).ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        return [.. others.SelectMany(other => other.Answer ?? []), .. here.IsCompletedSuccessfully ? await here.ConfigureAwait(true) : []];
    }

    /// <inheritdoc/>
    /// <remarks>Does nothing. Orleans calls this method only once, so the reads open the queue.</remarks>
    public Task Initialize(TimeSpan timeout) => Task.CompletedTask;

    /// <inheritdoc/>
    public Task<IList<IBatchContainer>> GetQueueMessagesAsync(int maxCount) => GetQueueMessagesAsync(maxCount, CancellationToken.None);

    /// <inheritdoc/>
    public async Task<IList<IBatchContainer>> GetQueueMessagesAsync(int maxCount, CancellationToken cancellationToken)
    {
        // The token is that of the agent's timer.
        (Deliveries.Stopping, Handshakes.News, Handshakes.Rewinds) = (cancellationToken, null, []);
        MissedSubscriptions.AddWaiting();
        if (_logs == 0)
            await TryAsync(OpenAsync(cancellationToken)).ConfigureAwait(true);
        var missed = Missed.Find();
        if (!_knowsClasses || Restarts(missed, cancellationToken))
            return [];
        var news = new List<IBatchContainer>();
        foreach (var reader in _readers.Values)
        {
            reader.Progress.Hold(missed, Handshakes.IsOverdue);
            await TryAsync(reader.ReadAsync(reader.Progress.News, cancellationToken)).ConfigureAwait(true);
            news.AddRange(reader.Progress.News);
        }

        _published.UnionWith(news.Select(item => item.StreamId).Where(IsOfState));
        if (states is var (_, receiver))
            await TryAsync(ReadStatesAsync(receiver)).ConfigureAwait(true);
        news.RemoveAll(Skips);
        if (news.Count > 0)
            (Missed.HasBegun, Handshakes.News) = (true, news);
        return news;

        async Task ReadStatesAsync(HistoryReceiver history)
        {
            history.Progress.Hold(missed, Handshakes.IsOverdue);
            var changes = await history.GetQueueMessagesAsync(maxCount, cancellationToken).ConfigureAwait(true);
            history.Progress.News.AddRange(changes.Cast<StreamNews>());
            news.AddRange(changes);
            Handshakes.Rewinds = _stateRewinds.Take(logs.Provider, history.Serves);
            news.AddRange(Handshakes.Rewinds.Select(rewind => rewind.Stream.StreamId).Where(IsOfState).Concat(FindFailing(history))
                .Select(stream => new StreamNews(stream, states!.Value.Cache.Given)));
        }
    }

    /// <inheritdoc/>
    public Task MessagesDeliveredAsync(IList<IBatchContainer> messages) => Task.CompletedTask;

    /// <inheritdoc/>
    /// <remarks>Saves nothing: the agent may have dropped news. Subscribers that stay active tell the next agent where they are.</remarks>
    public Task Shutdown(TimeSpan timeout)
    {
        foreach (var progress in _readers.Values.Select(reader => reader.Progress).Append(states?.Receiver.Progress))
            progress?.Hold([], isOverdue: false);
        foreach (var reader in _readers.Values)
            reader.Memory.End();
        return Task.CompletedTask;
    }

    /// <inheritdoc/>
    public IQueueCacheCursor GetCacheCursor(StreamId streamId, StreamSequenceToken? token) => IsOfState(streamId)
        ? states!.Value.Cache.GetCacheCursor(streamId, token)
        : ReaderOf(streamId).Open(streamId, token);

    /// <inheritdoc/>
    public QueueCacheCursorResult<IQueueCacheCursor> TryGetCacheCursorAtPosition(StreamId streamId, StreamSubscriptionStartPosition startPosition) =>
        IsOfState(streamId)
            ? states!.Value.Cache.TryGetCacheCursorAtPosition(streamId, startPosition)
            : QueueCacheCursorResult<IQueueCacheCursor>.FromCursor(GetCacheCursor(
                streamId, startPosition == StreamSubscriptionStartPosition.EarliestAvailable ? StreamNews.TokenAt(0) : null));

    /// <inheritdoc/>
    /// <remarks>The readers limit their pages themselves.</remarks>
    public int GetMaxAddCount() => int.MaxValue;

    /// <inheritdoc/>
    public void AddToCache(IList<IBatchContainer> messages)
    {
    }

    /// <inheritdoc/>
    public bool TryPurgeFromCache(out IList<IBatchContainer> purgedItems)
    {
        purgedItems = [];
        return false;
    }

    /// <inheritdoc/>
    public bool IsUnderPressure() => false;

    /// <summary>Orleans drops the subscribers of a stream without news. So states with failing ones get news regularly.</summary>
    private IEnumerable<StreamId> FindFailing(HistoryReceiver history)
    {
        if (logs.Time.GetElapsedTime(_remindedAt) < logs.Options.CheckpointInterval)
            return [];
        _remindedAt = logs.Time.GetTimestamp();
        return _status.Failing.List().Where(one => !one.IsPublished).Select(one => one.Stream).Where(history.Serves);
    }

    private EventReader ReaderOf(StreamId stream) => _readers[EventLogs.NumberOf(stream, _logs)];

    private bool IsOfState(StreamId stream) =>
        states is not null && StateStreams.TryGetState(stream, out _, out _) && !_published.Contains(stream);

    /// <summary>Has the agent started again if a class that it has missed is there now.</summary>
    private bool Restarts(SubscriberClass[] missed, CancellationToken stopping)
    {
        if (Array.Find(missed, one => one.IsBound) is not { } returned)
            return false;
        if (_restart.IsCompleted)
        {
            LogRestarting(queue, logs.Provider, returned.Type);
            _restart = TryAsync(AgentRestart.OnThisSiloAsync(logs.Provider, services, stopping));
        }

        return true;
    }

    /// <summary>Reports the events of a stream whose key does not fit a subscriber that was unknown when they were stored.</summary>
    private bool Skips(IBatchContainer news)
    {
        if (_classes.Current.FindMisfit(news.StreamId) is not { } misfit)
            return false;
        foreach (var batch in (((StreamNews)news).Batches?.Cast<IBatchContainer>() ?? [news])
            .Where(batch => batch is not EventBatch { IsEmpty: true }))
            _status.Skipped(news.StreamId, batch.SequenceToken, default, misfit);
        return true;
    }

    private async Task OpenAsync(CancellationToken cancellationToken)
    {
        if (!_knowsClasses)
            await _classes.LoadAsync(ReadConsistency.Linearizable, cancellationToken).ConfigureAwait(true);
        _knowsClasses = true;
        var count = await logs.CountAsync(ReadConsistency.Stale, cancellationToken).ConfigureAwait(true);
        for (var number = (int)queue.GetNumericId(); number < count; number += logs.Options.Queues)
        {
            var pages = new EventPages(logs.Open(number), services.GetRequiredService<Serializer>(), _status);
            var rewinds = new Rewinds(new(logs.Open($"rewinds-{EventLogs.NameOf(number)}")), this, logs.Time);
            var progress = new Progress(
                new(logs.Open($"lead-{EventLogs.NameOf(number)}")), rewinds, _status,
                    logs.Options.CheckpointInterval, logs.Time, logger)
            {
                Idle = new(new(logs.Open($"idle-{EventLogs.NameOf(number)}")), this, _status),
            };
            var memory = new CursorMemory(logs.Options.Buffers.Join());
            _readers[number] = new(
                logs.Provider, pages, progress, memory, logs.Options.CheckpointInterval, logs.Time, logger)
            {
                TakesSeveral = _agent.BatchContainerBatchSize > 1,
            };
        }

        _logs = count;
    }

    [SuppressMessage("Design", "CA1031", Justification = "The news that were read must reach the agent. The next round retries.")]
    private async Task TryAsync(Task reading)
    {
        try
        {
            await reading.ConfigureAwait(true);
        }
        catch (Exception error)
        {
            var isExpected = error is ReplicationUnavailableException or OperationCanceledException;
            LogUnreadable(isExpected || error.GetType() == _lastError ? LogLevel.Debug : LogLevel.Warning, error, queue, logs.Provider);
            _lastError = isExpected ? _lastError : error.GetType();
        }
    }

    [LoggerMessage(Level = LogLevel.Information,
        Message = "Queue {Queue} of stream provider '{Provider}' starts again at its checkpoint, for the grain class '{Type}'.")]
    private partial void LogRestarting(QueueId queue, string provider, GrainType type);

    [LoggerMessage(Message = "Could not read the events of queue {Queue} of stream provider '{Provider}'. Retrying.")]
    private partial void LogUnreadable(LogLevel level, Exception error, QueueId queue, string provider);
}
