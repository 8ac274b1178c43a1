using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Providers.Streams.Logs;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.Streams.Publishing;

/// <summary>Appends the events of this silo to one log. Events that arrive during a command share the next item. Thread-safe.</summary>
/// <remarks>
/// On a long link, several commands are under way. A retry can change their order, so only one has events of a stream.
/// </remarks>
internal sealed class EventWriter(OffsetLog log, LogRules rules)
{
    private const int CommandBytes = 256 << 10;
    private const int MaxWaitingBytes = 32 << 20;

    /// <summary>What a waiting batch costs in memory, besides its bytes.</summary>
    private const int OverheadBytes = 128;

    /// <summary>A small part of the time of a command, and too short for a timer.</summary>
    private static readonly TimeSpan MaxGatherTime = TimeSpan.FromMicroseconds(300);

    private readonly Lock _lock = new();
    private readonly Queue<Waiting> _waiting = [];
    private readonly HashSet<StreamId> _underWay = [];
    private long _waitingBytes;
    private int _expected;
    private int _loops;
    private volatile int _depth = 1;

    /// <summary>True if at least half of the room for waiting events is used.</summary>
    public bool IsBusy => Volatile.Read(ref _waitingBytes) >= MaxWaitingBytes / 2;

    /// <summary>Waits until a majority has an encoded <see cref="EventBatch"/>.</summary>
    /// <exception cref="ReplicationBusyException">Too many events wait. Nothing was written.</exception>
    public Task AppendAsync(StreamId stream, byte[] item)
    {
        var waiting = new Waiting(stream, item);
        lock (_lock)
        {
            if (_waitingBytes >= MaxWaitingBytes)
            {
                return Task.FromException(new ReplicationBusyException(
                    $"{_waiting.Count} events wait for their queue on this silo. Nothing was published. Retry after a pause."));
            }

            _waiting.Enqueue(waiting);
            _waitingBytes += waiting.Bytes;
            if (_loops >= _depth || _underWay.Contains(_waiting.Peek().Stream))
                return waiting.Task;
            _loops++;
        }

        // The producers own this loop: each failure goes to them, and it ends with the last one.
        _ = WriteAllAsync();
        return waiting.Task;
    }

    private async Task WriteAllAsync()
    {
        while (Take() is { Count: > 0 } batch)
        {
            await WriteAsync(batch).ConfigureAwait(false);
            lock (_lock)
                batch.ForEach(waiting => _underWay.Remove(waiting.Stream));

            // Lets the producers of this batch add their next events first. Otherwise each would wait for two commands.
            var began = Stopwatch.GetTimestamp();
            while (IsWorthWaiting() && Stopwatch.GetElapsedTime(began) < MaxGatherTime)
                await Task.Yield();
        }
    }

    /// <summary>Notes how many events will wait if the producers of a batch publish again at once.</summary>
    private void Expect(List<Waiting> batch)
    {
        lock (_lock)
            _expected = Math.Min(_waiting.Count + batch.Count, EventPack.MaxBatches);
    }

    private bool IsWorthWaiting()
    {
        lock (_lock)
            return _depth == 1 && _expected > 1 && _waiting.Count < _expected && _waitingBytes < CommandBytes;
    }

    private List<Waiting> Take()
    {
        var batch = new List<Waiting>();
        lock (_lock)
        {
            for (var bytes = 0L; _waiting.TryPeek(out var next) && (bytes == 0 || bytes + next.Bytes <= CommandBytes); bytes += next.Bytes)
            {
                if (batch.Count == EventPack.MaxBatches || _loops > _depth || _underWay.Contains(next.Stream))
                    break;
                batch.Add(_waiting.Dequeue());
                _waitingBytes -= next.Bytes;
            }

            batch.ForEach(waiting => _underWay.Add(waiting.Stream));
            (_loops, _expected) = (batch.Count > 0 ? _loops : _loops - 1, 0);
        }

        return batch;
    }

    [SuppressMessage("Design", "CA1031", Justification = "The producers receive the exception.")]
    private async Task WriteAsync(List<Waiting> batch)
    {
        try
        {
            _depth = log.Depth;
            var item = EventPack.Encode(batch.ConvertAll(waiting => waiting.Item));
            await log.AppendAsync([item], rules, CancellationToken.None).ConfigureAwait(false);
            Expect(batch);
            batch.ForEach(waiting => waiting.SetResult());
        }
        catch (Exception error) when (batch.Count > 1 && error is ArgumentException or OperationRejectedException)
        {
            // Nothing was written. The events may be too large only together.
            await WriteAsync(batch[..(batch.Count / 2)]).ConfigureAwait(false);
            await WriteAsync(batch[(batch.Count / 2)..]).ConfigureAwait(false);
        }
        catch (Exception error)
        {
            var reported = error is CollectionFullException ? Full() : error;
            batch.ForEach(waiting => waiting.SetException(reported));
        }
    }

    private CollectionFullException Full() => new(
        $"The queue of this stream is full: its undelivered events leave no room within MaxQueueBytes ({rules.MaxBytes}). Nothing was "
        + "published. Retry after a pause. Look for a slow or failing subscriber, or raise RaftStreamOptions.MaxQueueBytes.");

    private sealed class Waiting(StreamId stream, byte[] item)
        : TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public StreamId Stream => stream;

        public byte[] Item => item;

        public long Bytes => item.Length + OverheadBytes;
    }
}
