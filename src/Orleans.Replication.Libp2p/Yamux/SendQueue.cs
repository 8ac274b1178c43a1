namespace Orleans.Replication.Libp2p.Yamux;

/// <summary>
/// The frames and streams that wait for the session's writer. Its size is limited: one ping, a few pongs, a maximum number of refusals, and each
/// stream at most once. A stream stores its pending acknowledgement, credit and end in its own fields. Guarded by the session's gate.
/// </summary>
internal sealed class SendQueue
{
    /// <summary>Maximum number of queued pongs. Further pings of the peer are not answered.</summary>
    private const int MaxPongs = 16;

    /// <summary>Maximum number of queued refusals. The session ends when the peer opens more streams without reading the refusals.</summary>
    private const int MaxRefusals = 4_096;

    /// <summary>After this number of previously idle streams, a stream that sends continuously gets a turn.</summary>
    private const int MaxFreshInRow = 16;

    private readonly Queue<uint> _pongs = new(MaxPongs);
    private readonly Queue<uint> _refusals = new();
    private readonly StreamList _fresh = new();
    private readonly StreamList _backlogged = new();
    private PingRequest? _ping;
    private YamuxErrorCode? _goAway;
    private int _freshInRow;

    /// <summary>
    /// The number of the writer's current burst. It distinguishes streams that send occasionally from those that send continuously.
    /// </summary>
    public long Burst { get; private set; }

    /// <summary>Whether the session ends with a go-away after all other frames.</summary>
    public bool HasGoAway => _goAway is not null;

    public bool IsEmptyButForGoAway => _pongs.Count == 0 && _refusals.Count == 0 && _ping is null && _fresh.IsEmpty && _backlogged.IsEmpty;

    public void BeginBurst() => Burst++;

    public void AddPong(uint value)
    {
        if (_pongs.Count < MaxPongs)
            _pongs.Enqueue(value);
    }

    public void AddPing(PingRequest ping) => _ping = ping;

    /// <summary>Queues a ping again, unless it is still queued. The round trip is measured from its first sending.</summary>
    public void RepeatPing(PingRequest ping) => _ping ??= new(ping.Value, ping.QueuedAt);

    public void AddGoAway(YamuxErrorCode code) => _goAway ??= code;

    /// <returns>False when too many refusals are queued, because the peer does not read them.</returns>
    public bool TryAddRefusal(uint streamId)
    {
        if (_refusals.Count >= MaxRefusals)
            return false;

        _refusals.Enqueue(streamId);
        return true;
    }

    /// <summary>Queues a stream. Streams that have sent in the last burst come after the others.</summary>
    public void Add(YamuxStream stream)
    {
        if (stream.Links.List is null)
            (stream.LastBurst >= Burst - 1 ? _backlogged : _fresh).Add(stream);
    }

    public static void Remove(YamuxStream stream) => stream.Links.List?.Remove(stream);

    /// <summary>Takes the next frame that does not belong to a stream.</summary>
    public bool TryTakeControl(TimeProvider time, out FrameHeader frame)
    {
        frame = default;
        if (_pongs.TryDequeue(out var value))
        {
            frame = new(FrameType.Ping, FrameFlags.Ack, 0, value);
        }
        else if (_ping is { } ping)
        {
            _ping = null;
            ping.SentAt = time.GetTimestamp();
            frame = new(FrameType.Ping, FrameFlags.Syn, 0, ping.Value);
        }
        else if (_refusals.TryDequeue(out var streamId))
        {
            frame = new(FrameType.WindowUpdate, FrameFlags.Rst, streamId, (uint)YamuxErrorCode.ResourceLimitExceeded);
        }
        else
        {
            return false;
        }

        return true;
    }

    /// <summary>
    /// Takes the next stream. Previously idle streams come first, so that a heartbeat waits for at most one frame of a large transfer.
    /// </summary>
    public YamuxStream? TakeStream()
    {
        var takeFresh = !_fresh.IsEmpty && (_freshInRow < MaxFreshInRow || _backlogged.IsEmpty);
        _freshInRow = takeFresh ? _freshInRow + 1 : 0;
        return (takeFresh ? _fresh : _backlogged).Take();
    }

    /// <summary>Takes the go-away, which is always the last frame.</summary>
    public bool TryTakeGoAway(out FrameHeader frame)
    {
        frame = new(FrameType.GoAway, FrameFlags.None, 0, (uint)_goAway.GetValueOrDefault());
        var had = _goAway is not null;
        _goAway = null;
        return had;
    }

    /// <summary>Removes everything except the go-away, because the session has ended.</summary>
    public void Clear()
    {
        _pongs.Clear();
        _refusals.Clear();
        _ping = null;
        while (_fresh.Take() is not null || _backlogged.Take() is not null)
        {
        }
    }
}

/// <summary>
/// A linked queue of streams. Each stream is in at most one list and contains its own links. A stream that is reset leaves its list immediately, so
/// the number of open streams limits the length of a list. Guarded by the session's gate.
/// </summary>
internal sealed class StreamList
{
    private YamuxStream? _first;
    private YamuxStream? _last;

    public bool IsEmpty => _first is null;

    public void Add(YamuxStream stream)
    {
        ref var links = ref stream.Links;
        links = new() { List = this, Previous = _last };
        if (_last is null)
            _first = stream;
        else
            _last.Links.Next = stream;
        _last = stream;
    }

    public YamuxStream? Take()
    {
        var stream = _first;
        if (stream is not null)
            Remove(stream);
        return stream;
    }

    public void Remove(YamuxStream stream)
    {
        ref var links = ref stream.Links;
        if (links.Previous is null)
            _first = links.Next;
        else
            links.Previous.Links.Next = links.Next;
        if (links.Next is null)
            _last = links.Previous;
        else
            links.Next.Links.Previous = links.Previous;
        links = default;
    }

    /// <summary>The position of a stream in a list.</summary>
    internal struct Place
    {
        public StreamList? List;
        public YamuxStream? Previous;
        public YamuxStream? Next;
    }
}
