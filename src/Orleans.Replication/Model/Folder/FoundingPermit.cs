using Orleans.Configuration;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Model;

/// <summary>
/// The permission for one founding: a file in the data folder. A silo cannot distinguish a first start from a wrong mount, so with
/// <see cref="RaftReplicationOptions.RequireExistingCluster"/> it founds a cluster only with this permission. The commands
/// <c>init</c> and <c>keygen</c> write the file. The silo deletes it when it has founded or joined a cluster.
/// </summary>
internal sealed class FoundingPermit(string dataDirectory)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);

    /// <summary>
    /// The backup that the command <c>restore</c> has left is a permission too. It has no second file, because that one would
    /// permit an empty cluster after the backup was removed.
    /// </summary>
    public bool IsGiven => File.Exists(FilePath) || File.Exists(Path.Combine(dataDirectory, DataFolder.RestoreBackup));

    /// <summary>True if the silo has founded or joined a cluster, also if its files are damaged.</summary>
    public bool IsMember => DataFolder.ReadCluster(dataDirectory).Length > 0;

    private string FilePath => Path.Combine(dataDirectory, DataFolder.MayFound);

    /// <summary>Describes the data that forbids a permission, as the rest of a sentence; null if the folder has none.</summary>
    public string? FindData() => IsMember
        ? "has the data of a cluster"
        : SetAsideFolder.FindAll(dataDirectory) is [.., var former]
            ? $"has the data of a cluster in '{former.FullName}' (see docs/repair/set-aside.md)"
            : null;

    /// <summary>Writes the file, unless the folder has data. Idempotent. The silo may run.</summary>
    /// <returns>The result of <see cref="FindData"/>.</returns>
    /// <exception cref="IOException">The folder cannot be written.</exception>
    public string? Give()
    {
        if (FindData() is { } data)
            return data;
        if (!File.Exists(FilePath))
        {
            Directory.CreateDirectory(dataDirectory);
            DurableFile.WriteText(FilePath, "The silo may found one new cluster. It deletes this file afterwards.\n");
        }

        // The silo may have joined meanwhile, and may have looked for the file before it existed.
        if (IsMember)
            Delete();
        return null;
    }

    /// <summary>Waits until the silo has founded or joined a cluster, and then deletes the file.</summary>
    public async Task DeleteAfterUseAsync(TimeProvider time, CancellationToken cancellationToken)
    {
        while (!IsMember)
            await Task.Delay(Interval, time, cancellationToken).ConfigureAwait(false);
        Delete();
    }

    private void Delete()
    {
        if (!File.Exists(FilePath))
            return;
        HeldFiles.Delete(FilePath);
        DurableFile.SyncFolder(dataDirectory);
    }
}
