using System.Diagnostics.CodeAnalysis;
using Microsoft.Extensions.Logging;
using Orleans.Providers.Streams.Common;
using Orleans.Replication.Groups.Collections;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams;

/// <summary>
/// One queue, as its pulling agent sees it: its share of the logs of events, and of the state changes. It reports only which streams
/// have news. The cursors have the events. Used only by the agent, one turn at a time.
/// </summary>
/// <param name="states">Null if the provider has no streams of state changes.</param>
internal sealed partial class StreamQueue(
    QueueId queue, EventLogs logs, Func<OffsetLog, EventReader> createReader, (HistoryCache Cache, HistoryReceiver Receiver)? states, ILogger logger)
    : IQueueCache, IQueueAdapterReceiver
{
    private readonly Dictionary<int, EventReader> _readers = [];

    /// <summary>Streams that look like those of states, and have events from a time when the provider had no state changes.</summary>
    private readonly HashSet<StreamId> _published = [];
    private int _logs;
    private Type? _lastError;

    /// <inheritdoc/>
    /// <remarks>Does nothing. Orleans calls this method only once, so the reads open the queue.</remarks>
    public Task Initialize(TimeSpan timeout) => Task.CompletedTask;

    /// <inheritdoc/>
    public Task<IList<IBatchContainer>> GetQueueMessagesAsync(int maxCount) => GetQueueMessagesAsync(maxCount, CancellationToken.None);

    /// <inheritdoc/>
    public async Task<IList<IBatchContainer>> GetQueueMessagesAsync(int maxCount, CancellationToken cancellationToken)
    {
        var changes = states is var (_, receiver) ? await receiver.GetQueueMessagesAsync(maxCount, cancellationToken).ConfigureAwait(true) : [];
        var news = new List<IBatchContainer>();
        if (_logs == 0)
            await TryAsync(OpenAsync(cancellationToken)).ConfigureAwait(true);
        foreach (var reader in _readers.Values)
            await TryAsync(reader.ReadAsync(news, cancellationToken)).ConfigureAwait(true);
        _published.UnionWith(news.Select(item => item.StreamId).Where(IsOfState));
        news.AddRange(changes);
        return news;
    }

    /// <inheritdoc/>
    public Task MessagesDeliveredAsync(IList<IBatchContainer> messages) => Task.CompletedTask;

    /// <inheritdoc/>
    /// <remarks>Saves nothing: the agent may have dropped news. Subscribers that stay active tell the next agent where they are.</remarks>
    public Task Shutdown(TimeSpan timeout) => Task.CompletedTask;

    /// <inheritdoc/>
    public IQueueCacheCursor GetCacheCursor(StreamId streamId, StreamSequenceToken? token) => IsOfState(streamId)
        ? states!.Value.Cache.GetCacheCursor(streamId, token)
        : _readers[EventLogs.NumberOf(streamId, _logs)].Open(streamId, token);

    /// <inheritdoc/>
    public QueueCacheCursorResult<IQueueCacheCursor> TryGetCacheCursorAtPosition(StreamId streamId, StreamSubscriptionStartPosition startPosition) =>
        IsOfState(streamId)
            ? states!.Value.Cache.TryGetCacheCursorAtPosition(streamId, startPosition)
            : QueueCacheCursorResult<IQueueCacheCursor>.FromCursor(GetCacheCursor(
                streamId, startPosition == StreamSubscriptionStartPosition.EarliestAvailable ? new EventSequenceTokenV2(0) : null));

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

    private bool IsOfState(StreamId stream) =>
        states is not null && StateStreams.TryGetState(stream, out _, out _) && !_published.Contains(stream);

    private async Task OpenAsync(CancellationToken cancellationToken)
    {
        var count = await logs.CountAsync(ReadConsistency.Stale, cancellationToken).ConfigureAwait(true);
        for (var number = (int)queue.GetNumericId(); number < count; number += logs.Options.Queues)
            _readers[number] = createReader(logs.Open(number));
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

    [LoggerMessage(Message = "Could not read the events of queue {Queue} of stream provider '{Provider}'. Retrying.")]
    private partial void LogUnreadable(LogLevel level, Exception error, QueueId queue, string provider);
}
