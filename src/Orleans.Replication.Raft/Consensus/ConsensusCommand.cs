using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Consensus;

/// <summary>
/// A change of an agreed state, as it is sent to the leader. The log holds the records that it changes.
/// <code>version u8, kind u8, ticket 16 bytes, kept revisions varint, revision varint, body to the end</code>
/// </summary>
/// <param name="Kind">The kind of change.</param>
/// <param name="Ticket">
/// Identifies the caller that waits for the result (<see cref="WaitingCallers"/>) on the proposing member. Not stored in the state.
/// </param>
/// <param name="KeptRevisions">The number of revisions to keep from now on. It is part of the command, so that all members have equal states even if their settings differ.</param>
/// <param name="Revision">The revision to roll back to. Only for <see cref="ConsensusCommandKind.Rollback"/>; otherwise 0.</param>
/// <param name="Body">The encoded state or operation; empty for <see cref="ConsensusCommandKind.Rollback"/>.</param>
internal readonly record struct ConsensusCommand(
    ConsensusCommandKind Kind, Guid Ticket, int KeptRevisions, long Revision, ReadOnlyMemory<byte> Body)
{
    public const byte Version = 1;

    public const int MaxKeptRevisions = 10_000;

    private const int TicketBytes = 16;
    private const int MaxHeaderBytes = 1 + 1 + TicketBytes + 10 + 10;

    public byte[] Encode()
    {
        Span<byte> header = stackalloc byte[MaxHeaderBytes];
        header[0] = Version;
        header[1] = (byte)Kind;
        Ticket.TryWriteBytes(header[2..]);
        var length = 2 + TicketBytes;
        length += Leb128.Write(header[length..], (ulong)KeptRevisions);
        length += Leb128.Write(header[length..], (ulong)Revision);
        return [.. header[..length], .. Body.Span];
    }

    /// <exception cref="LogFormatException">The bytes are not a valid command, or have another format version.</exception>
    public static ConsensusCommand Decode(ReadOnlyMemory<byte> source)
    {
        var cursor = new SpanCursor(source);
        var version = cursor.ReadByte();
        if (version != Version)
            throw new LogFormatException($"A consensus command has format version {version}; this software supports version {Version}. Update this member.");
        var kind = (ConsensusCommandKind)cursor.ReadByte();
        if (kind is < ConsensusCommandKind.SetState or > ConsensusCommandKind.RollbackTo)
            throw new LogFormatException($"A consensus command has the unknown kind {(byte)kind}. Update this member.");
        var ticket = new Guid(cursor.Take(TicketBytes).Span);
        var kept = cursor.ReadVarint();
        var revision = cursor.ReadVarint();
        if (kept is 0 or > MaxKeptRevisions || revision > long.MaxValue)
            throw new LogFormatException($"A consensus command is damaged: it keeps {kept} revisions and contains revision {revision}.");
        return new(kind, ticket, (int)kept, (long)revision, cursor.Rest);
    }
}

/// <summary>The kind of a <see cref="ConsensusCommand"/>. The numbers are stored in the log: never reuse one.</summary>
internal enum ConsensusCommandKind : byte
{
    /// <summary>Replaces the state by the body.</summary>
    SetState = 1,

    /// <summary>Applies the operation in the body to the state.</summary>
    Operation = 2,

    /// <summary>Makes the state of an earlier revision the newest state (<see cref="ConsensusCommand.Revision"/>).</summary>
    Rollback = 3,

    /// <summary>Replaces the state by the body, even if the current state is inconsistent.</summary>
    RollbackTo = 4,
}

/// <summary>
/// The table's response to a command.
/// <code>version u8, kind u8, revision varint</code>
/// </summary>
/// <param name="Kind">How the command ended.</param>
/// <param name="Revision">A revision number. Its meaning depends on the kind (<see cref="ConsensusReplyKind"/>).</param>
internal readonly record struct ConsensusReply(ConsensusReplyKind Kind, long Revision)
{
    private const byte Version = 1;

    public byte[] Encode()
    {
        Span<byte> reply = stackalloc byte[12];
        reply[0] = Version;
        reply[1] = (byte)Kind;
        return reply[..(2 + Leb128.Write(reply[2..], (ulong)Revision))].ToArray();
    }

    /// <exception cref="LogFormatException">The bytes are not a valid reply, or have another format version.</exception>
    public static ConsensusReply Decode(ReadOnlyMemory<byte> source)
    {
        var cursor = new SpanCursor(source);
        var version = cursor.ReadByte();
        if (version != Version)
            throw new LogFormatException($"A consensus reply has format version {version}; this software supports version {Version}.");
        return new((ConsensusReplyKind)cursor.ReadByte(), (long)cursor.ReadVarint());
    }
}

/// <summary>The result of a command. The numbers are stored on disk: never reuse one.</summary>
internal enum ConsensusReplyKind : byte
{
    /// <summary>The command created a new revision.</summary>
    Agreed = 1,

    /// <summary>The operation threw an exception, and the state is inconsistent now. The revision is the last one before the operation.</summary>
    Failed = 2,

    /// <summary>The state was inconsistent already, and nothing was changed. The revision is the newest one.</summary>
    Inconsistent = 3,

    /// <summary>The revision for the rollback is not kept any more, and nothing was changed. The revision is the oldest one that is kept.</summary>
    NotKept = 4,
}
