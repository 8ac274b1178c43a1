using System.Security.Cryptography;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Tests.Backups;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Versions;

/// <summary>Data of a newer release is refused as newer, never as damage, and stays as it is.</summary>
public sealed class NewerDataTests
{
    private const int Next = ClusterVersions.Newest + 1;

    private int _speaks = Next;

    [Theory]
    [InlineData("nothing")]
    [InlineData("format")]
    [Trait("Takes", "medium")]
    public async Task A_newer_folder_is_refused_by_the_start_and_by_every_offline_command(string deleted)
    {
        using var backups = new BackupFolder();
        await using var cluster = await StartNewerAsync();
        var member = cluster.Members[0];
        await member.StopAsync();
        File.Delete(Path.Combine(member.Folder, deleted));
        var before = HashOf(member.Folder);

        _speaks = ClusterVersions.Newest;
        AssertNewer(await Assert.ThrowsAsync<RaftStorageException>(() => member.StartAsync()));
        await member.StopAsync();
        AssertNewer(Assert.Throws<RaftStorageException>(() => RaftGroupFolder.Verify(member.Folder, "default")));
        AssertNewer(Assert.Throws<RaftStorageException>(() => RaftGroupFolder.Recover(member.Folder, "default", acceptDataLoss: true)));
        AssertNewer(Assert.Throws<RaftStorageException>(() => RaftGroupFolder.ReadLog(member.Folder, "default").Count()));
        AssertNewer(await Assert.ThrowsAsync<RaftStorageException>(
            () => BackupFolder.RestoreAsync(backups["any"], member.Folder, member.Id, [member.Id], replace: true)));

        Assert.Equal(before, HashOf(member.Folder));
    }

    [Fact]
    public async Task A_newer_state_in_a_folder_that_is_not_marked_yet_is_refused_and_not_moved_to_quarantine()
    {
        await using var cluster = await StartNewerAsync();
        var member = cluster.Members[0];
        await member.StopAsync();
        var members = Path.Combine(BackupFolder.GroupOf(member.Folder), "members");
        File.Delete(Path.Combine(member.Folder, "format"));
        var text = await File.ReadAllTextAsync(members);
        Assert.Contains("KEEP the folder", text, StringComparison.Ordinal);
        (System.Text.Json.JsonSerializer.Deserialize(text, MembersFileJson.Default.MembersFile)! with { Version = 2 }).Write(members);

        _speaks = ClusterVersions.Newest;
        AssertNewer(await Assert.ThrowsAsync<RaftStorageException>(() => member.StartAsync()));

        Assert.DoesNotContain(Directory.EnumerateDirectories(BackupFolder.GroupOf(member.Folder)), Quarantine.IsQuarantine);
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_newer_backup_is_not_reported_as_damaged()
    {
        using var backups = new BackupFolder();
        await using var cluster = await StartNewerAsync();
        var backup = await backups.BackUpAsync(cluster.Members[0]);

        AssertNewer(await Assert.ThrowsAsync<RaftStorageException>(() => RaftBackup.VerifyAsync(backup)));
        AssertNewer(await Assert.ThrowsAsync<RaftStorageException>(() => RaftBackup.ReadInfoAsync(backup)));
        AssertNewer(await Assert.ThrowsAsync<RaftStorageException>(() => BackupFolder.RestoreAsync(backup, backups["data"], "a", ["a"])));
        Assert.Empty(Directory.EnumerateFiles(backups["data"], "*", SearchOption.AllDirectories));
    }

    private static void AssertNewer(RaftStorageException error)
    {
        Assert.False(error.IsDamage);
        Assert.Contains($"format version {Next}, so a newer release", error.Message, StringComparison.Ordinal);
    }

    private static string[] HashOf(string folder) =>
    [
        .. Directory.EnumerateFileSystemEntries(folder, "*", SearchOption.AllDirectories).Order(StringComparer.Ordinal)
            .Select(path => File.Exists(path) ? $"{path} {Convert.ToHexString(SHA256.HashData(File.ReadAllBytes(path)))}" : path),
    ];

    private async Task<TestCluster> StartNewerAsync()
    {
        var cluster = await TestCluster.StartAsync(3, options => options with { NewestVersion = _speaks });
        await cluster.Members[0].Group.RaiseClusterVersionAsync();
        await Eventually.TrueAsync("the folder's version", () => File.Exists(Path.Combine(cluster.Members[0].Folder, "format")));
        return cluster;
    }
}
