namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// Divides a merge of all files into steps that need little free space. A step writes its result before it deletes its
/// files, so it needs at most their size.
/// </summary>
/// <remarks>
/// RocksDB keeps files in levels, with newer records above older ones. Each file of level 0 can span all keys, so RocksDB
/// merges them all at once. This plan first cuts them into small files in an empty level. Then it merges that level into
/// the next one, a few neighbouring files at a time.
/// </remarks>
/// <param name="start">The files at the start. Later writes do not prolong the merge.</param>
/// <param name="fileBytes">The size of new files.</param>
/// <param name="erases">True if no former value may stay, even if its file has to be rewritten for little space.</param>
internal sealed class MergePlan(IReadOnlyList<StateFile> start, long fileBytes, bool erases = false)
{
    public const int LastLevel = Levels - 1;

    private const int Levels = 7;

    /// <summary>The number of parts into which a file is cut if it overlaps too much.</summary>
    private const int Parts = 8;

    private readonly ulong _lastWrite = start.Select(file => file.LastWrite).DefaultIfEmpty().Max();
    private int _emptying;
    private MergeStep? _cut;
    private HashSet<string>? _leftOver;

    /// <summary>Returns the next step; null at the end. A step exceeds the limit only if it cannot be divided.</summary>
    /// <param name="files">The current files.</param>
    /// <param name="maxBytes">The limit for the files of the step.</param>
    public MergeStep? Next(IReadOnlyList<StateFile> files, long maxBytes)
    {
        var fresh = files.Where(file => file.Level == 0 && IsDue(file)).OrderBy(file => file.LastWrite).ToList();
        var levels = files.Where(file => file.Level > 0).GroupBy(file => file.Level).OrderBy(level => level.Key)
            .Select(level => level.OrderBy(file => file.FirstKey, ByteKeyComparer.Instance).ToList()).ToList();
        if (fresh.Count == 0)
        {
            var due = levels.FindIndex(level => level.Exists(IsDue));
            return due < 0 ? null
                : due == levels.Count - 1 ? RewriteLeftOver(levels[due], maxBytes)
                : MergeDown([.. levels[due].SkipWhile(file => !IsDue(file))], levels[due + 1], maxBytes);
        }

        // Levels of similar size are merged first. So a record is written a few times, not once for each new file.
        var top = levels is [[var first, ..], ..] ? first.Level : Levels;
        if (levels.Count > 1 && (top == 1 || top == _emptying || 3 * BytesOf(levels[0]) >= 2 * BytesOf(levels[1])))
        {
            _emptying = top;
            return MergeDown(levels[0], levels[1], maxBytes);
        }

        _emptying = 0;
        return top == 1 ? new([levels[0][0]], Levels - 1, fileBytes) : new(FirstWithin(fresh, maxBytes), top - 1, fileBytes);
    }

    private static long BytesOf(IEnumerable<StateFile> files) => files.Sum(file => file.Bytes);

    private static List<StateFile> FirstWithin(List<StateFile> files, long maxBytes) =>
        [.. files.TakeWhile((file, i) => (maxBytes -= file.Bytes) >= 0 || i == 0)];

    private static int Compare(byte[] one, byte[] other) => one.AsSpan().SequenceCompareTo(other);

    private bool IsDue(StateFile file) => file.FirstWrite <= _lastWrite;

    private MergeStep MergeDown(List<StateFile> upper, List<StateFile> lower, long maxBytes)
    {
        var (first, step) = (upper[0], StepOf(1));

        // A small file with deletions can overlap the whole level. If a cut had no effect, the next one is finer.
        if (step.Bytes > maxBytes && Compare(first.FirstKey, first.LastKey) < 0
            && (step.Files.Count > 2 || (first.Bytes > fileBytes / 2 && first.Bytes <= maxBytes)))
        {
            var isRepeated = _cut is { Files: [var cut] } && cut.Name != first.Name && cut.Level == first.Level
                && Compare(cut.FirstKey, first.FirstKey) == 0 && Compare(cut.LastKey, first.LastKey) == 0;
            return _cut = new([first], first.Level, (isRepeated ? _cut!.FileBytes : first.Bytes) / Parts);
        }

        // A step that is too large anyway takes all deletions for its file. Then its result may still fit.
        var limit = step.Bytes > maxBytes ? step.Bytes + (fileBytes / Parts) : maxBytes;
        for (var count = 2; count <= upper.Count && StepOf(count) is var larger && larger.Bytes <= limit; count++)
            step = larger;
        return step;

        MergeStep StepOf(int count)
        {
            var (from, to) = (upper[0].FirstKey, upper[count - 1].LastKey);
            var below = lower.Where(file => Compare(file.LastKey, from) >= 0 && Compare(file.FirstKey, to) <= 0);
            return new([.. upper.Take(count), .. below], lower[0].Level, fileBytes);
        }
    }

    /// <summary>
    /// Rewrites some files of the last level once, the smallest first: those with deletions that a reader has needed, and those
    /// that are too large for a later merge with less space. An erasure also rewrites each file that may have a former value.
    /// </summary>
    private MergeStep? RewriteLeftOver(List<StateFile> last, long maxBytes)
    {
        _leftOver ??= [.. last.Where(file => file.HasDeletions || file.Bytes > 3 * fileBytes || MustErase(file)).Select(file => file.Name)];
        var due = last.Where(file => _leftOver.Contains(file.Name) && (file.Bytes <= maxBytes || MustErase(file)));
        return due.MinBy(file => file.Bytes) is { } next ? new([next], next.Level, fileBytes) : null;
    }

    /// <summary>RocksDB sets the sequence numbers in the last level to 0, unless a reader needs a former value of some key.</summary>
    private bool MustErase(StateFile file) => erases && file.LastWrite > 0 && IsDue(file);
}

/// <summary>A file of the database. The writes are RocksDB's sequence numbers.</summary>
internal sealed record StateFile(
    string Name, int Level, long Bytes, byte[] FirstKey, byte[] LastKey, ulong FirstWrite, ulong LastWrite, bool HasDeletions);

/// <summary>Merges files into a level, as new files of about <paramref name="FileBytes"/>; with 0, one for each key.</summary>
internal sealed record MergeStep(IReadOnlyList<StateFile> Files, int Level, long FileBytes)
{
    public long Bytes => Files.Sum(file => file.Bytes);

    /// <summary>The end of the keys that move down.</summary>
    public byte[] LastKey => Files.Last(file => file.Level == Files[0].Level).LastKey;

    /// <summary>False if a file of the step was merged or moved.</summary>
    public bool IsPossibleIn(IReadOnlyList<StateFile> current) =>
        Files.All(file => current.Any(other => other.Name == file.Name && other.Level == file.Level));
}

/// <summary>What the reserve of a disk means for merges.</summary>
/// <param name="ReserveBytes">The reserve; 0 for none.</param>
/// <param name="DiskBytes">The size of the disk.</param>
internal readonly record struct MergeLimits(long ReserveBytes, long DiskBytes)
{
    /// <summary>RocksDB's default.</summary>
    private const long MaxFileBytes = 64 << 20;

    /// <summary>The approximate maximum size of one merge of RocksDB.</summary>
    private const long MaxMergeBytes = 1L << 30;

    private const long MinFileBytes = 2 << 20;

    /// <summary>A snapshot with too many files cannot be sent. So a large disk with a small reserve gets larger ones.</summary>
    private const int FilesOnFullDisk = 32 << 10;

    /// <summary>The size of merged files. Several must fit into the reserve, and RocksDB makes some twice as large.</summary>
    public long FileBytes => ReserveBytes == 0
        ? MaxFileBytes
        : Math.Clamp(Math.Max(ReserveBytes / 8, DiskBytes / FilesOnFullDisk), MinFileBytes, MaxFileBytes);

    /// <summary>The size of the files of one step, and the limit for a write buffer, which becomes one file.</summary>
    public long StepBytes => 4 * FileBytes;

    /// <summary>True if the reserve stays free while RocksDB merges by itself, and a snapshot keeps the former files.</summary>
    public bool AllowsAutomatic(long freeBytes, long stateBytes) =>
        ReserveBytes == 0 || freeBytes > (ReserveBytes * 3 / 2) + Math.Min(stateBytes, MaxMergeBytes);
}
