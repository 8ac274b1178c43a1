namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// A temporary folder for copies of stored data, which only its owner can read. Disposing deletes it. If its process is killed,
/// the next one that works in the same place deletes it.
/// </summary>
/// <remarks>
/// The process holds the lock of the file <c>NAME.lock</c> from before the folder exists until it is gone. So a folder whose lock
/// is free has no process. Unlike a process id, that also holds across containers.
/// </remarks>
internal sealed class ScratchSpace : IDisposable
{
    public const string Prefix = "orleans-scratch-";

    private const string LockEnding = ".lock";

    /// <summary>The name is short, because RocksDB cannot open a path of more than 259 characters on Windows.</summary>
    private const int UniqueChars = 10;

    private readonly FileStream _lock;

    /// <param name="parent">Null for the system's temporary folder.</param>
    public ScratchSpace(string? parent)
    {
        DeleteLeftovers(parent);
        Location = NewPath(parent);
        PrivateFile.CreateFolder(Path.GetDirectoryName(Location)!);
        _lock = PrivateFile.Create(Location + LockEnding);
        try
        {
            PrivateFile.CreateFolder(Location);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>The folder. The caller may rename it, and so keep it.</summary>
    public string Location { get; }

    /// <summary>Creates a temporary file that only its owner can read. It ends with the stream, also if the process is killed.</summary>
    /// <param name="parent">Null for the system's temporary folder.</param>
    public static FileStream CreateFile(string? parent)
    {
        var path = NewPath(parent);
        if (OperatingSystem.IsWindows())
            return new(path, FileMode.CreateNew, FileAccess.ReadWrite, FileShare.None, bufferSize: 4096, FileOptions.DeleteOnClose);

        // Here, DeleteOnClose needs a process that still runs. An open file needs no name.
        const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        var file = new FileStream(path, new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.ReadWrite, UnixCreateMode = Private });
        HeldFiles.Delete(path);
        return file;
    }

    /// <summary>Deletes the folders whose processes have ended, as far as this user may.</summary>
    /// <param name="parent">Null for the system's temporary folder.</param>
    public static void DeleteLeftovers(string? parent)
    {
        parent ??= Path.GetTempPath();
        var search = new EnumerationOptions { AttributesToSkip = FileAttributes.ReparsePoint };
        foreach (var folder in Directory.Exists(parent) ? Directory.GetDirectories(parent, Prefix + "*", search) : [])
        {
            try
            {
                using (var taken = TryLock(folder))
                {
                    // A file system without locks grants a second one. It cannot show that the process has ended.
                    using var second = taken is null ? null : TryLock(folder);
                    if (taken is null || second is not null)
                        continue;
                    HeldFiles.DeleteFolder(folder);
                }

                HeldFiles.Delete(folder + LockEnding);
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException)
            {
                // It belongs to another user, or another process was faster.
            }
        }
    }

    /// <summary>Idempotent. After a failure, the folder is a leftover.</summary>
    public void Dispose()
    {
        using (_lock)
        {
            if (Directory.Exists(Location))
                HeldFiles.DeleteFolder(Location);
        }

        if (File.Exists(Location + LockEnding))
            HeldFiles.Delete(Location + LockEnding);
    }

    private static string NewPath(string? parent) =>
        Path.GetFullPath(Path.Combine(parent ?? Path.GetTempPath(), Prefix + Guid.NewGuid().ToString("N")[^UniqueChars..]));

    private static FileStream? TryLock(string folder)
    {
        try
        {
            return new(folder + LockEnding, FileMode.Open, FileAccess.ReadWrite, FileShare.None);
        }
        catch (IOException)
        {
            return null;
        }
    }
}
