using System.Security.Cryptography;
using System.Text;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Discovery;

/// <summary>
/// The id of a data folder in which no group has run yet: the peer id, a slash, and a random number. The ids of the group
/// folders follow from it. So a final list of such ids is the <see cref="Genesis"/> of every group. The id is stored in the
/// file <c>new-disk</c>, and deleted before a group runs, so that a group folder that is lost never gets its id again.
/// </summary>
internal sealed class NewDisk(string dataDirectory, string peer)
{
    private const int FolderIdBytes = 8;

    private string FilePath => Path.Combine(dataDirectory, DataFolder.NewDisk);

    public static string PeerOf(string disk) => disk.Split('/')[0];

    /// <summary>Returns the agreement that founds a group; null if the list has no disks, so that the voters must agree on one.</summary>
    public static Genesis? GenesisOf(IReadOnlyList<string> disks, string group) =>
        disks.Count == 0 ? null : new([.. disks.Select(disk => FounderOf(disk, group))]);

    /// <summary>Reads the id, or creates it. Returns an empty text if the data folder has groups.</summary>
    public string Open()
    {
        if (Directory.Exists(GroupFolder.GroupsIn(dataDirectory)))
            return string.Empty;
        if (Read() is { } known)
            return known;
        var disk = $"{peer}/{Genesis.NewFolderId()}";
        PrivateFile.CreateDataFolder(dataDirectory);
        DurableFile.WriteText(FilePath, disk);
        return disk;
    }

    /// <summary>Creates the folders of the groups that this silo founds, and deletes the id. Does nothing without an id.</summary>
    public void Use(string cluster, IEnumerable<string> groups)
    {
        if (Read() is not { } disk)
            return;

        // An older release keeps the file. It may have run the groups since.
        foreach (var group in Directory.Exists(LogHolder.PathOf(dataDirectory)) ? [] : groups)
            GroupFolder.Create(dataDirectory, cluster, group, FounderOf(disk, group));
        HeldFiles.Delete(FilePath);
        DurableFile.SyncFolder(dataDirectory);
    }

    private static Raft.Model.FoundingMember FounderOf(string disk, string group) =>
        new(PeerOf(disk), Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes($"{disk}/{group}")), 0, FolderIdBytes));

    private string? Read() => File.Exists(FilePath) && File.ReadAllText(FilePath) is var disk && PeerOf(disk) == peer ? disk : null;
}
