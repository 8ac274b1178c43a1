using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Backups;

/// <summary>A temporary folder for backups and restored data.</summary>
internal sealed class BackupFolder : IDisposable
{
    private readonly string _path = Directory.CreateTempSubdirectory("raft-backup-").FullName;

    public string this[string name] => Path.Combine(_path, name);

    public static string GroupOf(string dataDirectory) => Path.Combine(dataDirectory, "groups", "default");

    /// <summary>Creates a backup of a member, with all writes that were acknowledged before.</summary>
    public async Task<string> BackUpAsync(TestMember member, string name = "backup")
    {
        await member.Group.ReadBarrierAsync();
        await member.Group.BackupAsync(this[name]);
        return this[name];
    }

    /// <summary>Restores a backup on a stopped member.</summary>
    public static Task<RaftRestoreResult> RestoreAsync(
        string backup, string dataDirectory, string member, IEnumerable<string> voters, bool replace = false, string? incarnation = null) => RaftBackup.RestoreAsync(
        backup, new RaftRestoreOptions { DataDirectory = dataDirectory, Member = member, Voters = [.. voters], ReplaceExisting = replace, Incarnation = incarnation });

    /// <summary>Reads the keys and values of a state that no process has open.</summary>
    public static Dictionary<string, string> ReadState(string dataDirectory)
    {
        var state = new Dictionary<string, string>();
        var folder = Path.Combine(GroupOf(dataDirectory), "state");
        Database.ReadAll(Path.Combine(folder, File.ReadAllText(Path.Combine(folder, "current"))), (key, value) => state.Add(Convert.ToHexString(key), Convert.ToHexString(value)));
        return state;
    }

    public void Dispose() => Directory.Delete(_path, recursive: true);
}
