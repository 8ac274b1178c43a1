using System.Net;
using System.Net.Sockets;
using Amazon.Runtime;
using Orleans.Configuration;

namespace Orleans.Replication.S3;

/// <summary>
/// Sends requests with a time limit, and repeats them through an outage of about two minutes. The SDK's own retries end within
/// seconds, and do not cover the transfer of an answer.
/// </summary>
internal sealed class S3Requests(TimeSpan timeout, TimeProvider time)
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
                throw new TimeoutException(
                    $"The storage has not answered within {limit} ({nameof(RaftS3BackupOptions.RequestTimeout)}).", error);
            }
            catch (Exception error) when (MayPass(error) && attempt < MaxAttempts && time.GetElapsedTime(began) + pause < limit)
            {
                await Task.Delay(pause, time, cancellationToken).ConfigureAwait(false);
            }
        }
    }

    private static bool MayPass(Exception? error) => error switch
    {
        null => false,

        // The completion of an upload reports these with the status 200.
        AmazonServiceException { ErrorCode: "InternalError" or "SlowDown" or "ServiceUnavailable" or "RequestTimeout" } => true,
        AmazonServiceException { StatusCode: >= HttpStatusCode.BadRequest and var status } =>
            status is HttpStatusCode.RequestTimeout or HttpStatusCode.TooManyRequests
                or (>= HttpStatusCode.InternalServerError and not HttpStatusCode.NotImplemented),
        HttpRequestException or IOException or SocketException or TimeoutException => true,
        _ => MayPass(error.InnerException),
    };
}
