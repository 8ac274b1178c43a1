using System.Buffers.Binary;
using System.IO.Hashing;
using System.Security.Cryptography;
using System.Text.Json.Nodes;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Backups;

/// <summary>Names in a backup can never lead to a place outside the data folder. All checksums of these backups are correct.</summary>
public sealed class TamperedBackupTests
{
    [Fact]
    public async Task Verify_and_restore_refuse_a_group_name_that_leads_to_another_folder()
    {
        using var folder = new BackupFolder();
        await using var cluster = await TestCluster.StartAsync(1);
        await RestoreTests.WriteAsync(cluster.Members[0]);
        var backup = await folder.BackUpAsync(cluster.Members[0]);
        Directory.CreateDirectory(folder["home"]);
        await File.WriteAllTextAsync(Path.Combine(folder["home"], "authorized_keys"), "ssh-ed25519 AAAA operator");
        foreach (var name in (string?[])[folder["home"], "../../home", "..", ".", "", null, "a/b", "a\\b", "default.before-x", "NUL", "con.x", new string('x', 65)])
        {
            var tampered = Rename(backup, folder["tampered"], name);
            Assert.Contains("invalid group name", Assert.Single((await RaftBackup.VerifyAsync(tampered)).Problems), StringComparison.Ordinal);
            await Assert.ThrowsAsync<RaftStorageException>(() => RaftBackup.ReadInfoAsync(tampered));
            await Assert.ThrowsAsync<RaftStorageException>(() => BackupFolder.RestoreAsync(tampered, folder["restored"], "member-1", ["member-1"], replace: true));
            Assert.Equal(["authorized_keys"], Directory.EnumerateFileSystemEntries(folder["home"]).Select(Path.GetFileName));
            Assert.Empty(Directory.EnumerateFiles(folder["restored"], "*", SearchOption.AllDirectories));
        }

        Assert.True((await RaftBackup.VerifyAsync(Rename(backup, folder["renamed"], "shard-1.users"))).IsWhole);
    }

    [Theory]
    [InlineData("../x")]
    [InlineData("/etc")]
    [InlineData("..")]
    public void Commands_for_a_stopped_silo_refuse_a_group_name_that_leads_to_another_folder(string group)
    {
        Assert.Throws<ArgumentException>(() => RaftGroupFolder.Verify("data", group));
        Assert.Throws<ArgumentException>(() => RaftGroupFolder.Recover("data", group, acceptDataLoss: true));
        Assert.Throws<ArgumentException>(() => RaftGroupFolder.ReadLog("data", group).Count());
    }

    [Theory]
    [InlineData("../x")]
    [InlineData("/x")]
    [InlineData("..")]
    [InlineData("snapshot.json")]
    [InlineData("LOCK")]
    public async Task A_snapshot_with_an_unexpected_file_is_refused(string name)
    {
        using var folder = new BackupFolder();
        await using var store = new SnapshotStore(folder["snapshots"], "default");
        using var receiver = new SnapshotReceiver(store);
        var begin = new SnapshotBegin { Index = 1, SnapshotTerm = 1 };
        begin.Files.Add(new SnapshotFile { Name = name, Length = 1 });
        await Assert.ThrowsAsync<ProtocolViolationException>(async () => await receiver.BeginAsync(begin, CancellationToken.None));
    }

    [Fact]
    public async Task Only_the_owner_can_read_state_and_backups()
    {
        Assert.SkipWhen(OperatingSystem.IsWindows(), "Windows has no file modes.");
        using var folder = new BackupFolder();
        await using var cluster = new TestCluster(1);
        var member = cluster.Members[0];

        // The folder exists, and other users can read it, as after 'mkdir'.
        Directory.CreateDirectory(member.Folder);
        await member.StartAsync();
        await member.Group.WaitForLeaderAsync();
        await RestoreTests.WriteAsync(member);
        var backup = await folder.BackUpAsync(member);
        await BackupFolder.RestoreAsync(backup, folder["restored"], "member-1", ["member-1"]);
        foreach (var path in (string[])[member.Folder, Path.Combine(member.Folder, "groups"), BackupFolder.GroupOf(member.Folder), folder["restored"], BackupFolder.GroupOf(folder["restored"])])
            Assert.Equal((path, "700"), (path, ModeOf(path)));
        foreach (var path in (string[])[backup, Path.Combine(BackupFolder.GroupOf(member.Folder), "members")])
            Assert.Equal((path, "600"), (path, ModeOf(path)));
    }

    private static string ModeOf(string path) => OperatingSystem.IsWindows() ? string.Empty : Convert.ToString((int)File.GetUnixFileMode(path), 8);

    /// <summary>Writes a copy of a backup with another group name in its header and correct checksums.</summary>
    private static string Rename(string backup, string target, string? group)
    {
        const int Prefix = 16;
        const int Hash = 8;
        var bytes = File.ReadAllBytes(backup);
        var length = BinaryPrimitives.ReadInt32LittleEndian(bytes.AsSpan(12));
        var info = JsonNode.Parse(bytes.AsSpan(Prefix, length))!;
        info["Group"] = group;
        byte[] header = [.. bytes[..12], .. new byte[4], .. System.Text.Encoding.UTF8.GetBytes(info.ToJsonString())];
        BinaryPrimitives.WriteInt32LittleEndian(header.AsSpan(12), header.Length - Prefix);
        byte[] content = [.. header, .. BitConverter.GetBytes(XxHash3.HashToUInt64(header)), .. bytes[(Prefix + length + Hash)..^32]];
        File.WriteAllBytes(target, [.. content, .. SHA256.HashData(content)]);
        return target;
    }
}
