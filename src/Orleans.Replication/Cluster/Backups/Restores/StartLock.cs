using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Backups.Restores;

/// <summary>Shows that a silo uses a data folder while it waits for other silos. It has no groups yet, whose locks would.</summary>
internal static class StartLock
{
    /// <summary>Holds the lock until the result is disposed, or the process ends.</summary>
    /// <returns>Null if the folder cannot be written. The silo reports that when it stores its data.</returns>
    public static FileStream? Hold(string dataDirectory)
    {
        try
        {
            PrivateFile.CreateDataFolder(dataDirectory);
            return new(
                PathIn(dataDirectory), FileMode.OpenOrCreate, FileAccess.Read, FileShare.Read | FileShare.Delete, 0, FileOptions.DeleteOnClose);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    /// <exception cref="RaftStorageException">A silo holds the lock.</exception>
    public static void RequireFree(string dataDirectory)
    {
        try
        {
            File.Open(PathIn(dataDirectory), FileMode.Open, FileAccess.ReadWrite, FileShare.None).Dispose();
        }
        catch (IOException error) when (error is FileNotFoundException or DirectoryNotFoundException)
        {
            // No silo is starting.
        }
        catch (IOException error)
        {
            throw new RaftStorageException(
                $"A running silo uses '{dataDirectory}', and nothing was restored. Stop it, repeat this command, and start it again.", error);
        }
    }

    private static string PathIn(string dataDirectory) => Path.Combine(dataDirectory, "starting");
}
