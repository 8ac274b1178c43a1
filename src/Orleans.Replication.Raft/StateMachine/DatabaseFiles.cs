using System.Runtime.InteropServices;
using RocksDbSharp;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>Lists and merges single files of a database. Each merge is atomic, also in a power loss.</summary>
internal static unsafe class DatabaseFiles
{
    /// <summary>RocksDB's default. It ends a file only after a whole block.</summary>
    public const long BlockBytes = 4 << 10;

    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(10);

    private static Native Api => Native.Instance;

    public static IReadOnlyList<StateFile> List(RocksDb rocks)
    {
        var files = Api.rocksdb_livefiles(rocks.Handle);
        try
        {
            return [.. Enumerable.Range(0, Api.rocksdb_livefiles_count(files)).Select(Describe)];
        }
        finally
        {
            Api.rocksdb_livefiles_destroy(files);
        }

        StateFile Describe(int i) => new(
            Marshal.PtrToStringUTF8(Api.rocksdb_livefiles_name(files, i))!,
            Api.rocksdb_livefiles_level(files, i),
            (long)Api.rocksdb_livefiles_size(files, i),
            Copy(Api.rocksdb_livefiles_smallestkey(files, i, out var length), length),
            Copy(Api.rocksdb_livefiles_largestkey(files, i, out length), length),
            Api.rocksdb_livefiles_smallest_seqno(files, i),
            Api.rocksdb_livefiles_largest_seqno(files, i),
            Api.rocksdb_livefiles_deletions(files, i) > 0);

        static byte[] Copy(IntPtr key, nuint length) => new ReadOnlySpan<byte>((void*)key, (int)length).ToArray();
    }

    /// <summary>Runs a step, which cannot be stopped.</summary>
    /// <returns>False if RocksDB merges some of these files by itself.</returns>
    /// <exception cref="RocksDbException">The disk has failed, or a file is damaged.</exception>
    public static bool TryMerge(RocksDb rocks, MergeStep step)
    {
        var needsSmallBlocks = step.FileBytes is > 0 and < BlockBytes;
        if (needsSmallBlocks)
            SetBlockBytes(rocks, step.FileBytes);
        var options = Api.rocksdb_compaction_options_create();
        try
        {
            Api.rocksdb_compaction_options_set_output_file_size_limit(options, (ulong)step.FileBytes);
            string[] names = [.. step.Files.Select(file => file.Name)];
            Api.rocksdb_compact_files(rocks.Handle, options, names, (nuint)names.Length, step.Level, 0, 0, 0, 0);
            return true;
        }
        catch (RocksDbException e) when (e.Message.StartsWith("Operation aborted", StringComparison.Ordinal)
            || !step.IsPossibleIn(List(rocks)))
        {
            return false;
        }
        finally
        {
            Api.rocksdb_compaction_options_destroy(options);
            if (needsSmallBlocks)
                SetBlockBytes(rocks, BlockBytes);
        }
    }

    /// <summary>Merges all files with keys in a range. Stops early if <paramref name="mayGoOn"/> returns false.</summary>
    /// <returns>False if it has stopped early, which does no harm.</returns>
    public static bool Compact(RocksDb rocks, byte[]? first, byte[]? last, Func<bool> mayGoOn)
    {
        var isEnded = 0;
        using (var ended = new ManualResetEvent(false))
        {
            var supervisor = new Timer(_ => EndUnlessAllowed(), null, CheckInterval, CheckInterval);
            CompactRange(rocks, first, last);
            supervisor.Dispose(ended);
            ended.WaitOne();
        }

        if (isEnded == 1)
            Api.rocksdb_enable_manual_compaction(rocks.Handle);
        return isEnded == 0;

        void EndUnlessAllowed()
        {
            if (!mayGoOn() && Interlocked.Exchange(ref isEnded, 1) == 0)
                Api.rocksdb_disable_manual_compaction(rocks.Handle);
        }
    }

    /// <summary>
    /// A merge of all keys also rewrites the last level. By default, RocksDB leaves its files alone, although they may have
    /// former values that a reader once needed.
    /// </summary>
    private static void CompactRange(RocksDb rocks, byte[]? first, byte[]? last)
    {
        const byte ForceOptimized = 3;
        if (first is not null || last is not null)
        {
            rocks.CompactRange(first, last);
            return;
        }

        var options = Api.rocksdb_compactoptions_create();
        try
        {
            Api.rocksdb_compactoptions_set_bottommost_level_compaction(options, ForceOptimized);
            Api.rocksdb_compact_range_opt(rocks.Handle, options, (byte*)null, 0, (byte*)null, 0);
        }
        finally
        {
            Api.rocksdb_compactoptions_destroy(options);
        }
    }

    private static void SetBlockBytes(RocksDb rocks, long bytes) =>
        rocks.SetOptions([new("block_based_table_factory", FormattableString.Invariant($"{{block_size={bytes};}}"))]);
}
