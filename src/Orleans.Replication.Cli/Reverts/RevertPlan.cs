using System.IO.Hashing;
using Google.Protobuf;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Replication.Raft.Runtime;
using Orleans.Replication.Raft.Storage;
using Orleans.Runtime;

namespace Orleans.Replication.Cli;

/// <summary>What a revert does with an entry that differs between the backups.</summary>
internal enum RevertStep
{
    PutBack,
    Delete,

    /// <summary>It is as in the first backup already.</summary>
    Done,

    /// <summary>It stays, because it was written after the second backup.</summary>
    Changed,

    /// <inheritdoc cref="ChangedEntry.IsInDoubt"/>
    InDoubt,

    /// <summary>It stays, because another entry of its grain does.</summary>
    Kept,

    /// <summary>It was deleted or cleared, and does not come back.</summary>
    Deleted,

    /// <summary>It stays, because its members cannot go back exactly.</summary>
    NotExact,
}

internal static class RevertSteps
{
    /// <summary>Returns the first column of a dry run. <see cref="GrainList"/> reads these names.</summary>
    public static string NameOf(RevertStep step) => step switch
    {
        RevertStep.PutBack => "put back",
        RevertStep.Delete => "delete",
        RevertStep.Done => "done",
        RevertStep.Changed => "changed",
        RevertStep.Kept => "kept",
        RevertStep.Deleted => "deleted",
        RevertStep.NotExact => "not exact",
        _ => "in doubt",
    };

    /// <summary>Returns the columns with which each line of a dry run begins.</summary>
    public static string LineOf(RevertStep step, EntryId entry) =>
        $"{NameOf(step)}\t{ListedText.Of(entry.Grain)}\t{ListedText.Of(entry.Name)}\t{DataFiles.Printable(entry.Provider)}";
}

/// <param name="Entry">Has the etag that its write expects.</param>
/// <param name="Position">Its place in the <see cref="RevertPlan"/>.</param>
internal sealed record PlannedEntry(ChangedEntry Entry, RevertStep Step, long Position = 0)
{
    public bool Writes => Step is RevertStep.PutBack or RevertStep.Delete;
}

/// <summary>The entries of a revert with their steps, in a temporary file. Only hashes of grains are in memory.</summary>
internal sealed class RevertPlan(string? scratch) : IDisposable
{
    private readonly FileStream _file = ScratchSpace.CreateFile(scratch);
    private readonly long[] _counts = new long[Enum.GetValues<RevertStep>().Length];

    /// <summary>The grains with an entry that stays. Two with the same hash only make the revert keep both.</summary>
    private readonly HashSet<ulong> _staying = [];
    private readonly HashSet<ulong> _split = [];
    private long _length;

    /// <summary>The number of grains that <see cref="FindSplitGrains"/> has returned.</summary>
    public int SplitGrains => _split.Count;

    /// <summary>True if no selected entry differs between the backups.</summary>
    public bool IsEmpty => _length == 0;

    /// <summary>The number of entries with a step.</summary>
    public long this[RevertStep step] => _counts[(int)step];

    public void Add(PlannedEntry planned)
    {
        Invariant.Holds(_file.Position == _length, "A plan is read only when it is complete.");
        var message = planned.Entry.ToMessage().ToByteArray();
        _file.WriteByte((byte)planned.Step);
        _file.Write(BitConverter.GetBytes(message.Length));
        _file.Write(message);
        _length = _file.Position;
        Count(planned.Entry, planned.Step);
    }

    public PlannedEntry Read(long position)
    {
        Span<byte> start = stackalloc byte[1 + sizeof(int)];
        _file.Position = position;
        _file.ReadExactly(start);
        var message = new byte[BitConverter.ToInt32(start[1..])];
        _file.ReadExactly(message);
        return new(ChangedEntry.Of(RevertedEntry.Parser.ParseFrom(message)), (RevertStep)start[0], position);
    }

    /// <summary>Returns all entries. The caller may change steps meanwhile.</summary>
    public IEnumerable<PlannedEntry> ReadAll()
    {
        for (var position = 0L; position < _length;)
        {
            var planned = Read(position);
            position = _file.Position;
            yield return planned;
        }
    }

    /// <summary>Returns the positions of the entries to write, in batches that each have whole grains.</summary>
    public IEnumerable<List<long>> BatchByGrains(int batchEntries)
    {
        var sorted = new List<(ulong Grain, long Position)>((int)(this[RevertStep.PutBack] + this[RevertStep.Delete]));
        sorted.AddRange(ReadAll().Where(one => one.Writes).Select(one => (HashOf(one.Entry), one.Position)));
        sorted.Sort();
        List<long> batch = [];
        foreach (var (index, (grain, position)) in sorted.Index())
        {
            batch.Add(position);
            if (index + 1 < sorted.Count && (batch.Count < batchEntries || sorted[index + 1].Grain == grain))
                continue;
            batch.Sort();
            yield return batch;
            batch = [];
        }
    }

    public void Change(long position, RevertStep step)
    {
        var planned = Read(position);
        _counts[(int)planned.Step]--;
        _file.Position = position;
        _file.WriteByte((byte)step);
        Count(planned.Entry, step);
    }

    /// <summary>Counts entries to put back as done. An import reports only their number.</summary>
    public void CountAsDone(long entries)
    {
        _counts[(int)RevertStep.PutBack] -= entries;
        _counts[(int)RevertStep.Done] += entries;
    }

    /// <summary>True for a write to a grain of which another entry stays.</summary>
    public bool Splits(PlannedEntry planned) => planned.Writes && _staying.Contains(HashOf(planned.Entry));

    /// <summary>Returns the grains of which only a part goes back, unless an earlier call has returned them.</summary>
    public IEnumerable<GrainId> FindSplitGrains() =>
        ReadAll().Where(one => Splits(one) && _split.Add(HashOf(one.Entry))).Select(one => one.Entry.Id.Grain);

    public void Dispose() => _file.Dispose();

    private static ulong HashOf(ChangedEntry entry) => XxHash3.HashToUInt64(
        entry.Id.Grain.Key.AsSpan(), unchecked((long)XxHash3.HashToUInt64(entry.Id.Grain.Type.AsSpan())));

    private void Count(ChangedEntry entry, RevertStep step)
    {
        _counts[(int)step]++;
        if (step is RevertStep.Changed or RevertStep.InDoubt)
            _staying.Add(HashOf(entry));
    }
}
