namespace Orleans.Replication.Raft.Storage;

/// <summary>Describes the restore or the recovery that has given a group's folder its incarnation.</summary>
/// <param name="Parent">The incarnation of the backup, or of the survivor.</param>
/// <param name="At">The time of the command, by the clock of its machine.</param>
/// <param name="Cluster">
/// The incarnation of the group <c>default</c> in the same data folder at that time; null if there was none. It shows
/// for which cluster the operator has run the command.
/// </param>
internal sealed record FolderOrigin(string Parent, DateTimeOffset At, string? Cluster)
{
    /// <summary>Describes a command that runs now in a data folder.</summary>
    public static FolderOrigin Create(string dataDirectory, string parent)
    {
        string? cluster = null;
        try
        {
            cluster = MembersFile.Read(Path.Combine(GroupFolder.PathOf(dataDirectory, "default"), "members"))?.Incarnation;
        }
        catch (RaftStorageException)
        {
            // A restore must work beside a damaged folder.
        }

        return new(parent, TimeProvider.System.GetUtcNow(), cluster);
    }
}
