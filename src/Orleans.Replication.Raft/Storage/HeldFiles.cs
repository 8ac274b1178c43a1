using System.Diagnostics;

namespace Orleans.Replication.Raft.Storage;

/// <summary>
/// Changes files that another program may be reading, such as an indexer or a virus scanner. Windows refuses to rename
/// or delete them for that moment, so these methods wait for it. On other systems they try once.
/// </summary>
internal static class HeldFiles
{
    private const int AccessDenied = unchecked((int)0x80070005);
    private const int SharingViolation = unchecked((int)0x80070020);
    private const int LockViolation = unchecked((int)0x80070021);
    private const int NameInUse = unchecked((int)0x80070050);
    private const int FolderNotEmpty = unchecked((int)0x80070091);
    private const int DeletePending = unchecked((int)0x8007012F);

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(20);

    /// <summary>Deletes a file, if it exists.</summary>
    public static void Delete(string path) => Outlast(() => File.Delete(path));

    /// <summary>Deletes a folder that exists.</summary>
    public static void DeleteFolder(string path, bool recursive = true)
    {
        var began = Stopwatch.GetTimestamp();
        Outlast(() => Directory.Delete(path, recursive));

        // A reader that shares deletion lets the call succeed, but the folder may stay until it has finished. That is no
        // error: it also stays while the database has one of its files open under another name.
        while (OperatingSystem.IsWindows() && Directory.Exists(path) && Stopwatch.GetElapsedTime(began) < Patience)
        {
            Thread.Sleep(Pause);
            try
            {
                Directory.Delete(path, recursive);
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException)
            {
                // It is gone by now, or is still held.
            }
        }
    }

    /// <summary>Repeats a change while a file is held. A failed attempt must leave nothing that disturbs the next.</summary>
    public static void Outlast(Action change) => Outlast(() =>
    {
        change();
        return true;
    });

    /// <inheritdoc cref="Outlast(Action)"/>
    public static T Outlast<T>(Func<T> change)
    {
        if (!OperatingSystem.IsWindows())
            return change();
        for (var began = Stopwatch.GetTimestamp(); ; Thread.Sleep(Pause))
        {
            try
            {
                return change();
            }
            catch (Exception error) when (IsHeld(error) && Stopwatch.GetElapsedTime(began) < Patience)
            {
                // Missing permissions give the same errors. They are thrown by the last attempt.
            }
        }
    }

    /// <remarks>RocksDB renames files itself, and reports only a text.</remarks>
    private static bool IsHeld(Exception error) => error is RocksDbSharp.RocksDbException
        ? error.Message.Contains("Failed to rename", StringComparison.Ordinal)
        : error.HResult is AccessDenied or SharingViolation or LockViolation or NameInUse or FolderNotEmpty or DeletePending;
}
