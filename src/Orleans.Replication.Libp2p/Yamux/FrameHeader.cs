using System.Buffers.Binary;
using System.IO.Pipelines;

namespace Orleans.Replication.Libp2p.Yamux;

/// <summary>
/// The header of a frame: 12 bytes, big endian. Version 0 (1 byte), type (1), flags (2), stream id (4), length (4). Only data frames have a body. In
/// other frames, the length field contains the frame's value.
/// </summary>
internal readonly record struct FrameHeader(FrameType Type, FrameFlags Flags, uint StreamId, uint Length)
{
    public const int Size = 12;
    public const byte Version = 0;

    /// <exception cref="YamuxProtocolException">The version or the type is unknown.</exception>
    public static FrameHeader Read(ReadOnlySpan<byte> source)
    {
        if (source[0] != Version)
            throw new YamuxProtocolException($"Received a frame of yamux version {source[0]}; only version {Version} is supported.");
        if (source[1] > (byte)FrameType.GoAway)
            throw new YamuxProtocolException($"Received a frame of the unknown type {source[1]}.");

        return new(
            (FrameType)source[1],
            (FrameFlags)BinaryPrimitives.ReadUInt16BigEndian(source[2..]),
            BinaryPrimitives.ReadUInt32BigEndian(source[4..]),
            BinaryPrimitives.ReadUInt32BigEndian(source[8..]));
    }

    public static void Write(PipeWriter output, in FrameHeader header)
    {
        header.Write(output.GetSpan(Size));
        output.Advance(Size);
    }

    public void Write(Span<byte> destination)
    {
        destination[0] = Version;
        destination[1] = (byte)Type;
        BinaryPrimitives.WriteUInt16BigEndian(destination[2..], (ushort)Flags);
        BinaryPrimitives.WriteUInt32BigEndian(destination[4..], StreamId);
        BinaryPrimitives.WriteUInt32BigEndian(destination[8..], Length);
    }
}

/// <summary>The type of a frame (second byte of its header).</summary>
internal enum FrameType : byte
{
    Data = 0,
    WindowUpdate = 1,
    Ping = 2,
    GoAway = 3,
}

/// <summary>The flags of a frame. Data frames and window updates can have all flags, pings only the first two. Unknown flags are ignored.</summary>
[Flags]
internal enum FrameFlags : ushort
{
    None = 0,

    /// <summary>Opens the stream. On a ping: a request.</summary>
    Syn = 1,

    /// <summary>Acknowledges the stream. On a ping: an answer.</summary>
    Ack = 2,

    /// <summary>The sender will send no more data on the stream.</summary>
    Fin = 4,

    /// <summary>Ends the stream immediately in both directions.</summary>
    Rst = 8,
}

/// <summary>
/// Why a session ends (in the length field of a go-away frame) or a stream was reset (in the length field of a frame with the RST flag). The first
/// three codes are defined by yamux, the others by go-libp2p. A peer may send any value.
/// </summary>
internal enum YamuxErrorCode : uint
{
    Normal = 0,
    ProtocolError = 1,
    InternalError = 2,
    NegotiationFailed = 0x1001,
    ResourceLimitExceeded = 0x1002,
    RateLimited = 0x1003,
    ProtocolViolation = 0x1004,
    Supplanted = 0x1005,
    GarbageCollected = 0x1006,
    Shutdown = 0x1007,
    Gated = 0x1008,
}
