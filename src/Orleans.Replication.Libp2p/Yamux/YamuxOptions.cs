using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p;

/// <summary>
/// Options of the stream multiplexer (<c>/yamux/1.0.0</c>). The defaults suit peers on a local network and in different data centres. They are the
/// defaults of go-libp2p and js-libp2p, where both have the same.
/// </summary>
/// <remarks>
/// For one connection, this side buffers at most <see cref="Libp2pLimits.MaxBufferedBytesPerConnection"/> of received data. For each stream, it
/// buffers at most <see cref="MaxUnsentBytes"/> of data to send, plus one write.
/// </remarks>
public sealed class YamuxOptions
{
    /// <summary>The initial window of every stream, as defined by the protocol: 262,144 bytes.</summary>
    public const int ProtocolWindowBytes = 256 * 1024;

    /// <summary>
    /// The initial window: the number of bytes that the peer may send on a new stream before the application reads them. At least 256 KiB, the
    /// protocol's initial window. Default: 256 KiB. A larger value costs memory for every stream. Prefer <see cref="MaxWindowBytes"/>, which costs
    /// memory only for streams that need it.
    /// </summary>
    public int WindowBytes { get; set; } = ProtocolWindowBytes;

    /// <summary>
    /// Maximum window of a stream, in bytes. A window doubles when the application consumes half of it within four round trips, so that a fast reader
    /// on a slow link does not have to wait. It also doubles when the application needs to examine more data than fits into the window. A message
    /// that must be complete before it is consumed must be smaller than this value. Default: 16 MiB.
    /// </summary>
    public int MaxWindowBytes { get; set; } = 16 * 1024 * 1024;

    /// <summary>
    /// Maximum total growth of all windows of one connection beyond <see cref="WindowBytes"/>, in bytes. When it is reached, windows no longer grow.
    /// Default: 64 MiB.
    /// </summary>
    /// <remarks>A host derives it from <see cref="Libp2pLimits.MaxBufferedBytesPerConnection"/>.</remarks>
    internal long MaxConnectionWindowBytes { get; set; } = 64 * 1024 * 1024;

    /// <summary>
    /// Maximum body of a data frame that this side sends, 16 KiB to 64 KiB. Streams alternate after each frame, so a heartbeat waits for at most one
    /// frame of a large transfer. Received frames may have any size within the window. Default: 32 KiB.
    /// </summary>
    public int MaxFrameBytes { get; set; } = 32 * 1024;

    /// <summary>
    /// When more than this number of bytes of a stream wait to be sent, a flush of its output waits. Default: 128 KiB.
    /// </summary>
    public int MaxUnsentBytes { get; set; } = 128 * 1024;

    /// <summary>Maximum number of open streams from the peer on one connection. Further streams are reset. Default: 1,024.</summary>
    /// <remarks>A host replaces it with <see cref="Libp2pLimits.MaxInboundStreamsPerConnection"/>.</remarks>
    internal int MaxInboundStreams { get; set; } = 1_024;

    /// <summary>
    /// Maximum number of open streams from this side on one connection. Opening another one fails. Default: 1,024. In addition, opening waits while
    /// the peer has not acknowledged 256 open streams.
    /// </summary>
    public int MaxOutboundStreams { get; set; } = 1_024;

    /// <summary>Maximum number of inbound streams that wait to be accepted. Further streams are reset. Default: 256.</summary>
    public int AcceptBacklog { get; set; } = 256;

    /// <summary>
    /// Interval between pings, which also measure the round-trip time. Default: 5 s. <see cref="Timeout.InfiniteTimeSpan"/> pings only at the start;
    /// a lost peer is then detected only when data is sent.
    /// </summary>
    public TimeSpan KeepAliveInterval { get; set; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Maximum time without an answer to a ping and without other received data, and maximum time in which the peer accepts no sent data. After this
    /// time, the connection counts as lost. Default: 5 s. A peer that disappears without closing the connection is detected after
    /// <see cref="KeepAliveInterval"/> plus this time.
    /// </summary>
    public TimeSpan KeepAliveTimeout { get; set; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// When the application has completed both directions of a stream, the peer must accept the remaining data and end its own direction within this
    /// time. Otherwise the stream is reset. Default: 1 min.
    /// </summary>
    public TimeSpan StreamCloseTimeout { get; set; } = TimeSpan.FromMinutes(1);

    /// <summary>Maximum time to send the remaining data of all streams when a session is closed. Default: 5 s.</summary>
    public TimeSpan CloseTimeout { get; set; } = TimeSpan.FromSeconds(5);

    /// <summary>
    /// Sets <see cref="KeepAliveInterval"/> and <see cref="KeepAliveTimeout"/> so that a peer that disappears without closing the connection is
    /// detected within a time.
    /// </summary>
    /// <param name="time">The maximum time; at least 50 ms.</param>
    public void DetectLossWithin(TimeSpan time) => (KeepAliveInterval, KeepAliveTimeout) = KeepAlive.Within(time);

    /// <summary>Validates the options.</summary>
    /// <exception cref="ArgumentException">An option is invalid. The message contains the valid values.</exception>
    internal void Validate()
    {
        Require(WindowBytes >= ProtocolWindowBytes, nameof(WindowBytes), WindowBytes, "at least 262144 (256 KiB), the protocol's initial window");
        Require(MaxWindowBytes >= WindowBytes, nameof(MaxWindowBytes), MaxWindowBytes, $"at least {nameof(WindowBytes)} ({WindowBytes})");
        Require(MaxConnectionWindowBytes >= 0, nameof(MaxConnectionWindowBytes), MaxConnectionWindowBytes, "0 (windows never grow) or more");
        Require(MaxFrameBytes is >= 16 * 1024 and <= 64 * 1024, nameof(MaxFrameBytes), MaxFrameBytes, "from 16384 to 65536");
        Require(MaxUnsentBytes >= MaxFrameBytes, nameof(MaxUnsentBytes), MaxUnsentBytes, $"at least {nameof(MaxFrameBytes)} ({MaxFrameBytes})");
        Require(MaxInboundStreams >= 0, nameof(MaxInboundStreams), MaxInboundStreams, "0 (the peer may open none) or more");
        Require(MaxOutboundStreams >= 1, nameof(MaxOutboundStreams), MaxOutboundStreams, "1 or more");
        Require(AcceptBacklog >= 1, nameof(AcceptBacklog), AcceptBacklog, "1 or more");
        Require(KeepAliveInterval > TimeSpan.Zero || KeepAliveInterval == Timeout.InfiniteTimeSpan, nameof(KeepAliveInterval), KeepAliveInterval, "positive, or Timeout.InfiniteTimeSpan for none");
        Require(KeepAliveTimeout > TimeSpan.Zero, nameof(KeepAliveTimeout), KeepAliveTimeout, "positive");
        Require(StreamCloseTimeout > TimeSpan.Zero, nameof(StreamCloseTimeout), StreamCloseTimeout, "positive");
        Require(CloseTimeout > TimeSpan.Zero, nameof(CloseTimeout), CloseTimeout, "positive");
    }

    private static void Require<T>(bool holds, string name, T value, string allowed)
    {
        if (!holds)
            throw new ArgumentException($"{nameof(YamuxOptions)}.{name} is {value}, but must be {allowed}.");
    }
}
