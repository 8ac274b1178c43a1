using System.Net;
using System.Net.Sockets;

namespace Orleans.Replication.Cluster.BackupSchedule;

/// <summary>
/// Sends the requests of a backup store with a time limit, and repeats them through an outage of about two minutes. The
/// retries of the SDKs end within seconds, or do not cover the transfer of an answer.
/// </summary>
internal abstract class StoreRequests(TimeSpan timeout, TimeProvider time)
{
    public const int MaxAttempts = 8;

    /// <summary>The pause after the first attempt. It doubles.</summary>
    public TimeSpan FirstPause { get; init; } = TimeSpan.FromSeconds(1);

    /// <param name="send">Creates and sends the request. An attempt uses up the stream of its request.</param>
    public Task<T> SendAsync<T>(Func<CancellationToken, Task<T>> send, CancellationToken cancellationToken) =>
        SendAsync(send, weight: 1, cancellationToken);

    /// <param name="weight">The number of time limits that the request gets.</param>
    public async Task<T> SendAsync<T>(Func<CancellationToken, Task<T>> send, int weight, CancellationToken cancellationToken)
    {
        var (limit, began) = (TimeSpan.FromDays(Math.Min(weight * timeout.TotalDays, 7)), time.GetTimestamp());
        using var deadline = new CancellationTokenSource(limit, time);
        using var either = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token, cancellationToken);
        for (var (attempt, pause) = (1, FirstPause); ; attempt++, pause *= 2)
        {
            try
            {
                return await send(either.Token).ConfigureAwait(false);
            }
            catch (Exception error) when (deadline.IsCancellationRequested && !cancellationToken.IsCancellationRequested)
            {
                throw new TimeoutException($"The storage has not answered within {limit} (RequestTimeout).", error);
            }
            catch (Exception error)
                when (MayPass(error) && attempt < MaxAttempts && time.GetElapsedTime(began) + pause < limit)
            {
                await Task.Delay(pause, time, cancellationToken).ConfigureAwait(false);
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
