using Google.Protobuf;
using Orleans.Replication.Model;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Cluster.Backups.Restores;

/// <summary>The traces of a restore in a data folder.</summary>
internal sealed class RestoreFiles(string dataDirectory)
{
    /// <summary>The copy of a backup that the command <c>restore</c> has left for the next start.</summary>
    public string Backup => Path.Combine(dataDirectory, DataFolder.RestoreBackup);

    /// <summary>The copy of a backup that this start has fetched from the store.</summary>
    public string Download => Path.Combine(dataDirectory, DataFolder.RestoreDownload);

    /// <summary>Contains the <see cref="RestoreProgress"/>.</summary>
    public string Plan => Path.Combine(dataDirectory, DataFolder.RestorePlan);

    /// <summary>Exists while the command <c>restore</c> changes several folders. The silo does not start with it.</summary>
    public string Unfinished => Path.Combine(dataDirectory, DataFolder.RestoreUnfinished);

    /// <summary>Returns the incarnation of the cluster that the folder is a member of (<see cref="RestoreReport.Cluster"/>).</summary>
    public string ReadCluster() => DataFolder.ReadCluster(dataDirectory);

    /// <summary>Returns null if no restore has begun, or if its groups were removed after their start.</summary>
    /// <exception cref="IOException">The file is damaged.</exception>
    public RestoreProgress? ReadProgress()
    {
        if (!File.Exists(Plan))
            return null;
        try
        {
            using var content = File.OpenRead(Plan);
            var progress = RestoreProgress.Parser.ParseDelimitedFrom(content);
            var found = GroupRestore.ReadIncarnation(GroupFolder.PathOf(dataDirectory, ReplicationGroups.Default));
            return progress.Plan is not { Voters.Count: > 0 } plan || (progress.IsStarted && found != plan.Incarnation) ? null : progress;
        }
        catch (InvalidProtocolBufferException error)
        {
            throw new IOException($"'{Plan}' is damaged. If the restored cluster has served, delete it. Otherwise empty the data folder.", error);
        }
    }

    public void Write(RestoreProgress progress)
    {
        using var content = new MemoryStream();
        progress.WriteDelimitedTo(content);
        PrivateFile.CreateDataFolder(dataDirectory);
        DurableFile.Write(Plan, content.ToArray());
    }

    public void Delete(string file)
    {
        if (!File.Exists(file))
            return;
        HeldFiles.Delete(file);
        DurableFile.SyncFolder(dataDirectory);
    }

    /// <summary>Deletes the folders of a plan that was given up. They have never been opened.</summary>
    public void DeleteShareOf(RestorePlan plan)
    {
        var groups = new DirectoryInfo(GroupFolder.GroupsIn(dataDirectory));
        foreach (var group in (groups.Exists ? groups.GetDirectories() : []).Select(folder => folder.Name).Where(PathNames.IsGroup))
        {
            if (GroupFolder.FindRestored(dataDirectory, group) is { IsUnopened: true } found && found.Incarnation == plan.Incarnation)
                GroupFolder.Remove(dataDirectory, group);
        }
    }

    /// <summary>Deletes the folder of a group that was about to be founded without data.</summary>
    public void DeleteIfEmpty(string group)
    {
        if (GroupFolder.FindFounder(dataDirectory, group) is not null && GroupFolder.FindRestored(dataDirectory, group) is null)
            GroupFolder.Remove(dataDirectory, group);
    }
}
