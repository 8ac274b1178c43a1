namespace Orleans.Replication.Benchmarks.Archive;

// The command 'jobs' compiles this file too, and exchanges these records with the archive's processes as JSON.

/// <summary>The indexes and triggers that the silos declare.</summary>
internal enum Rules
{
    None,

    /// <summary>Two indexes of the documents.</summary>
    Indexes,

    /// <summary>A trigger that converts each document.</summary>
    Conversion,

    /// <summary>The rules of each <see cref="WriteKind"/>, and an outbox.</summary>
    Writes,
}

/// <summary>What a write means for the rule of its state.</summary>
internal enum WriteKind
{
    Plain,
    FalseCondition,
    NewDueTime,
    SameUniqueKey,
    NewPlainKey,
    NewUniqueKey,
}

/// <summary>What a silo is asked to do. Each is answered with a number.</summary>
internal enum Work
{
    /// <summary>Writes the state of a new grain.</summary>
    FirstCall,

    /// <summary>Writes the file <see cref="ArchivePlan.LinesFile"/> for an import.</summary>
    WriteLines,

    /// <summary>Begins to write 100 other states a second, whether or not the earlier writes have ended.</summary>
    BeginOtherWrites,

    /// <summary>The answer is the 99th percentile of their times, in milliseconds.</summary>
    EndOtherWrites,

    /// <summary>Waits until both indexes answer, and checks their hits.</summary>
    AwaitIndexes,

    /// <summary>The answer is how often the selectors of both indexes have run in this process.</summary>
    CountSelections,
    AwaitConversion,
    FillQueue,
    DrainQueue,

    /// <summary>Lets 200 grains of a <see cref="WriteKind"/> write their states.</summary>
    Write,

    /// <summary>The answer is the median of the milliseconds from the end of a write to the call of its outbox.</summary>
    SendMessages,
}

internal sealed record ArchiveRequest(Work Work, int Count = 0, WriteKind Kind = WriteKind.Plain);

/// <param name="Ports">For each silo, its ports for Raft and for Orleans.</param>
internal sealed record ArchivePlan(string Folder, int[][] Ports, string Token, Rules Rules)
{
    public const string Answer = "answer ";
    public const string DocumentType = "document";

    /// <summary>The other writes of this time do not count, because they activate their grains and compile their code.</summary>
    public const int WarmUpSeconds = 3;

    public string LinesFile => Path.Combine(Folder, "documents.jsonl");
}
