namespace Orleans.Replication.Libp2p.Yamux;

/// <summary>Pings in both directions, and the timers: detects lost connections, and resets streams that the peer does not end.</summary>
internal sealed partial class YamuxSession
{
    private static readonly TimeSpan LongestTick = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan ShortestTick = TimeSpan.FromMilliseconds(10);

    /// <summary>Number of pings at the start, to measure the round trip. The first ping of a process is slow.</summary>
    private const int FirstPings = 3;

    private PingRequest? _ping;
    private int _answeredPings;
    private uint _pingValue = (uint)Random.Shared.Next();
    private long _pingedAt;
    private long _streamsCheckedAt;

    /// <summary>
    /// How long this process could not run since it last received data, because it was suspended or had no CPU time. Used only by the keep-alive
    /// loop.
    /// </summary>
    private TimeSpan _notListening;
    private long _silentSince;
    private long _receivedBytes;
    private long _silenceTicks;

    /// <summary>
    /// Counts the bytes below the encryption. On a slow link, one encrypted frame may need longer than the time limit,
    /// so its first bytes must already count as received data.
    /// </summary>
    public Func<long>? ReceivedBytes { get; init; }

    /// <summary>
    /// How long the answer to a ping is overdue while nothing else has arrived; zero if the peer answers. Measured at
    /// each tick of the keep-alive.
    /// </summary>
    public TimeSpan Silence => new(Volatile.Read(ref _silenceTicks));

    /// <summary>Measures a round trip. Concurrent callers share one ping.</summary>
    /// <exception cref="Microsoft.AspNetCore.Connections.ConnectionResetException">The session ended before the answer arrived.</exception>
    public ValueTask<TimeSpan> PingAsync(CancellationToken cancellationToken = default)
    {
        PingRequest ping;
        bool mustWake;
        lock (Gate)
        {
            if (IsOver)
                throw OverException(_error);
            ping = _ping ?? AddPing();
            mustWake = TakeWake();
        }

        if (mustWake)
            WakeOnPool();
        return new(ping.Answer.WaitAsync(cancellationToken));
    }

    private PingRequest AddPing()
    {
        _pingedAt = Time.GetTimestamp();
        _ping = new(unchecked(++_pingValue), _pingedAt);
        _queue.AddPing(_ping);
        return _ping;
    }

    private void OnPing(in FrameHeader frame)
    {
        if ((frame.Flags & FrameFlags.Ack) != 0)
        {
            OnPong(frame.Length);
            return;
        }

        if ((frame.Flags & FrameFlags.Syn) == 0)
            return;

        bool mustWake;
        lock (Gate)
        {
            if (IsOver || _isClosing)
                return; // The peer gets a go-away instead. With a pong, a refused peer would think that it was accepted.
            _queue.AddPong(frame.Length);
            mustWake = TakeWake();
        }

        if (mustWake)
            WakeOnPool();
    }

    private void OnPong(uint value)
    {
        PingRequest ping;
        TimeSpan roundTrip;
        bool mustWake;
        lock (Gate)
        {
            if (_ping is null || _ping.Value != value)
                return;

            ping = _ping;
            _ping = null;
            roundTrip = Time.GetElapsedTime(ping.SentAt);
            // Use a shorter time at once, but a longer one only gradually: the answer may have waited behind a large transfer.
            RoundTrip = RoundTrip == TimeSpan.Zero || roundTrip < RoundTrip ? roundTrip : RoundTrip + ((roundTrip - RoundTrip) / 8);
            if (++_answeredPings < FirstPings)
                AddPing();
            mustWake = TakeWake();
        }

        if (mustWake)
            WakeOnPool();
        Observer.RoundTripMeasured?.Invoke(roundTrip);
        ping.Succeed(roundTrip);
    }

    private async Task KeepAliveLoopAsync()
    {
        try
        {
            StartPing(); // The windows need a round-trip time to grow.
            using var timer = new PeriodicTimer(Tick(), Time);
            var lookedAt = Time.GetTimestamp();
            while (await timer.WaitForNextTickAsync(_stopReading.Token).ConfigureAwait(false))
            {
                CountReceivedBytes(since: lookedAt);
                CountLateness(Time.GetElapsedTime(lookedAt) - (2 * timer.Period));
                lookedAt = Time.GetTimestamp();
                OnTick();
                timer.Period = Tick();
            }
        }
        catch (OperationCanceledException)
        {
            // The session has ended.
        }
    }

    private void CountReceivedBytes(long since)
    {
        var bytes = ReceivedBytes?.Invoke() ?? 0;
        if (bytes != _receivedBytes && Volatile.Read(ref _receivedAt) < since)
            Volatile.Write(ref _receivedAt, Time.GetTimestamp());
        _receivedBytes = bytes;
    }

    private void CountLateness(TimeSpan lateness)
    {
        var receivedAt = Volatile.Read(ref _receivedAt);
        if (_silentSince != receivedAt)
            (_silentSince, _notListening) = (receivedAt, TimeSpan.Zero);
        if (lateness > TimeSpan.Zero)
            _notListening += lateness;
    }

    private void OnTick()
    {
        var (interval, timeout) = KeepAlive;
        var flushingSince = Volatile.Read(ref _flushingSince);
        if (flushingSince != 0 && Time.GetElapsedTime(flushingSince) - _notListening > timeout)
        {
            End(new TimeoutException($"The peer accepted no sent data for {timeout}."), goAway: null);
            return;
        }

        PingRequest? ping;
        long pingedAt;
        TimeSpan roundTrip;
        lock (Gate)
            (ping, pingedAt, roundTrip) = (_ping, _pingedAt, RoundTrip);

        // Any received data proves that the peer is running, even when its answer is delayed by a large transfer.
        var receivedAt = Volatile.Read(ref _receivedAt);
        var silence = ping is null ? TimeSpan.Zero : Time.GetElapsedTime(Math.Max(ping.QueuedAt, receivedAt)) - _notListening;
        Volatile.Write(ref _silenceTicks, Math.Max(0, (silence - roundTrip).Ticks));

        // A peer that fills a slow link needs the same proof, and its own ping waits behind its data. So pings go on
        // while data arrives.
        var isDue = interval != Timeout.InfiniteTimeSpan && Time.GetElapsedTime(pingedAt) >= interval;
        if (silence > timeout)
            End(new TimeoutException($"The peer did not answer for {timeout}."), goAway: null);
        else if (isDue && (ping is null || receivedAt > pingedAt))
            StartPing();
        ResetLingeringStreams();
    }

    /// <summary>Resets the streams that the peer has not ended in time. Runs less often than the check of the connection, because there can be thousands of streams.</summary>
    private void ResetLingeringStreams()
    {
        if (Time.GetElapsedTime(_streamsCheckedAt) < Options.StreamCloseTimeout / 8)
            return;
        _streamsCheckedAt = Time.GetTimestamp();
        YamuxStream[] streams;
        lock (Gate)
            streams = [.. _streams.Values];
        foreach (var stream in streams)
        {
            if (stream.HasLingered(Options.StreamCloseTimeout))
                stream.Reset();
        }
    }

    /// <summary>Sends a ping. If the last one has no answer yet, sends that one again.</summary>
    private void StartPing()
    {
        bool mustWake;
        lock (Gate)
        {
            if (IsOver || _isClosing)
                return;
            _queue.RepeatPing(_ping ?? AddPing());
            _pingedAt = Time.GetTimestamp();
            mustWake = TakeWake();
        }

        if (mustWake)
            WakeOnPool();
    }

    private TimeSpan Tick()
    {
        var (interval, timeout) = KeepAlive;
        var shortest = timeout < Options.StreamCloseTimeout ? timeout : Options.StreamCloseTimeout;
        if (interval != Timeout.InfiniteTimeSpan && interval < shortest)
            shortest = interval;
        var tick = shortest / 4;
        return tick < ShortestTick ? ShortestTick : tick > LongestTick ? LongestTick : tick;
    }
}

/// <summary>The settings for detecting a lost peer.</summary>
/// <param name="Interval">Interval between pings; <see cref="Timeout.InfiniteTimeSpan"/> for none.</param>
/// <param name="Timeout">Maximum time without an answer to a ping and without other received data.</param>
internal sealed record KeepAlive(TimeSpan Interval, TimeSpan Timeout)
{
    /// <summary>
    /// Settings that detect a lost peer within a time. They tolerate pauses of three quarters of this time. The rest is for the ping interval and the
    /// timer.
    /// </summary>
    internal static KeepAlive Within(TimeSpan time) => new(time / 8, time * 3 / 4);
}

/// <summary>A ping without an answer yet. Concurrent callers share it.</summary>
internal sealed class PingRequest
{
    private readonly TaskCompletionSource<TimeSpan> _answer = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public PingRequest(uint value, long queuedAt)
    {
        Value = value;
        QueuedAt = queuedAt;
        SentAt = queuedAt;
    }

    public uint Value { get; }

    /// <summary>When the ping was queued. The keep-alive timeout starts here, because a blocked writer never sends the ping.</summary>
    public long QueuedAt { get; }

    /// <summary>When the ping was sent. The measured round trip starts here.</summary>
    public long SentAt { get; set; }

    public Task<TimeSpan> Answer => _answer.Task;

    public void Succeed(TimeSpan roundTrip) => _answer.TrySetResult(roundTrip);

    public void Fail(Exception reason)
    {
        _answer.TrySetException(reason);
        _ = _answer.Task.Exception; // Mark the exception as observed: nothing may be waiting for this ping.
    }
}
