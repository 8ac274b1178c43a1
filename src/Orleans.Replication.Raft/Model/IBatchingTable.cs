using System.Buffers;

namespace Orleans.Replication.Raft.Model;

/// <summary>
/// A table with batches. A batch is one command that carries several parts for one record, and has one stored answer. The
/// leader offers the parts of all waiting batches to the table at once (<see cref="CommandContext.Together"/>). If the
/// table rejects that, parts run alone, like ordinary commands.
/// </summary>
internal interface IBatchingTable : IReplicatedTable, IPipelinedTable
{
    /// <summary>Returns the number of parts; 0 for an ordinary or a malformed command.</summary>
    /// <param name="payload">The payload of a command.</param>
    /// <param name="parts">Receives the parts. They are invalid if the result is 0.</param>
    int Split(ReadOnlyMemory<byte> payload, List<ReadOnlyMemory<byte>>? parts = null);

    /// <summary>Returns the payload of the ordinary command for one part of a batch.</summary>
    ReadOnlyMemory<byte> Unpack(ReadOnlyMemory<byte> payload, ReadOnlyMemory<byte> part);
}

/// <summary>The parts of the waiting batches of one record, and the answers of those that have run.</summary>
/// <remarks>
/// The answer of a batch has <c>status u8, payload (bytes)</c> for its first parts. The others have not run, because
/// the entry was full or late. Their caller sends them again.
/// </remarks>
/// <param name="onBegin">Receives the number of each part before it runs.</param>
/// <param name="isLate">True when the entry should get no more parts.</param>
internal sealed class BatchRun(Action<int> onBegin, Func<bool> isLate)
{
    private const int MaxAnswerBytes = 256 << 10;

    private readonly ArrayBufferWriter<byte> _answers = new();
    private readonly List<int> _starts = [0];

    public List<ReadOnlyMemory<byte>> Parts { get; } = [];

    /// <summary>The first part without an answer.</summary>
    public int Next => _starts.Count - 1;

    /// <summary>The table may run the parts before this one together.</summary>
    public int End { get; set; }

    /// <summary>True if part <see cref="Next"/> has begun. After a rejection, it is the one that must run alone.</summary>
    public bool IsInPart { get; private set; }

    public int AnswerBytes => _answers.WrittenCount;

    /// <summary>True if no further part should begin.</summary>
    public bool IsOver => AnswerBytes > MaxAnswerBytes || isLate();

    /// <summary>Returns the results of the parts that have run. All have the version after the whole batch.</summary>
    public static List<CommandResult> ResultsIn(in CommandResult batch)
    {
        List<CommandResult> results = [];
        var answers = new SpanCursor(batch.Payload);
        while (!answers.AtEnd)
            results.Add(new((CommandStatus)answers.ReadByte(), batch.Version, answers.ReadBytes()));
        return results;
    }

    /// <summary>Returns the next part, and starts its time limit.</summary>
    public ReadOnlyMemory<byte> BeginPart()
    {
        IsInPart = true;
        onBegin(Next);
        return Parts[Next];
    }

    /// <summary>Ends the part that has begun.</summary>
    public void Answer(CommandStatus status, ReadOnlySpan<byte> payload)
    {
        _answers.Write([(byte)status]);
        _answers.WriteBytes(payload);
        _starts.Add(_answers.WrittenCount);
        IsInPart = false;
    }

    /// <summary>Drops the answers from a part on. A second run may give other results.</summary>
    public void Rewind(int part)
    {
        _starts.RemoveRange(part + 1, Next - part);

        // This keeps the bytes of the earlier answers.
        _answers.ResetWrittenCount();
        _answers.Advance(_starts[part]);
        IsInPart = false;
    }

    public ReadOnlyMemory<byte> AnswersOf(int first, int end) =>
        _answers.WrittenMemory[_starts[Math.Min(first, Next)].._starts[Math.Min(end, Next)]];
}
