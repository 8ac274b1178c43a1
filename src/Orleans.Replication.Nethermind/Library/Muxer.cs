using System.Buffers;
using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Connections;
using Nethermind.Libp2p.Core;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Nethermind.Library;

/// <summary>
/// The streams of a connection. The library's Yamux reads and writes its frames through this channel, which adds what it
/// lacks: resets, pings on demand, and a limit of streams.
/// </summary>
/// <remarks>
/// The library's table of streams is safe only in its read loop. So streams enter and leave the table between two frames:
/// for a stream of this side, the library reads a SYN that the peer has not sent, and its ACK is dropped.
/// </remarks>
/// <param name="link">The secured connection.</param>
/// <param name="isDialer">True when this side has dialled.</param>
/// <param name="maxInboundStreams">Further streams of the peer are reset.</param>
internal sealed class Muxer(PipeChannel link, bool isDialer, int maxInboundStreams) : IChannel
{
    /// <summary>The largest window that the library grants, and so the largest frame.</summary>
    private const int MaxFrameBytes = 16 * 1024 * 1024;

    /// <summary>A stream has few waiting frames. This many are answers to a peer that sends, but does not read.</summary>
    private const int MaxWaitingFrames = 64 * 1024;

    private readonly Lock _lock = new();
    private readonly Dictionary<uint, MuxedStream> _streams = [];
    private readonly ConcurrentQueue<(MuxedStream Stream, bool IsAdded)> _changes = new();
    private uint _nextId = isDialer ? 1u : 2u;
    private int _inboundStreams;
    private bool _isClosed;

    // Only the library's read loop uses these.
    private MuxedStream? _opening;
    private bool _bodyFollows;
    private Action? _onFirstFrame;

    /// <summary>The reason that the peer has given for closing the connection; null without one.</summary>
    public uint? GoAwayCode { get; private set; }

    public int StreamCount
    {
        get
        {
            lock (_lock)
                return _streams.Count;
        }
    }

    CancellationToken IChannel.CancellationToken => CancellationToken.None;

    public static byte[] Frame(FrameType type, FrameFlags flags, uint streamId = 0, uint length = 0)
    {
        var bytes = new byte[FrameHeader.Size];
        new FrameHeader(type, flags, streamId, length).Write(bytes);
        return bytes;
    }

    /// <summary>Runs until the connection ends.</summary>
    /// <param name="stack">The library.</param>
    /// <param name="onFirstFrame">Called before the first frame is handled, unless that closes the connection.</param>
    /// <param name="onStream">Receives each stream that the peer opens. Must not block.</param>
    public Task RunAsync(Stack stack, Action? onFirstFrame, Action<MuxedStream> onStream)
    {
        (link.MaxReadBytes, _onFirstFrame) = (MaxFrameBytes, onFirstFrame);
        return stack.MultiplexAsync(this, isDialer, () =>
        {
            var stream = _opening!;
            if (!IsOwn(stream.Id))
                onStream(stream);
            return stream;
        });
    }

    /// <exception cref="IOException">The connection is closed.</exception>
    public MuxedStream Open()
    {
        lock (_lock)
        {
            if (_nextId > int.MaxValue)
                _ = link.WriteEofAsync().AsTask(); // The next connection has new ids.
            if (_isClosed || _nextId > int.MaxValue)
                throw new ConnectionResetException("The connection is closed.");
            var stream = _streams[_nextId] = new MuxedStream(this, _nextId);
            _nextId += 2;
            _changes.Enqueue((stream, IsAdded: true));
            link.Interrupt();
            Send(FrameType.WindowUpdate, FrameFlags.Syn, stream.Id);
            return stream;
        }
    }

    public void Ping() => Send(FrameType.Ping, FrameFlags.Syn, streamId: 0);

    /// <summary>Removes a stream. Its later frames are dropped.</summary>
    public void Remove(MuxedStream stream, bool sendsReset)
    {
        lock (_lock)
        {
            if (!_streams.Remove(stream.Id))
                return;
            _inboundStreams -= IsOwn(stream.Id) ? 0 : 1;
            _changes.Enqueue((stream, IsAdded: false));
            if (sendsReset)
                Send(FrameType.WindowUpdate, FrameFlags.Rst, stream.Id);
        }
    }

    /// <summary>Fails all streams, and refuses new ones.</summary>
    public void Close()
    {
        MuxedStream[] streams;
        lock (_lock)
            (_isClosed, streams) = (true, [.. _streams.Values]);
        foreach (var stream in streams)
            stream.Lose();
    }

    async ValueTask<ReadResult> IReader.ReadAsync(int length, ReadBlockingMode blockingMode, CancellationToken token)
    {
        if (_bodyFollows)
        {
            _bodyFollows = false;
            return await link.ReadAsync(length, blockingMode, token).ConfigureAwait(false);
        }

        // The changes are checked after the wait: the next frame may be the answer to a stream that has just been opened.
        for (var canRead = false; ; canRead = await link.WaitToReadAsync().ConfigureAwait(false))
        {
            while (_changes.TryDequeue(out var change))
            {
                if (change.IsAdded)
                    return PipeChannel.Ok(Frame(FrameType.WindowUpdate, FrameFlags.Syn, (_opening = change.Stream).Id));
                change.Stream.Release();
            }

            if (canRead)
                break;
        }

        var read = await link.ReadAsync(FrameHeader.Size, token: token).ConfigureAwait(false);
        return read.Result == IOResult.Ok && link.WaitingWrites < MaxWaitingFrames
            ? Inspect(FrameHeader.Read(read.Data.FirstSpan))
            : ReadResult.Ended;
    }

    ValueTask<IOResult> IWriter.WriteAsync(ReadOnlySequence<byte> bytes, CancellationToken token)
    {
        var header = FrameHeader.Read(bytes.FirstSpan);
        if (header.StreamId == 0)
            return link.WriteAsync(bytes, token);

        MuxedStream? stream;
        ValueTask<IOResult> writing;
        lock (_lock)
        {
            if (!_streams.TryGetValue(header.StreamId, out stream) || (header.Flags == FrameFlags.Ack && IsOwn(header.StreamId)))
                return new(IOResult.Ok);
#pragma warning disable CA2012 // It is returned below. The write starts under the lock, so that no reset can overtake it.
            writing = link.WriteAsync(bytes, token);
#pragma warning restore CA2012
        }

        if (header.Flags.HasFlag(FrameFlags.Fin))
            stream.OnFinSent();
        return writing;
    }

    ValueTask<IOResult> IWriter.WriteEofAsync(CancellationToken token) => link.WriteEofAsync(token);

    /// <summary>Does not wait for a peer that does not read. The owner closes the connection when the library has ended.</summary>
    ValueTask IChannel.CloseAsync() => default;

    TaskAwaiter IChannel.GetAwaiter() => link.GetAwaiter();

    private bool IsOwn(uint streamId) => (streamId % 2 == 1) == isDialer;

    private void Send(FrameType type, FrameFlags flags, uint streamId) => _ = link.WriteAsync(new(Frame(type, flags, streamId))).AsTask();

    /// <summary>Returns the header as the library is to read it; the end if the peer has violated the protocol.</summary>
    private ReadResult Inspect(FrameHeader header)
    {
        var isOfStream = header.Type is FrameType.Data or FrameType.WindowUpdate;
        if (header.Type == FrameType.GoAway)
            GoAwayCode = header.Length;
        if (header.Type == FrameType.GoAway || isOfStream != (header.StreamId != 0))
            return ReadResult.Ended;
        Interlocked.Exchange(ref _onFirstFrame, null)?.Invoke();
        _bodyFollows = header is { Type: FrameType.Data, Length: > 0 };
        if (header.Length > MaxFrameBytes && _bodyFollows)
            return ReadResult.Ended;

        MuxedStream? stream;
        lock (_lock)
        {
            _streams.TryGetValue(header.StreamId, out stream);
            if (isOfStream && header.Flags.HasFlag(FrameFlags.Syn))
            {
                if (_isClosed || stream is not null || IsOwn(header.StreamId))
                    return ReadResult.Ended;
                if (_inboundStreams < maxInboundStreams)
                {
                    _streams[header.StreamId] = _opening = stream = new MuxedStream(this, header.StreamId);
                    _inboundStreams++;
                }
                else
                {
                    Send(FrameType.WindowUpdate, FrameFlags.Rst, header.StreamId);
                    header = header with { Flags = FrameFlags.None }; // The library skips a frame of an unknown stream.
                }
            }
        }

        if (isOfStream && header.Flags.HasFlag(FrameFlags.Rst))
        {
            stream?.Fail(new StreamResetException(_bodyFollows ? 0 : header.Length, isRemote: true), sendsReset: false);
            header = header with { Length = _bodyFollows ? header.Length : 0 }; // An error code is not a window.
        }

        return PipeChannel.Ok(Frame(header.Type, header.Flags, header.StreamId, header.Length));
    }
}
