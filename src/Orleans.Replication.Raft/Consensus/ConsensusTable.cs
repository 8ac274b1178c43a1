using System.Buffers;
using System.Buffers.Binary;
using System.Text;
using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Consensus;

/// <summary>The replicated table of a consensus. It stores the head and the last revisions.</summary>
internal sealed class ConsensusTable(string name, RunConsensusOperation run) : IReplicatedTable, IPipelinedTable
{
    private const int MaxFailureChars = 1_024;

    public string Name => name;

    public WaitingCallers Pending { get; } = new();

    public CommandOutcome Apply(in CommandContext context, IStateTransaction state)
    {
        var command = ConsensusCommand.Decode(context.Payload);
        var head = ConsensusHead.Read(state);
        switch (command.Kind)
        {
            case ConsensusCommandKind.Rollback:
                return RevisionRecord.Read(state, command.Revision) is { } earlier
                    ? Agree(command, head, new(RevisionKind.Rollback, context.Timestamp, earlier.State), state)
                    : CommandOutcome.Rejected(new ConsensusReply(ConsensusReplyKind.NotKept, head.Oldest).Encode());
            case ConsensusCommandKind.RollbackTo:
                return Agree(command, head, new(RevisionKind.Rollback, context.Timestamp, command.Body), state);
            case var _ when head.IsInconsistent:
                return CommandOutcome.Rejected(new ConsensusReply(ConsensusReplyKind.Inconsistent, head.Newest).Encode());
            case ConsensusCommandKind.SetState:
                return Agree(command, head, new(RevisionKind.State, context.Timestamp, command.Body), state);
            default:
                return ApplyOperation(context, command, head, state);
        }
    }

    /// <summary>Gives a new revision to the caller on this member that waits for it.</summary>
    public void Changed(in RecordChange change)
    {
        if (change.Value is { } value && ConsensusKeys.IsRevision(change.Key))
            Pending.Set(new Guid(change.Note.Span), RevisionRecord.Decode(value.IsSingleSegment ? value.First : value.ToArray()));
    }

    private CommandOutcome ApplyOperation(in CommandContext context, in ConsensusCommand command, in ConsensusHead head, IStateTransaction state)
    {
        var current = head.Newest == 0 ? null : (ReadOnlyMemory<byte>?)RevisionRecord.Read(state, head.Newest)!.Value.State;
        var outcome = run(current, command.Body, new ApplyContext(head.Newest + 1, context.Timestamp, context.Seed));
        if (outcome.Failure is null)
            return Agree(command, head, new(RevisionKind.Operation, context.Timestamp, outcome.State), state);

        var failure = $"{outcome.Failure.GetType()}: {outcome.Failure.Message}";
        state.Put(ConsensusKeys.Head, (head with { FailedAt = context.Index, Failure = failure[..Math.Min(failure.Length, MaxFailureChars)] }).Encode());
        return CommandOutcome.Ok(new ConsensusReply(ConsensusReplyKind.Failed, head.Newest).Encode());
    }

    private CommandOutcome Agree(in ConsensusCommand command, in ConsensusHead head, in RevisionRecord record, IStateTransaction state)
    {
        var revision = head.Newest + 1;
        var oldest = Math.Max(Math.Max(head.Oldest, 1), revision - command.KeptRevisions + 1);
        Span<byte> key = stackalloc byte[ConsensusKeys.RevisionBytes];
        for (var dropped = Math.Max(head.Oldest, 1); dropped < oldest; dropped++)
            state.Delete(ConsensusKeys.Revision(dropped, key));
        state.Put(ConsensusKeys.Revision(revision, key), record.Encode());
        state.Put(ConsensusKeys.Head, new ConsensusHead(revision, oldest, 0, string.Empty).Encode());
        return CommandOutcome.Ok(new ConsensusReply(ConsensusReplyKind.Agreed, revision).Encode()) with { Note = command.Ticket.ToByteArray() };
    }
}

/// <summary>The result of an operation: the encoded new state, or the exception.</summary>
internal readonly record struct OperationOutcome(ReadOnlyMemory<byte> State, Exception? Failure);

/// <summary>Decodes the state and the operation, and applies the operation.</summary>
/// <param name="state">The encoded state; null if there is no state yet.</param>
/// <param name="operation">The encoded operation.</param>
/// <param name="context">The revision, the time and the random seed for the operation.</param>
internal delegate OperationOutcome RunConsensusOperation(ReadOnlyMemory<byte>? state, ReadOnlyMemory<byte> operation, in ApplyContext context);

/// <summary>Distinguishes errors of an operation from problems of the process in which it runs. A problem of the process rejects the command, and the state stays consistent.</summary>
internal static class LocalFailure
{
    /// <summary>True if the error comes from this process: it has no memory, or an assembly is missing or has another version. The operation may succeed on another leader.</summary>
    public static bool Is(Exception error) => error
        is OutOfMemoryException
        or InsufficientExecutionStackException
        or TypeLoadException
        or MissingMemberException
        or TypeInitializationException
        or BadImageFormatException
        or FileNotFoundException
        or FileLoadException
        or ThreadInterruptedException;
}

/// <summary>
/// The status of a consensus, stored in the record <see cref="ConsensusKeys.Head"/>.
/// <code>version u8, newest revision varint, oldest kept revision varint, index of the failed command varint (0: none), its error to the end</code>
/// </summary>
/// <param name="Newest">The newest revision; 0 if there is none.</param>
/// <param name="Oldest">The oldest revision that is kept; 0 if there is none.</param>
/// <param name="FailedAt">The <see cref="CommandContext.Index"/> of the operation that made the state inconsistent; 0 while it is consistent.</param>
/// <param name="Failure">The type and the message of the exception that the operation threw; empty while the state is consistent.</param>
internal readonly record struct ConsensusHead(long Newest, long Oldest, long FailedAt, string Failure)
{
    public const byte Version = 1;

    public static ConsensusHead Empty { get; } = new(0, 0, 0, string.Empty);

    public bool IsInconsistent => FailedAt != 0;

    public byte[] Encode()
    {
        Span<byte> numbers = stackalloc byte[1 + 10 + 10 + 10];
        numbers[0] = Version;
        var length = 1;
        length += Leb128.Write(numbers[length..], (ulong)Newest);
        length += Leb128.Write(numbers[length..], (ulong)Oldest);
        length += Leb128.Write(numbers[length..], (ulong)FailedAt);
        return [.. numbers[..length], .. Encoding.UTF8.GetBytes(Failure)];
    }

    /// <exception cref="LogFormatException">The record is damaged, or has another format version.</exception>
    public static ConsensusHead Read(IStateReader state)
    {
        if (!state.TryGet(ConsensusKeys.Head, out var record))
            return Empty;
        var cursor = new SpanCursor(record.Value);
        var version = cursor.ReadByte();
        if (version != Version)
            throw new LogFormatException($"The head record of a consensus has format version {version}; this software supports version {Version}. Update this member.");
        return new((long)cursor.ReadVarint(), (long)cursor.ReadVarint(), (long)cursor.ReadVarint(), Encoding.UTF8.GetString(cursor.Rest.Span));
    }
}

/// <summary>
/// One revision of the agreed state, in the format of the disk.
/// <code>version u8, kind u8, group's time in ticks i64, encoded state to the end</code>
/// </summary>
internal readonly record struct RevisionRecord(RevisionKind Kind, DateTimeOffset Timestamp, ReadOnlyMemory<byte> State)
{
    public const byte Version = 1;

    private const int HeaderBytes = 1 + 1 + sizeof(long);

    public byte[] Encode()
    {
        var record = new byte[HeaderBytes + State.Length];
        record[0] = Version;
        record[1] = (byte)Kind;
        BinaryPrimitives.WriteInt64LittleEndian(record.AsSpan(2), Timestamp.UtcTicks);
        State.Span.CopyTo(record.AsSpan(HeaderBytes));
        return record;
    }

    /// <summary>Reads a revision; null if it is not kept any more.</summary>
    /// <exception cref="LogFormatException">The record is damaged, or has another format version.</exception>
    public static RevisionRecord? Read(IStateReader state, long revision)
    {
        Span<byte> key = stackalloc byte[ConsensusKeys.RevisionBytes];
        return state.TryGet(ConsensusKeys.Revision(revision, key), out var record) ? Decode(record.Value) : null;
    }

    /// <exception cref="LogFormatException">The record is damaged, or has another format version.</exception>
    public static RevisionRecord Decode(ReadOnlyMemory<byte> record)
    {
        var cursor = new SpanCursor(record);
        var version = cursor.ReadByte();
        if (version != Version)
            throw new LogFormatException($"A revision of a consensus has format version {version}; this software supports version {Version}. Update this member.");
        return new((RevisionKind)cursor.ReadByte(), new DateTimeOffset(cursor.ReadInt64(), TimeSpan.Zero), cursor.Rest);
    }
}

/// <summary>The keys of a consensus: <c>h</c> for the <see cref="ConsensusHead"/>, and <c>r</c> with a big-endian number for each <see cref="RevisionRecord"/>.</summary>
internal static class ConsensusKeys
{
    public const int RevisionBytes = 1 + sizeof(long);

    private static readonly byte[] HeadKey = "h"u8.ToArray();

    public static ReadOnlySpan<byte> Head => HeadKey;

    /// <summary>The key of every command. So a caller that watches this record is notified of every change.</summary>
    public static ReadOnlyMemory<byte> HeadMemory => HeadKey;

    /// <summary>True if the key belongs to a revision.</summary>
    public static bool IsRevision(ReadOnlySpan<byte> key) => key.Length == RevisionBytes && key[0] == (byte)'r';

    /// <summary>Writes the key of a revision.</summary>
    public static ReadOnlySpan<byte> Revision(long revision, Span<byte> destination)
    {
        destination[0] = (byte)'r';
        BinaryPrimitives.WriteInt64BigEndian(destination[1..], revision);
        return destination[..RevisionBytes];
    }
}
