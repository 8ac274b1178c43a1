using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// A write or a flush that is under way. Its thread is blocked, so it cannot report that the disk hangs. The process lists
/// all of them instead, and a watch finds those that do not end.
/// </summary>
internal sealed class DiskWork : IDisposable
{
    private static readonly Lock Gate = new();
    private static readonly HashSet<DiskWork> All = [];

    private DiskWork(string path, long bytes, bool isOfDatabase) => (Path, Bytes, IsOfDatabase) = (path, bytes, isOfDatabase);

    /// <summary>All work of this process that has not ended.</summary>
    public static IReadOnlyList<DiskWork> Running
    {
        get
        {
            lock (Gate)
                return [.. All];
        }
    }

    /// <summary>The file or folder.</summary>
    public string Path { get; }

    /// <summary>The most bytes that may have to be written.</summary>
    public long Bytes { get; }

    /// <summary>True for a call of RocksDB. It flushes several files, and may first wait for other databases.</summary>
    public bool IsOfDatabase { get; }

    /// <summary>Lists work until the result is disposed.</summary>
    public static DiskWork Begin(string path, long bytes, bool isOfDatabase = false)
    {
        var work = new DiskWork(path, bytes, isOfDatabase);
        lock (Gate)
            All.Add(work);
        return work;
    }

    /// <inheritdoc cref="DiskFlush.File"/>
    public static void Flush(FileStream file)
    {
        Platform.Current.BeforeDiskAccess(DiskAccess.Flush);
        using (Begin(file.Name, file.Length))
            DiskFlush.File(file);
    }

    public void Dispose()
    {
        lock (Gate)
            All.Remove(this);
    }
}
