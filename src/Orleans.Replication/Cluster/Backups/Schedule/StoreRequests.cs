using System.Net;
using System.Net.Sockets;
using Orleans.Replication.Raft.Time;

namespace Orleans.Replication.Cluster.Backups.Schedule;

/// <summary>
/// Sends the requests of a backup store with a time limit, and repeats them through an outage of about two minutes. The
/// retries of the SDKs end within seconds, or do not cover the transfer of an answer.
/// </summary>
internal abstract class StoreRequests(TimeSpan timeout, TimeProvider time)
{
    public const int MaxAttempts = 8;

    /// <summary>Timers round to this.</summary>
    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(1);

    /// <summary>The pause after the first attempt. It doubles.</summary>
    public TimeSpan FirstPause { get; init; } = TimeSpan.FromSeconds(1);

    /// <param name="send">Creates and sends the request. An attempt uses up the stream of its request.</param>
    public Task<T> SendAsync<T>(Func<CancellationToken, Task<T>> send, CancellationToken cancellationToken) =>
        TransferAsync((_, token) => send(token), weight: 1, cancellationToken);

    /// <summary>
    /// Sends a request whose content goes through a <see cref="Traffic"/>. If no byte moves for a quarter of the time limit,
    /// another attempt begins. The silent one goes on beside it, because its bytes may only be waiting in the buffers of a slow link.
    /// </summary>
    /// <param name="weight">The number of time limits that the request gets.</param>
    public async Task<T> TransferAsync<T>(
        Func<Traffic, CancellationToken, Task<T>> send, int weight, CancellationToken cancellationToken)
    {
        var (limit, began) = (TimeSpan.FromDays(Math.Min(weight * timeout.TotalDays, 7)), time.GetTimestamp());
        using var deadline = new CancellationTokenSource(limit, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        var traffic = new Traffic(time);
        List<Task<T>> running = [];
        try
        {
            while (true)
            {
                var patience = (limit / 4) - traffic.Silence;
                if (running.Count == 0 || (patience <= TimeSpan.Zero && !either.IsCancellationRequested))
                {
                    traffic.Note();
                    running.Add(RepeatAsync());
                    continue;
                }

                var any = Task.WhenAny(running);
                var wait = patience > TimeSpan.Zero ? patience + Tick : Timeout.InfiniteTimeSpan;
                await ((Task)any).WaitAsync(wait, time, CancellationToken.None)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

                // A refusal of one attempt can mean that another one is succeeding.
                if (any.IsCompleted && await any.ConfigureAwait(false) is var ended && running.Remove(ended)
                    && (ended.IsCompletedSuccessfully || running.Count == 0))
                    return await ended.ConfigureAwait(false);
            }
        }
        finally
        {
            // The caller may use the buffer of the request again.
            await either.CancelAsync().ConfigureAwait(false);
            await ((Task)Task.WhenAll(running)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        async Task<T> RepeatAsync()
        {
            for (var attempt = 1; ; attempt++)
            {
                var pause = new Backoff(FirstPause, limit).At(attempt);
                try
                {
                    return await send(traffic, either.Token).ConfigureAwait(false);
                }
                catch (Exception error) when (deadline.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
                {
                    throw new TimeoutException($"The storage has not answered within {limit} (RequestTimeout).", error);
                }
                catch (Exception error)
                    when (MayPass(error) && attempt < MaxAttempts && time.GetElapsedTime(began) + pause < limit)
                {
                    traffic.Note(until: pause);
                    await Task.Delay(pause, time, either.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                    cancellationToken.ThrowIfCancellationRequested();
                    if (either.IsCancellationRequested)
                        throw;
                }
            }
        }
    }

    /// <summary>True for the status of a failed request that may succeed later.</summary>
    protected static bool MayPass(HttpStatusCode status) => status is HttpStatusCode.RequestTimeout
        or HttpStatusCode.TooManyRequests or (>= HttpStatusCode.InternalServerError and not HttpStatusCode.NotImplemented);

    /// <returns>Whether the request may succeed later; null if the error is no answer of the server.</returns>
    protected abstract bool? JudgeAnswer(Exception error);

    private bool MayPass(Exception? error) => error is not null && (JudgeAnswer(error)
        ?? (error is HttpRequestException or IOException or SocketException or TimeoutException
            || MayPass(error.InnerException)));
}

/// <summary>Notes when the bytes of a request or of its answer have last moved. Thread-safe.</summary>
internal sealed class Traffic(TimeProvider time)
{
    private long _movedAt = time.GetTimestamp();

    public TimeSpan Silence => time.GetElapsedTime(Volatile.Read(ref _movedAt));

    /// <param name="until">A pause from now on that is no silence.</param>
    public void Note(TimeSpan until = default) =>
        Volatile.Write(ref _movedAt, time.GetTimestamp() + (long)(until.TotalSeconds * time.TimestampFrequency));

    /// <summary>Returns the content of a request.</summary>
    public Stream Send(byte[] buffer, int length) => new Content(buffer, length, this);

    /// <summary>Fills a buffer with the content of an answer.</summary>
    /// <exception cref="EndOfStreamException">The answer is shorter.</exception>
    public async Task ReceiveAsync(Stream content, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        for (; !buffer.IsEmpty; Note())
            buffer = buffer[await content.ReadAtLeastAsync(buffer, 1, true, cancellationToken).ConfigureAwait(false)..];
    }

    /// <remarks>In a class that is derived from it, all reads and copies of a memory stream end in this method.</remarks>
    private sealed class Content(byte[] bytes, int length, Traffic traffic) : MemoryStream(bytes, 0, length)
    {
        public override int Read(byte[] buffer, int offset, int count)
        {
            traffic.Note();
            return base.Read(buffer, offset, count);
        }
    }
}
