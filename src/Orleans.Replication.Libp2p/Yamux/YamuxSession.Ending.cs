using System.Diagnostics.CodeAnalysis;
using Microsoft.AspNetCore.Connections;

namespace Orleans.Replication.Libp2p.Yamux;

/// <summary>
/// The end of a session: by <see cref="CloseAsync"/>, by <see cref="DisposeAsync"/>, by the peer's go-away, or by an error in a loop. All of them
/// call <see cref="End"/>, which takes effect once. Then the loops stop, and the transport is released.
/// </summary>
internal sealed partial class YamuxSession
{
    /// <summary>How long a refused peer may take to close. Otherwise its next write may fail before it has read the reason.</summary>
    internal static readonly TimeSpan RefusalLinger = TimeSpan.FromSeconds(1);

    /// <summary>True if the session began to close before its start. The peer does not expect that, and may still write.</summary>
    private bool _isRefusing;

    /// <summary>
    /// Ends the session in order: sends the flushed data of all streams, as far as their windows allow, then a go-away with this code. Streams that
    /// are still open then fail on both sides, so call it when they are no longer needed. Waits until the transport is released.
    /// </summary>
    /// <param name="code">The reason, which is sent to the peer.</param>
    /// <param name="timeout">Maximum time for sending. Default: <see cref="YamuxOptions.CloseTimeout"/>.</param>
    public async ValueTask CloseAsync(YamuxErrorCode code = YamuxErrorCode.Normal, TimeSpan? timeout = null)
    {
        BeginClose(code);
        Task? running;
        lock (Gate)
            running = _running;
        if (running is not null)
        {
            var inTime = running.WaitAsync(timeout ?? Options.CloseTimeout, Time);
            await inTime.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await DisposeAsync().ConfigureAwait(false);
    }

    /// <summary>
    /// Starts to end the session as <see cref="CloseAsync"/> does, without waiting. When called before <see cref="Start"/>, the peer receives only
    /// the go-away.
    /// </summary>
    public void BeginClose(YamuxErrorCode code)
    {
        bool mustWake;
        lock (Gate)
        {
            if (!IsOver && !_isClosing)
            {
                _isClosing = true;
                _isRefusing = _running is null;
                _queue.AddGoAway(code);
            }

            mustWake = TakeWake();
        }

        if (mustWake)
            WakeOnPool();
    }

    /// <summary>Ends the session immediately, without a go-away. Open streams fail. Waits until the transport is released.</summary>
    public async ValueTask DisposeAsync()
    {
        End(error: null, goAway: null);
        Cancel(_stopWriting); // Do not wait for the peer to accept a pending go-away.
        Task? running;
        lock (Gate)
        {
            running = _running;
            _running ??= Task.CompletedTask;
        }

        await (running ?? ReleaseTransportAsync()).ConfigureAwait(false);
    }

    /// <summary>Cancels a source. Its callbacks do not run on this thread, and their exceptions are logged.</summary>
    internal void Cancel(CancellationTokenSource? source)
    {
        if (source is null)
            return;

        var cancelling = source.CancelAsync();
        if (!cancelling.IsCompletedSuccessfully)
        {
            _ = cancelling.ContinueWith(
                static (task, session) => ((YamuxSession)session!).LogCallbackFailed(task.Exception!),
                this,
                CancellationToken.None,
                TaskContinuationOptions.OnlyOnFaulted,
                TaskScheduler.Default);
        }
    }

    /// <summary>Calls <see cref="Cancel"/> when the session ends; at once if it has ended.</summary>
    internal CancellationTokenRegistration CancelAtEnd(CancellationTokenSource source) =>
        Closed.UnsafeRegister(state => Cancel((CancellationTokenSource)state!), source);

    private async Task RunAsync()
    {
        // The loops never throw: each error ends the session and becomes its reason.
        await Task.WhenAll(ReadLoopAsync(), WriteLoopAsync(), KeepAliveLoopAsync()).ConfigureAwait(false);
        await ReleaseTransportAsync().ConfigureAwait(false);
    }

    [SuppressMessage("Design", "CA1031", Justification = "When releasing the transport fails, the error can only be logged.")]
    private async Task ReleaseTransportAsync()
    {
        try
        {
            await _transport.Output.CompleteAsync().ConfigureAwait(false);
            await _transport.Input.CompleteAsync().ConfigureAwait(false);
        }
        catch (Exception e)
        {
            LogReleaseFailed(e);
        }
    }

    /// <summary>Ends the session. Only the first call has an effect. A go-away, if there is one, is the last frame.</summary>
    private void End(Exception? error, YamuxErrorCode? goAway)
    {
        YamuxStream[] streams;
        PingRequest? ping;
        bool mustWake;
        lock (Gate)
        {
            if (IsOver)
                return;

            IsOver = true;
            _error = error;
            streams = [.. _streams.Values];
            ping = _ping;
            _queue.Clear();
            if (goAway is { } code)
                _queue.AddGoAway(code);
            mustWake = TakeWake();
        }

        LogEnded(error, streams.Length);
        var reason = OverException(error);
        foreach (var stream in streams)
            stream.Fail(reason);
        _accepted.Writer.TryComplete();
        ping?.Fail(reason);

        Cancel(_stopReading);
        if (goAway is null)
            Cancel(_stopWriting);
        else
            _stopWriting.CancelAfter(Options.CloseTimeout);
        if (mustWake)
            WakeOnPool();
        Cancel(_closed);
    }

    private static ConnectionResetException OverException(Exception? error) =>
        error is null
            ? new("The yamux session was closed.")
            : new($"The yamux session ended: {error.Message}", error);
}
