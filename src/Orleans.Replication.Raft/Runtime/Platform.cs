using System.Security.Cryptography;
using RocksDbSharp;

namespace Orleans.Replication.Raft.Runtime;

/// <summary>
/// The threads, the randomness and the disk of this package. The simulator replaces <see cref="Current"/> before it starts
/// a node. Time and the network come in through <see cref="TimeProvider"/> and the transport.
/// </summary>
internal class Platform
{
    private readonly ReaderThreads _readers = new();

    public static Platform Current { get; set; } = new();

    /// <summary>True if a timer of a millisecond can take 16.</summary>
    public virtual bool HasCoarseTimers => OperatingSystem.IsWindows();

    /// <summary>Returns unpredictable bytes, for ids and salts.</summary>
    public virtual byte[] RandomBytes(int count) => RandomNumberGenerator.GetBytes(count);

    /// <summary>Starts a thread that writes batches whenever it is woken.</summary>
    public virtual IWriterThread StartWriter(string name, IBatchWriter batches) => new WriterThread(name, batches);

    /// <summary>Runs work that waits for the disk for a long time, on a thread of its own.</summary>
    public virtual Task<T> RunBlockingAsync<T>(Func<T> work) =>
        Task.Factory.StartNew(work, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    /// <summary>Runs short reads from disk outside the thread pool, beside others. Continuations must not block.</summary>
    public virtual Task RunReadAsync(Action read) => _readers.RunAsync(read);

    /// <summary>Returns whether the database can look up a key without the disk; null if RocksDB decides.</summary>
    public virtual bool? IsCached(ReadOnlySpan<byte> key) => null;

    /// <summary>Called before the database looks up a key, if it may use the disk for that.</summary>
    public virtual void BeforeRead(ReadOnlySpan<byte> key)
    {
    }

    /// <summary>Returns the files that a node's log uses, given the real ones.</summary>
    public virtual ILogDisk UseLogDisk(ILogDisk disk) => disk;

    public virtual RocksDb OpenDatabase(DbOptions options, string folder) => RocksDb.Open(options, folder);

    /// <summary>Called before an access to the state, and before a flush of any file outside the log.</summary>
    /// <exception cref="IOException">The access must fail.</exception>
    public virtual void BeforeDiskAccess(DiskAccess access)
    {
    }

    /// <inheritdoc cref="LockIdentity.Find"/>
    public virtual string? IdentifyLock(FileStream locked) => LockIdentity.Find(locked);

    /// <summary>Returns the size and the free space of the disk with this folder; null if the system does not report them.</summary>
    public virtual (long Size, long Free)? MeasureDisk(string folder)
    {
        try
        {
            var drive = new DriveInfo(Path.GetFullPath(folder));
            return drive.TotalSize is > 0 and var size ? (size, drive.AvailableFreeSpace) : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or ArgumentException)
        {
            // For example, the folder is on a network path of Windows.
            return null;
        }
    }
}

/// <summary>See <see cref="Platform.BeforeDiskAccess"/>.</summary>
internal enum DiskAccess
{
    /// <summary>A write to the state. It normally reaches only memory.</summary>
    Write,

    /// <summary>An access that needs space, and waits until its data is on disk.</summary>
    Flush,
}
