using System.Diagnostics.CodeAnalysis;
using System.Net;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Raft.Messages;

namespace Orleans.Replication.Raft.Wire;

/// <summary>
/// The sending side of one connection to a peer. It carries the channels of many groups. Many requests can wait at the same time, and answers are matched to them by id. So a late answer is
/// never used for another request. A connection that has ended stays closed: <see cref="PeerLink"/> opens a new one.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "RunAsync creates and disposes the timer.")]
internal sealed class SharedConnection(LinkPace pace, TimeProvider time)
{
    /// <summary>
    /// The least time that the peer has to answer a probe. Without an answer, the connection is replaced, because not every transport
    /// detects a broken connection.
    /// </summary>
    public static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(2);

    private static readonly TimeSpan MaxProbeTimeout = TimeSpan.FromMinutes(1);

    /// <summary>Ends a request that the peer works on without end, after about 30 times its limit.</summary>
    private const int MaxQuestions = 60;

    private readonly Lock _gate = new();
    private readonly ConnectionProgress _progress = new(time);
    private readonly RoundTripMeter _roundTrips = new(time);
    private readonly Dictionary<ulong, PendingRequest> _pending = [];
    private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Outbox<ChannelRequest> _outbox = null!;
    private RequestTimer _timer = null!;
    private ulong _lastId;

    /// <summary>When the last answer has arrived; null before the first one.</summary>
    private long? _answeredAt;

    /// <summary>When the first answer has arrived. Earlier requests have waited for the connection too.</summary>
    private long? _firstAnswerAt;
    private bool _isProbing;
    private volatile Exception? _failure;

    /// <summary>False after the connection has ended. All its requests have failed then.</summary>
    public bool IsOpen => _failure is null;

    /// <summary>True if the peer has answered a request on this connection.</summary>
    public bool HasAnswered => _answeredAt is not null;

    /// <summary>The round trip of the link; null if it is unknown.</summary>
    public TimeSpan? RoundTrip => IsOpen ? _roundTrips.Shortest : null;

    /// <summary>Connects, and runs until the connection has ended and is released. Never throws. Requests can be sent as soon as this method has returned its task.</summary>
    public async Task RunAsync(IConnectionFactory connections, EndPoint peer, Hello hello)
    {
        _outbox = new(() => _pending.Count > 1, MarkAsSent);
        using var timer = _timer = new(time, CheckRequests);
        using var closing = new CancellationTokenSource();
        var running = WatchAsync(ExchangeAsync(connections, peer, hello, closing.Token));
        await _closed.Task.ConfigureAwait(false);
        await closing.CancelAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await running.ConfigureAwait(false);
    }

    /// <summary>Sends a request. If it ends without an answer, the caller must call <see cref="Withdraw"/>.</summary>
    public void Send(PendingRequest pending)
    {
        Exception? failure;
        lock (_gate)
        {
            pending.ProgressedAt = pending.AddedAt = time.GetTimestamp();
            if ((failure = _failure) is null)
                _pending.Add(pending.Request.Id = ++_lastId, pending);
            if (failure is null && pending.Limit is { } limit)
                _timer.Schedule(pending, pending.AddedAt, pending.MayTakeLong ? limit / 2 : limit);
        }

        if (failure is null)
            _outbox.Add(pending.Request, pending.IsLarge);
        else
            pending.Fail(failure);
    }

    /// <summary>Stops waiting for an answer. A request that was not sent yet is dropped, so <see cref="PendingRequest.IsSent"/> does not change after this call.</summary>
    /// <param name="pending">The request.</param>
    /// <param name="limit">Its time limit, which follows the settings of its group. A probe of the connection gets the same.</param>
    public void Withdraw(PendingRequest pending, TimeSpan limit)
    {
        lock (_gate)
        {
            if (!_pending.Remove(pending.Request.Id) || _answeredAt > pending.AddedAt || _isProbing)
                return;
            _isProbing = true;
        }

        _ = ProbeAsync(TimeSpan.FromTicks(Math.Clamp(limit.Ticks, ProbeTimeout.Ticks, MaxProbeTimeout.Ticks)));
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
            var messages = new MessageStream(connection.Transport, WireVersion.MaxMessageBytes) { Arriving = (OnPartOfAnswer, time) };
            lock (_gate)
                _progress.OnConnected();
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
            if (response.Arriving)
                OnNotice();
            else if (response.Id == 0)
                throw new ProtocolViolationException($"It refuses the connection: {response.Refused}");
            else
                OnAnswer(response)?.TrySetResult(response);
        }

        throw new EndOfStreamException("The connection was closed.");
    }

    private PendingRequest? OnAnswer(ChannelResponse response)
    {
        PendingRequest? pending;
        lock (_gate)
        {
            var now = time.GetTimestamp();
            _pending.Remove(response.Id, out pending);
            (_answeredAt, _firstAnswerAt) = (now, _firstAnswerAt ?? now);
            if (pending is { IsLarge: false, MayTakeLong: false } && pending.AddedAt >= _firstAnswerAt)
                _roundTrips.Add(pending.AddedAt, now);
            _progress.OnAnswer(response.Id, pending, now);
            if (pending?.Subject is not { } subject || !response.Working)
                return pending;
            (subject.ProgressedAt, subject.IsAskedFor) = (now, false);
        }

        pace.OnProgress();
        return pending;
    }

    private void CheckRequests()
    {
        List<PendingRequest> slow;
        lock (_gate)
        {
            var now = time.GetTimestamp();
            slow = IsOpen ? _timer.TakeDue(_pending.Values, now).FindAll(pending => Check(pending, now)) : [];
        }

        foreach (var pending in slow)
            Send(new PendingRequest(new() { Ask = pending.Request.Channel }) { Subject = pending });
    }

    /// <summary>Ends a request that has had no progress for its limit, or orders its next check.</summary>
    /// <returns>True to ask the peer whether it still works on the request. That is due after half of the limit.</returns>
    private bool Check(PendingRequest pending, long now)
    {
        var limit = pending.Limit!.Value;
        var left = _progress.TimeLeft(pending, limit);
        if (left <= TimeSpan.Zero)
        {
            pending.End();
            return false;
        }

        var isEarly = pending.MayTakeLong && left > limit / 2;
        _timer.Schedule(pending, now, isEarly ? left - (limit / 2) : left);
        var asks = !isEarly && pending is { MayTakeLong: true, IsSent: true, IsAskedFor: false }
            && pending.Questions++ < MaxQuestions;
        pending.IsAskedFor |= asks;
        return asks;
    }

    private void OnNotice()
    {
        lock (_gate)
            _progress.OnNotice();
        pace.OnSlowMessage();
    }

    private void OnPartOfAnswer()
    {
        lock (_gate)
            _progress.OnPartOfAnswer();
    }

    /// <summary>Finds out whether only one group is slow, or the connection is broken. The probe is a request without a channel, which the peer refuses at once. Ends with the connection.</summary>
    private async Task ProbeAsync(TimeSpan limit)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        var probe = new PendingRequest(new()) { Limit = limit };
        Send(probe);
        await probe.Task.ConfigureAwait(false);
        lock (_gate)
        {
            _isProbing = false;
            if (!_pending.Remove(probe.Request.Id) || _answeredAt > probe.AddedAt)
                return;
        }

        Close(new TimeoutException($"Nothing was received on the connection for {limit}."));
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
            pending.IsSent = true;
            _progress.OnWritten(pending);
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
