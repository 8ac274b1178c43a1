using System.Net;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Raft.Messages;

namespace Orleans.Replication.Raft.Wire;

/// <summary>
/// The sending side of one connection to a peer. It carries the channels of many groups. Many requests can wait at the same time, and answers are matched to them by id. So a late answer is
/// never used for another request. A connection that has ended stays closed: <see cref="PeerLink"/> opens a new one.
/// </summary>
internal sealed class SharedConnection(TimeProvider time)
{
    /// <summary>How long the peer has to answer a probe. Without an answer, the connection is replaced, because not every transport detects a broken connection.</summary>
    public static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(2);

    private readonly Lock _gate = new();
    private readonly Dictionary<ulong, PendingRequest> _pending = [];
    private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Outbox<ChannelRequest> _outbox = null!;
    private ulong _lastId;

    /// <summary>When the last answer has arrived; null before the first one.</summary>
    private long? _answeredAt;
    private bool _isProbing;
    private volatile Exception? _failure;

    /// <summary>False after the connection has ended. All its requests have failed then.</summary>
    public bool IsOpen => _failure is null;

    /// <summary>True if the peer has answered a request on this connection.</summary>
    public bool HasAnswered => _answeredAt is not null;

    /// <summary>Connects, and runs until the connection has ended and is released. Never throws. Requests can be sent as soon as this method has returned its task.</summary>
    public async Task RunAsync(IConnectionFactory connections, EndPoint peer, Hello hello)
    {
        _outbox = new(() => _pending.Count > 1, MarkAsSent);
        using var closing = new CancellationTokenSource();
        var running = WatchAsync(ExchangeAsync(connections, peer, hello, closing.Token));
        await _closed.Task.ConfigureAwait(false);
        await closing.CancelAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await running.ConfigureAwait(false);
    }

    /// <summary>Sends a request. A caller that stops waiting for the answer must call <see cref="Withdraw"/>.</summary>
    public void Send(PendingRequest pending)
    {
        Exception? failure;
        lock (_gate)
        {
            if ((failure = _failure) is null)
            {
                _pending.Add(pending.Request.Id = ++_lastId, pending);
                pending.AddedAt = time.GetTimestamp();
            }
        }

        if (failure is null)
            _outbox.Add(pending.Request, pending.IsLarge);
        else
            pending.Fail(failure);
    }

    /// <summary>Stops waiting for an answer. A request that was not sent yet is dropped, so <see cref="PendingRequest.IsSent"/> does not change after this call.</summary>
    public void Withdraw(PendingRequest pending)
    {
        lock (_gate)
        {
            if (!_pending.Remove(pending.Request.Id) || _answeredAt > pending.AddedAt || _isProbing)
                return;
            _isProbing = true;
        }

        _ = ProbeAsync();
    }

    /// <summary>Closes a channel on both sides. Its requests fail.</summary>
    public void CloseChannel(ulong channel)
    {
        // The caller may hold a lock, so it must not send.
        ThreadPool.UnsafeQueueUserWorkItem(outbox => outbox.Add(new() { Channel = channel, Close = true }), _outbox, preferLocal: false);
        Fail(pending => pending.Request.Channel == channel, new OperationCanceledException("The channel was closed."));
    }

    /// <summary>Closes the connection. Its requests fail with the given reason.</summary>
    public void Close(Exception reason)
    {
        lock (_gate)
            reason = _failure ??= reason;
        _closed.TrySetResult();
        Fail(_ => true, reason);
    }

    private async Task ExchangeAsync(IConnectionFactory connections, EndPoint peer, Hello hello, CancellationToken cancellationToken)
    {
        // The caller holds a lock. It may also run on a grain's scheduler, which the transport must not use.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        var connection = await connections.ConnectAsync(peer, cancellationToken).ConfigureAwait(false);
        try
        {
            using var aborting = cancellationToken.Register(connection.Abort);
            var messages = new MessageStream(connection.Transport, WireVersion.MaxMessageBytes);
            messages.Write(hello);
            await Task.WhenAll(WatchAsync(_outbox.RunAsync(messages, cancellationToken)), WatchAsync(ReceiveAsync(messages, cancellationToken))).ConfigureAwait(false);
        }
        finally
        {
            connection.Abort();
            await connection.DisposeAsync().ConfigureAwait(false);
        }
    }

    private async Task ReceiveAsync(MessageStream messages, CancellationToken cancellationToken)
    {
        while (await messages.ReadAsync(ChannelResponse.Parser, cancellationToken).ConfigureAwait(false) is { } response)
        {
            if (response.Id == 0)
                throw new ProtocolViolationException($"It refuses the connection: {response.Refused}");
            PendingRequest? pending;
            lock (_gate)
            {
                _pending.Remove(response.Id, out pending);
                _answeredAt = time.GetTimestamp();
                if (pending is { IsLarge: true })
                {
                    foreach (var (id, other) in _pending)
                        other.HasAdvanced |= id > response.Id && !(other.SentAt < pending.SentAt);
                }
            }

            pending?.TrySetResult(response);
        }

        throw new EndOfStreamException("The connection was closed.");
    }

    /// <summary>Finds out whether only one group is slow, or the connection is broken. The probe is a request without a channel, which the peer refuses at once. Ends with the connection.</summary>
    private async Task ProbeAsync()
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        var probe = new PendingRequest(new());
        Send(probe);
        await ((Task)probe.Task).WaitAsync(ProbeTimeout, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        lock (_gate)
        {
            // The probe may wait behind an earlier, large request on a slow link. That request has its own time limit.
            _isProbing = false;
            if (!_pending.Remove(probe.Request.Id) || _answeredAt > probe.AddedAt || _pending.Values.Any(other => other.IsLarge && other.SentAt < probe.AddedAt))
                return;
        }

        Close(new TimeoutException($"Nothing was received on the connection for {ProbeTimeout}."));
    }

    /// <summary>Closes the connection if the task fails.</summary>
    private async Task WatchAsync(Task task)
    {
        try
        {
            await task.ConfigureAwait(false);
        }
        catch (Exception e)
        {
            Close(new IOException(e.Message, e));
        }
    }

    private bool MarkAsSent(ChannelRequest request)
    {
        lock (_gate)
        {
            if (!_pending.TryGetValue(request.Id, out var pending))
                return request.Close;
            pending.SentAt = time.GetTimestamp();
            return true;
        }
    }

    private void Fail(Func<PendingRequest, bool> isAffected, Exception reason)
    {
        List<PendingRequest> affected;
        lock (_gate)
        {
            affected = [.. _pending.Values.Where(isAffected)];
            affected.ForEach(pending => _pending.Remove(pending.Request.Id));
        }

        affected.ForEach(pending => pending.Fail(reason));
    }
}

/// <summary>A request that waits for its answer. The result is null if the request has failed.</summary>
/// <remarks>The answer arrives on the thread that receives the messages of all groups. Only the senders of entries and heartbeats continue on that thread, because they never block.</remarks>
internal sealed class PendingRequest(ChannelRequest request)
    : TaskCompletionSource<ChannelResponse?>(request.Raft is { Append: not null } or { Heartbeats: not null } ? TaskCreationOptions.None : TaskCreationOptions.RunContinuationsAsynchronously)
{
    private const int LargeBytes = 16 << 10;

    public ChannelRequest Request => request;

    /// <summary>True if smaller requests may overtake this one.</summary>
    public bool IsLarge { get; } = request.Raft?.Heartbeats is null && request.CalculateSize() > LargeBytes;

    /// <summary>
    /// Set when an earlier large request is answered. This request may have waited behind it, here or in the buffers of the transport, so its time limit starts again. Otherwise, many groups on a
    /// slow link would all reach their time limits, and none would make progress.
    /// </summary>
    public bool HasAdvanced { get; set; }

    /// <summary>When the request was added to the connection.</summary>
    public long AddedAt { get; set; }

    /// <summary>When the request was written; null while it waits for that.</summary>
    public long? SentAt { get; set; }

    /// <summary>True if the peer may have received the request.</summary>
    public bool IsSent => SentAt is not null;

    /// <summary>The reason why there is no answer. An <see cref="IOException"/> if the connection has failed.</summary>
    public Exception? Failure { get; private set; }

    /// <summary>Ends the request without an answer. The waiting caller continues on the thread pool, because the engine closes channels while it holds its lock.</summary>
    public void Fail(Exception reason)
    {
        Failure = reason;
        ThreadPool.UnsafeQueueUserWorkItem(static pending => pending.TrySetResult(null), this, preferLocal: false);
    }
}
