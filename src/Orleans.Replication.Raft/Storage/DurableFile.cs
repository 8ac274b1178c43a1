using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Runtime;

namespace Orleans.Replication.Raft.Storage;

/// <summary>File operations that complete only when their result is on disk, including file names (SAFETY 11).</summary>
internal static class DurableFile
{
    /// <summary>Replaces the content of a file atomically.</summary>
    public static void WriteText(string path, string content) => Write(path, System.Text.Encoding.UTF8.GetBytes(content));

    /// <inheritdoc cref="WriteText"/>
    public static void Write(string path, ReadOnlySpan<byte> content)
    {
        var temporary = path + ".new";
        using (var file = PrivateFile.Create(temporary))
        {
            file.Write(content);
            DiskWork.Flush(file);
        }

        Renames.MoveFile(temporary, path, overwrite: true);
        SyncFolder(Path.GetDirectoryName(path)!);
    }

    /// <summary>Copies the files of a folder, without its subfolders. Uses hard links for RocksDB's table files if possible, because these files never change.</summary>
    public static void CopyFolder(string source, string target)
    {
        PrivateFile.CreateFolder(target);
        foreach (var file in Directory.EnumerateFiles(source))
        {
            var copy = Path.Combine(target, Path.GetFileName(file));
            if (!file.EndsWith(".sst", StringComparison.Ordinal) || !TryLink(file, copy))
            {
                File.Copy(file, copy);
                SyncFile(copy);
            }
        }

        SyncFolder(target);
        SyncFolder(Path.GetDirectoryName(target)!);
    }

    /// <summary>Renames a finished folder to its final name.</summary>
    public static void RenameFolder(string source, string target)
    {
        SyncFolder(source);
        Renames.Move(source, target);
        SyncFolder(Path.GetDirectoryName(target)!);
    }

    /// <summary>Flushes all files in a folder, without its subfolders, and their names.</summary>
    public static void SyncTree(string path)
    {
        foreach (var file in Directory.EnumerateFiles(path))
            SyncFile(file);
        SyncFolder(path);
    }

    /// <summary>Flushes the content of a file.</summary>
    public static void SyncFile(string path)
    {
        using var file = HeldFiles.Outlast(
            () => new FileStream(path, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite));
        DiskWork.Flush(file);
    }

    /// <summary>Flushes the names in a folder. Does nothing on Windows, which has no such function: see <see cref="Renames"/>.</summary>
    public static void SyncFolder(string path)
    {
        Platform.Current.BeforeDiskAccess(DiskAccess.Flush);
        using (DiskWork.Begin(path, bytes: 0))
            DiskFlush.Folder(path);
    }

    /// <summary>Gives a flushed file a name that does not exist yet. If the name cannot be flushed, deletes the file.</summary>
    public static void Publish(string source, string target)
    {
        Renames.MoveFile(source, target, overwrite: false);
        try
        {
            SyncFolder(Path.GetDirectoryName(Path.GetFullPath(target))!);
        }
        catch (IOException)
        {
            HeldFiles.Delete(target);
            throw;
        }
    }

    /// <returns>False on Windows, and if the file system has no hard links.</returns>
    private static bool TryLink(string source, string target)
    {
        if (OperatingSystem.IsWindows())
            return false;
        try
        {
            File.CreateHardLink(target, source);
            return true;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}

/// <summary>
/// Creates files and folders that only their owner can read (modes 0600 and 0700), because they contain keys, state and backups. Windows has no such modes; there, a folder
/// inherits the permissions of its parent, unless it is a new data folder.
/// </summary>
internal static partial class PrivateFile
{
    private const UnixFileMode FileMode600 = UnixFileMode.UserRead | UnixFileMode.UserWrite;
    private const UnixFileMode FolderMode700 = FileMode600 | UnixFileMode.UserExecute;
    private const UnixFileMode OwnerBits = FolderMode700;

    /// <summary>Creates a file for writing. Deletes an existing file with this name first, because it would keep its mode.</summary>
    public static FileStream Create(string path, int bufferBytes = 4096, FileOptions options = FileOptions.None, long reservedBytes = 0)
    {
        HeldFiles.Delete(path);
        var settings = new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write, Share = FileShare.None, BufferSize = bufferBytes, Options = options };
        settings.PreallocationSize = reservedBytes;
        if (!OperatingSystem.IsWindows())
            settings.UnixCreateMode = FileMode600;

        // On Windows, a deleted file can keep its name until its last reader has closed it.
        return HeldFiles.Outlast(() => new FileStream(path, settings));
    }

    /// <summary>Creates a folder if it does not exist. An existing folder keeps its mode.</summary>
    public static void CreateFolder(string path)
    {
        if (OperatingSystem.IsWindows())
            Directory.CreateDirectory(path);
        else
            Directory.CreateDirectory(path, FolderMode700);
    }

    /// <summary>Like <see cref="CreateFolder"/>, for a data folder. On Windows, a new one gets the <see cref="WindowsRights"/>.</summary>
    public static void CreateDataFolder(string path)
    {
        WindowsRights.CreateIfMissing(path);
        CreateFolder(path);
    }

    /// <summary>
    /// Creates a member's data folder. If the folder exists, removes the permissions of other users. If this process may not do that, for example because root owns the mount
    /// point, it removes the permissions from the folders inside instead.
    /// </summary>
    public static void ProtectDataFolder(string path, string groups, ILogger logger)
    {
        CreateDataFolder(path);
        CreateFolder(groups);
        if (TryNarrow(path, out _))
            return;
        foreach (var folder in Directory.EnumerateDirectories(path))
        {
            if (!BelongsToFileSystem(Path.GetFileName(folder)) && !TryNarrow(folder, out var reason))
                LogOpenToOthers(logger, folder, reason);
        }
    }

    /// <summary>True for the folders that ext4, NetApp, Btrfs tools, ZFS and macOS keep in the root of a volume.</summary>
    public static bool BelongsToFileSystem(string name) =>
        name is "lost+found" or ".snapshot" or ".snapshots" or ".zfs" or ".fseventsd" or ".Spotlight-V100" or ".Trashes";

    private static bool TryNarrow(string folder, out string reason)
    {
        reason = string.Empty;
        if (OperatingSystem.IsWindows())
            return true;
        try
        {
            var mode = File.GetUnixFileMode(folder);
            if ((mode & (UnixFileMode)0x3f) != 0)
                File.SetUnixFileMode(folder, mode & OwnerBits);
            return true;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            reason = e.Message;
            return false;
        }
    }

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "Other users of this machine can read '{Folder}', which contains replicated state. This process is not allowed to change the permissions: {Reason} Run 'chmod 700' on the folder as its owner.")]
    private static partial void LogOpenToOthers(ILogger logger, string folder, string reason);
}
