using System.Globalization;
using Orleans.Configuration;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Model;

/// <summary>
/// The permission for one founding: a file in the data folder. A silo cannot distinguish a first start from a wrong mount, so with
/// <see cref="RaftReplicationOptions.RequireExistingCluster"/> it founds a cluster only with this permission. The commands
/// <c>init</c> and <c>keygen</c> write the file. The silo deletes it when it has founded or joined a cluster.
/// The permission ends after a day, because a forgotten file can reach each new volume, for example in an image.
/// </summary>
internal sealed class FoundingPermit(string dataDirectory)
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan Lifetime = TimeSpan.FromDays(1);

    /// <summary>
    /// The backup that the command <c>restore</c> has left is a permission too. It has no second file, because that one would
    /// permit an empty cluster after the backup was removed.
    /// </summary>
    public bool IsGiven => (File.Exists(FilePath) && !HasExpired) || File.Exists(Path.Combine(dataDirectory, DataFolder.RestoreBackup));

    /// <summary>True if the file is too old. A folder with restored data founds no empty cluster, so it keeps its permission.</summary>
    public bool HasExpired => File.Exists(FilePath) && Now - ReadTime() > Lifetime
        && GroupFolder.FindRestored(dataDirectory, ReplicationGroups.Default) is null;

    /// <summary>True if the silo has founded or joined a cluster, also if its files are damaged.</summary>
    public bool IsMember => DataFolder.ReadCluster(dataDirectory).Length > 0;

    /// <summary>The times of files follow no clock of a test.</summary>
    private static DateTime Now => TimeProvider.System.GetUtcNow().UtcDateTime;

    private string FilePath => Path.Combine(dataDirectory, DataFolder.MayFound);

    /// <summary>Describes the data that forbids a permission, as the rest of a sentence; null if the folder has none.</summary>
    public string? FindData() => IsMember
        ? "has the data of a cluster"
        : SetAsideFolder.FindAll(dataDirectory) is [.., var former]
            ? $"has the data of a cluster in '{former.FullName}' (see docs/repair/set-aside.md)"
            : null;

    /// <summary>Writes or renews the file, unless the folder has data. The silo may run.</summary>
    /// <returns>The result of <see cref="FindData"/>.</returns>
    /// <exception cref="IOException">The folder cannot be written.</exception>
    public string? Give()
    {
        if (FindData() is { } data)
            return data;
        WindowsRights.CreateIfMissing(dataDirectory);
        Directory.CreateDirectory(dataDirectory);
        Write(Now);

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

    private void Write(DateTime now)
    {
        DurableFile.WriteText(FilePath, $"For a day, the silo may found one new cluster. It deletes this file afterwards.\n{now:O}\n");
        try
        {
            File.SetLastWriteTimeUtc(FilePath, now);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // The clock of the file server then counts.
        }
    }

    /// <summary>A copy of the file may have a new time, so the time in its text counts too. Earlier releases wrote none.</summary>
    private DateTime ReadTime()
    {
        var changed = File.GetLastWriteTimeUtc(FilePath);
        try
        {
            var line = File.ReadLines(FilePath).LastOrDefault();
            var hasTime = DateTime.TryParseExact(line, "O", CultureInfo.InvariantCulture, DateTimeStyles.RoundtripKind, out var written);
            return hasTime && written < changed ? written : changed;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // Another user may have run the command.
            return changed;
        }
    }

    private void Delete()
    {
        if (!File.Exists(FilePath))
            return;
        HeldFiles.Delete(FilePath);
        DurableFile.SyncFolder(dataDirectory);
    }
}
