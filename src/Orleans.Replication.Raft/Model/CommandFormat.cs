using System.Buffers.Binary;
using System.Text;

namespace Orleans.Replication.Raft.Model;

/// <summary>
/// A command in the format of the log. The member that proposes the command encodes it once, and the leader copies the bytes.
/// <code>
/// kind u8, session u64, sequence u64, floor varint, table (varint length + UTF-8), key (varint length + bytes),
/// expected version varint (0: no condition, else version + 1), payload (varint length + bytes),
/// and the ticket (varint length + bytes), if there is one
/// </code>
/// </summary>
internal readonly struct CommandFormat
{
    public const int MaxKeyBytes = 64 << 10;
    private const int FixedBytes = 1 + 8 + 8;

    public required CommandKind Kind { get; init; }

    /// <summary>The session's id; 0 for a command that opens a session.</summary>
    public required ulong Session { get; init; }

    /// <summary>The command's number in its session, from 1. For a command that opens a session, this is a nonce.</summary>
    public required ulong Sequence { get; init; }

    /// <summary>All commands of the session with a lower number are finished, so their results can be deleted (SAFETY 7).</summary>
    public required ulong Floor { get; init; }

    public ReadOnlyMemory<byte> Table { get; init; }

    public ReadOnlyMemory<byte> Key { get; init; }

    public long? ExpectedVersion { get; init; }

    public ReadOnlyMemory<byte> Payload { get; init; }

    /// <inheritdoc cref="Command.Ticket"/>
    public ReadOnlyMemory<byte> Ticket { get; init; }

    /// <summary>Encodes a command that opens a session.</summary>
    public static byte[] EncodeOpenSession(ulong nonce) =>
        Encode(CommandKind.OpenSession, session: 0, nonce, floor: 0, new Command(string.Empty, default, default));

    /// <summary>Encodes a command of a session.</summary>
    public static byte[] EncodeApply(ulong session, ulong sequence, ulong floor, in Command command) =>
        Encode(CommandKind.Apply, session, sequence, floor, command);

    /// <exception cref="LogFormatException">The bytes are not a valid command.</exception>
    public static CommandFormat Decode(ReadOnlyMemory<byte> source)
    {
        var cursor = new SpanCursor(source);
        var kind = (CommandKind)cursor.ReadByte();
        if (kind is not (CommandKind.Apply or CommandKind.OpenSession))
            throw new LogFormatException($"The kind of command {(byte)kind} is unknown to this version.");
        var session = cursor.ReadUInt64();
        var sequence = cursor.ReadUInt64();
        var floor = cursor.ReadVarint();
        var table = cursor.ReadBytes();
        var key = cursor.ReadBytes();
        var expected = cursor.ReadVarint();
        var payload = cursor.ReadBytes();
        var ticket = cursor.AtEnd ? default(ReadOnlyMemory<byte>?) : cursor.ReadBytes();
        if (!cursor.AtEnd || ticket is { IsEmpty: true })
            throw new LogFormatException("A command is followed by unexpected bytes.");
        if (key.Length > MaxKeyBytes || expected > 1UL + long.MaxValue)
            throw new LogFormatException("A command's key or expected version is out of range.");
        return new CommandFormat
        {
            Kind = kind,
            Session = session,
            Sequence = sequence,
            Floor = floor,
            Table = table,
            Key = key,
            ExpectedVersion = expected == 0 ? null : (long)(expected - 1),
            Payload = payload,
            Ticket = ticket.GetValueOrDefault(),
        };
    }

    private static byte[] Encode(CommandKind kind, ulong session, ulong sequence, ulong floor, in Command command)
    {
        var tableLength = Encoding.UTF8.GetByteCount(command.Table);
        var expected = command.ExpectedVersion is { } version ? (ulong)version + 1 : 0;
        var ticketBytes = command.Ticket.IsEmpty ? 0 : Leb128.BytesOf((ulong)command.Ticket.Length) + command.Ticket.Length;
        var buffer = GC.AllocateUninitializedArray<byte>(FixedBytes + Leb128.BytesOf(floor) + ticketBytes
            + Leb128.BytesOf((ulong)tableLength) + tableLength + Leb128.BytesOf((ulong)command.Key.Length) + command.Key.Length
            + Leb128.BytesOf(expected) + Leb128.BytesOf((ulong)command.Payload.Length) + command.Payload.Length);
        buffer[0] = (byte)kind;
        BinaryPrimitives.WriteUInt64LittleEndian(buffer.AsSpan(1), session);
        BinaryPrimitives.WriteUInt64LittleEndian(buffer.AsSpan(9), sequence);
        var position = FixedBytes;
        position += Leb128.Write(buffer.AsSpan(position), floor);
        position += Leb128.Write(buffer.AsSpan(position), (ulong)tableLength);
        position += Encoding.UTF8.GetBytes(command.Table, buffer.AsSpan(position));
        position += Leb128.Write(buffer.AsSpan(position), (ulong)command.Key.Length);
        command.Key.Span.CopyTo(buffer.AsSpan(position));
        position += command.Key.Length;
        position += Leb128.Write(buffer.AsSpan(position), expected);
        position += Leb128.Write(buffer.AsSpan(position), (ulong)command.Payload.Length);
        command.Payload.Span.CopyTo(buffer.AsSpan(position));
        if (ticketBytes > 0)
        {
            var ticket = buffer.AsSpan(buffer.Length - ticketBytes);
            command.Ticket.Span.CopyTo(ticket[Leb128.Write(ticket, (ulong)command.Ticket.Length)..]);
        }

        return buffer;
    }
}

/// <summary>The kind of a command in the log. The values are part of the format.</summary>
internal enum CommandKind : byte
{
    /// <summary>The command runs in a table, once for each session and sequence number.</summary>
    Apply = 0,

    /// <summary>The command opens a session. The session's id is the command's index. The sequence number is a nonce, which the proposer uses to find its own session.</summary>
    OpenSession = 1,
}
