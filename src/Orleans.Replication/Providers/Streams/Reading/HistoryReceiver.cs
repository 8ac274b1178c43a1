using Microsoft.Extensions.Logging;
using Orleans.Configuration;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Replication.Raft;
using Orleans.Replication.Serialization.States;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Reading;

/// <summary>
/// Notifies a pulling agent which streams of its queue have new events, and saves the position of the subscribers in the group. The cursors of the cache read the events themselves.
/// </summary>
internal sealed partial class HistoryReceiver(
    string provider,
    QueueId queue,
    IStreamQueueMapper mapper,
    RaftGroup group,
    HistoryCache cache,
    Progress progress,
    RaftStreamOptions options,
    ILogger logger) : IQueueAdapterReceiver
{
    private readonly StreamPositions _positions = new(provider, options.Queues, group);
    private readonly StateHistory _history = group.Tables.OfType<IStatesTable>().Single().History;
    private GroupFeed? _feed;

    public Progress Progress => progress;

    /// <summary>True if this queue is open, and has the stream.</summary>
    public bool Serves(StreamId stream) => _feed is not null && mapper.GetQueueForStream(stream).Equals(queue);

    /// <inheritdoc/>
    /// <remarks>Does nothing. Orleans calls this method only once, but opening the queue may need retries, so the first read opens it.</remarks>
    public Task Initialize(TimeSpan timeout) => Task.CompletedTask;

    /// <inheritdoc/>
    public Task<IList<IBatchContainer>> GetQueueMessagesAsync(int maxCount) => GetQueueMessagesAsync(maxCount, CancellationToken.None);

    /// <inheritdoc/>
    public async Task<IList<IBatchContainer>> GetQueueMessagesAsync(int maxCount, CancellationToken cancellationToken)
    {
        try
        {
            var feed = _feed ??= await OpenAsync(cancellationToken).ConfigureAwait(true);
            if (cache.EndInterruption())
                feed = _feed = new GroupFeed(group, _history, cache.DeliveredUpTo(feed.SafeStart));

            // Must be set before the next messages are read, because subscribers can be added until the agent has received these messages.
            cache.Given = feed.SafeStart;
            if (progress.IsDue)
                progress.Save(cache.Given + 1,
                    cache.FindPending(cache.Given).Select(cursor => (cursor.Done + 1, cursor.Recipient.Awaited)));
            return Read(feed);
        }
        catch (RaftException error)
        {
            cache.Interrupt();
            LogUnavailable(error, provider, queue, group.Name);
            return [];
        }
    }

    /// <inheritdoc/>
    /// <remarks>Never called, because the cache is never purged.</remarks>
    public Task MessagesDeliveredAsync(IList<IBatchContainer> messages) => Task.CompletedTask;

    /// <inheritdoc/>
    /// <remarks>Saves nothing: the agent has already disposed its cursors, so the positions of the subscribers are unknown.</remarks>
    public Task Shutdown(TimeSpan timeout) => Task.CompletedTask;

    private async Task<GroupFeed> OpenAsync(CancellationToken cancellationToken)
    {
        await group.ReadBarrierAsync(cancellationToken).ConfigureAwait(true);
        await _positions.BeginAsync([queue], cancellationToken).ConfigureAwait(true);

        // The table has the last version that was delivered. The progress counts the first that is needed.
        var saved = _positions.Find(queue) ?? 0;
        await progress.LoadAsync(
            saved + 1, _history.Published + 1, first => _positions.SaveAsync(queue, first - 1, CancellationToken.None).AsTask(),
            cancellationToken).ConfigureAwait(true);
        LogOpened(provider, queue, group.Name, saved);
        return new GroupFeed(group, _history, saved);
    }

    /// <summary>Returns the streams of this queue that have new events.</summary>
    private List<IBatchContainer> Read(GroupFeed feed)
    {
        var streams = new HashSet<StreamId>();
        long position;
        do
        {
            position = feed.Position;
            foreach (var change in feed.Next())
            {
                var (grain, stateName) = ChangeReader.ReadKey(change);
                if (!grain.Key.AsSpan().IsEmpty && StateStreams.IdOf(grain, stateName) is var stream && mapper.GetQueueForStream(stream).Equals(queue))
                    streams.Add(stream);
            }
        }
        while (streams.Count == 0 && feed.Position > position);
        return [.. streams.Select(stream => new StreamNews(stream, cache.Given))];
    }

    [LoggerMessage(Level = LogLevel.Debug, Message = "Queue {Queue} of stream provider '{Provider}' starts after version {Version} of group '{Group}'.")]
    private partial void LogOpened(string provider, QueueId queue, string group, long version);

    [LoggerMessage(Level = LogLevel.Debug, Message = "Could not read queue {Queue} of stream provider '{Provider}' from group '{Group}'. Retrying.")]
    private partial void LogUnavailable(Exception error, string provider, QueueId queue, string group);
}
