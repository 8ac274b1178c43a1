using Orleans.Replication.Raft.Storage;
using RocksDbSharp;

namespace Orleans.Replication.Raft.StateMachine;

/// <summary>
/// Makes a checkpoint without hard links. RocksDB copies files itself only after two kinds of errors of <c>link</c>, and many
/// file systems report another one.
/// </summary>
internal static class DatabaseCopy
{
    /// <summary>The space that a copy must leave free, so that the log can still be written.</summary>
    private const long SpareBytes = 16 << 20;

    /// <summary>Copies the flushed part of an open database to a new folder. Other threads may write in the meantime.</summary>
    /// <exception cref="IOException">The disk is full, or cannot be read or written. The database did not change.</exception>
    public static void Create(RocksDb rocks, string source, string target)
    {
        rocks.DisableFileDeletions();
        try
        {
            RequireRoom(source);
            PrivateFile.CreateFolder(target);

            // The MANIFEST comes first. A table file is complete before the MANIFEST names it, and none that it needs is deleted now.
            // So the table files that exist afterwards include all that the copy needs.
            var manifest = File.ReadAllText(Path.Combine(source, "CURRENT")).TrimEnd('\n');
            Copy(Path.Combine(source, manifest), target);
            DurableFile.WriteText(Path.Combine(target, "CURRENT"), manifest + "\n");
            foreach (var table in Directory.GetFiles(source, "*.sst"))
                CopyIfPresent(table, target);
        }
        finally
        {
            rocks.EnableFileDeletions();
        }

        DeleteUnusedTables(target);
        DurableFile.SyncFolder(target);
    }

    private static void RequireRoom(string source)
    {
        var needed = new DirectoryInfo(source).GetFiles("*.sst").Sum(file => file.Exists ? file.Length : 0) + SpareBytes;
        if (DiskSpace.FreeIn(source) is { } free && free < needed)
        {
            throw new IOException(
                $"No space left to copy the state without hard links: {free >> 10} KiB are free, and {needed >> 10} KiB are needed.");
        }
    }

    /// <summary>RocksDB still deletes the obsolete files that it had chosen before deletions were disabled.</summary>
    private static void CopyIfPresent(string table, string folder)
    {
        try
        {
            Copy(table, folder);
        }
        catch (FileNotFoundException)
        {
            // If the copy needed this file, it cannot be opened afterwards.
        }
    }

    private static void Copy(string path, string folder)
    {
        // File.Copy cannot read a file that RocksDB has open for writing on Windows.
        using var original = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
        using var copy = PrivateFile.Create(Path.Combine(folder, Path.GetFileName(path)));
        original.CopyTo(copy, 1 << 20);
        DiskWork.Flush(copy);
    }

    /// <summary>Deletes the table files that were obsolete or unfinished. Fails if the copy lacks a file.</summary>
    private static void DeleteUnusedTables(string folder)
    {
        HashSet<string> used;
        using (var copy = RocksDb.OpenReadOnly(new DbOptions().SetInfoLogLevel(InfoLogLevel.Fatal), folder, errorIfLogFileExists: false))
            used = [.. copy.GetLiveFileNames().Select(name => Path.GetFileName(name))];
        foreach (var table in Directory.GetFiles(folder, "*.sst").Where(path => !used.Contains(Path.GetFileName(path))))
            HeldFiles.Delete(table);
    }
}
