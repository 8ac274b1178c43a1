using Orleans.Replication.Libp2p;
using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Log;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Model;

/// <summary>The names in a silo's data folder. A file with another name may belong to the application, or be a backup.</summary>
internal static class DataFolder
{
    public const string Key = "identity.key";
    public const string Founders = "founders";
    public const string NewDisk = "new-disk";
    public const string MayFound = "may-found";
    public const string Newcomer = "newcomer";
    public const string Contracts = "contracts";
    public const string LeftCluster = "left-cluster";
    public const string RestoreBackup = "restore.backup";
    public const string RestoreDownload = "restore.download";
    public const string RestorePlan = "restore-plan";
    public const string RestoreUnfinished = "restore-unfinished";
    public const string RestorePartial = "restore-partial";

    public static string Groups { get; } = GroupFolder.GroupsIn("");

    /// <summary>Everything that ties the folder to a cluster. A restore moves it aside, and the silo keeps its key.</summary>
    public static IReadOnlyList<string> OfCluster { get; } =
        [Groups, LogHolder.PathOf(""), Founders, NewDisk, DataFolderVersion.FileName, RestorePlan];

    /// <summary>Everything that makes the folder one member of a cluster. A removed silo moves it aside.</summary>
    public static IReadOnlyList<string> OfMember { get; } = [.. OfCluster, Key, MayFound, Newcomer, RestorePartial, LeftCluster];

    /// <summary>True if a silo has used the folder, or has got its key there.</summary>
    public static bool IsUsed(string folder) =>
        File.Exists(Path.Combine(folder, Key)) || Directory.Exists(Path.Combine(folder, Groups));

    /// <summary>Returns the incarnation of the cluster that the folder is a member of; empty if it has never been a member.</summary>
    public static string ReadCluster(string dataDirectory)
    {
        var folder = GroupFolder.PathOf(dataDirectory, ReplicationGroups.Default);
        try
        {
            return MembersFile.Read(Path.Combine(folder, "members")) switch
            {
                null => Directory.Exists(folder) && Directory.EnumerateDirectories(folder).Any() ? Incarnation.Unknown : string.Empty,
                { IsNew: true } => string.Empty,
                var members => members.Incarnation ?? Incarnation.Unknown,
            };
        }
        catch (RaftStorageException)
        {
            return Incarnation.Unknown;
        }
    }

    /// <summary>Loads the identity in a data folder. Creates both if they do not exist.</summary>
    /// <exception cref="ReplicationConfigurationException">The folder cannot be used.</exception>
    public static PeerIdentity LoadIdentity(string folder)
    {
        try
        {
            if (!Directory.Exists(folder))
                Create(folder);
            return PeerIdentity.LoadOrCreate(Path.Combine(folder, Key));
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new ReplicationConfigurationException(
                $"The data folder '{folder}' cannot be used: {error.Message}{FileOwners.Explain(folder, error)}", error);
        }
    }

    /// <summary>The default folder lies in the project. Its key and its data must not get into the repository.</summary>
    private static void Create(string folder)
    {
        PrivateFile.CreateDataFolder(folder);
        using var rules = new FileStream(Path.Combine(folder, ".gitignore"), FileMode.OpenOrCreate, FileAccess.Write, FileShare.ReadWrite);
        rules.Write("*\n"u8);
    }
}
