using Microsoft.Extensions.Logging;
using Orleans.Providers.Streams.Common;
using Orleans.Runtime;
using Orleans.Streams;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>Records what the agents of one provider on this silo could not deliver. Thread-safe.</summary>
internal sealed partial class DeliveryStatus(string provider, TimeProvider time, ILogger logger)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<GrainType, (int Handles, long Since)> _awaited = [];
    private long _skipped;
    private long _skippedAt;

    public string Provider => provider;

    public FailingDeliveries Failing { get; } = new(time);

    /// <summary>Logs why a delivery is repeated.</summary>
    public void Repeats(FailingDelivery delivery, Exception reason) =>
        LogRepeated(reason, delivery.Subscriber, delivery.Stream, provider, delivery.Position);

    /// <summary>Logs that the events of a subscription are left in the log until it is resumed.</summary>
    public void Pauses(GrainId subscriber, StreamId stream) => LogPaused(subscriber, stream, provider);

    /// <summary>Logs and counts a published batch that a subscriber will not get.</summary>
    /// <param name="stream">Default if it is unknown.</param>
    /// <param name="subscriber">Default if it is unknown, or for all subscribers.</param>
    /// <param name="count">The number of batches, from that of the token on.</param>
    public void Skipped(StreamId stream, StreamSequenceToken token, GrainId subscriber, Exception reason, long count = 1)
    {
        lock (_lock)
            (_skipped, _skippedAt) = (_skipped + count, time.GetTimestamp());
        var name = stream.FullKey.IsEmpty ? "(unknown)" : stream.ToString();
        var before = new EventSequenceTokenV2(token.SequenceNumber, EventBatch.NoEvent);
        LogSkipped(reason, provider, name, token, subscriber.IsDefault ? "its subscribers" : subscriber.ToString(), before);
    }

    /// <summary>Notes that events wait for a grain class that no silo has, until the result is disposed.</summary>
    public IDisposable Await(GrainType absentClass)
    {
        Count(absentClass, 1);
        return new Handle(this, absentClass);
    }

    /// <summary>Returns the number of skipped batches, and the time since the last one.</summary>
    public (long Count, TimeSpan? Ago) ReadSkipped()
    {
        lock (_lock)
            return (_skipped, _skipped == 0 ? null : time.GetElapsedTime(_skippedAt));
    }

    /// <summary>Returns the absent classes, and how long events have waited for each.</summary>
    public Dictionary<GrainType, TimeSpan> ReadAwaited()
    {
        lock (_lock)
            return _awaited.ToDictionary(found => found.Key, found => time.GetElapsedTime(found.Value.Since));
    }

    private void Count(GrainType type, int change)
    {
        lock (_lock)
        {
            var (handles, since) = _awaited.GetValueOrDefault(type, (0, time.GetTimestamp()));
            if (handles + change == 0)
                _awaited.Remove(type);
            else
                _awaited[type] = (handles + change, since);
        }
    }

    [LoggerMessage(Level = LogLevel.Error,
        Message = "Stream provider '{Provider}' has skipped events of stream {Stream} at token {Token} for {Subscriber}. "
            + "To get them again, rewind to the token {RewindToken}.")]
    private partial void LogSkipped(
        Exception reason, string provider, string stream, StreamSequenceToken token, string subscriber,
            StreamSequenceToken rewindToken);

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "Subscriber {Subscriber} of stream {Stream} of provider '{Provider}' has failed at sequence number {Position}. "
            + "The delivery is repeated, and its later events wait.")]
    private partial void LogRepeated(Exception reason, GrainId subscriber, StreamId stream, string provider, long position);

    [LoggerMessage(Level = LogLevel.Warning,
        Message = "Subscriber {Subscriber} has not resumed its subscription of stream {Stream} of provider '{Provider}'. "
            + "It gets the events when it resumes, if they are still kept. Resume in OnActivateAsync, or unsubscribe.")]
    private partial void LogPaused(GrainId subscriber, StreamId stream, string provider);

    private sealed class Handle(DeliveryStatus status, GrainType type) : IDisposable
    {
        private DeliveryStatus? _status = status;

        public void Dispose() => Interlocked.Exchange(ref _status, null)?.Count(type, -1);
    }
}
