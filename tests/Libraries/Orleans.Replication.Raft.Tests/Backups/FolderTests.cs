using System.Text;
using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Backups;

/// <summary>Tests the verification and the log of a stopped group's folder.</summary>
public sealed class FolderTests
{
    [Fact]
    public async Task Verification_finds_no_problem_after_a_snapshot_and_more_writes()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        for (var i = 0; i < 100; i++)
            await member.Group.ProposeAsync(KeyValueTable.Put("key-" + i, "value"));
        await member.Group.TakeSnapshotAsync();
        for (var i = 0; i < 100; i++)
            await member.Group.ProposeAsync(KeyValueTable.Put("more-" + i, "value"));
        var inUse = Assert.Throws<RaftStorageException>(() => RaftGroupFolder.Verify(member.Folder, "default"));
        Assert.Contains("another process uses", inUse.Message, StringComparison.Ordinal);
        await member.StopAsync();
        var verified = RaftGroupFolder.Verify(member.Folder, "default");
        Assert.Empty(verified.Problems);
        Assert.Equal(200, verified.Records["kv"]);
        Assert.True(verified.LogEntries >= 100);
        Assert.True(verified.AppliedIndex >= 200);

        // Verification has changed nothing.
        await member.StartAsync();
        await member.Group.WaitForLeaderAsync();
        Assert.Equal("value", await member.ReadLinearizableAsync("more-99"));
    }

    [Theory]
    [InlineData("members", "members")]
    [InlineData("log/0000000001", "log")]
    [InlineData("state/current", "current")]
    [InlineData("state/1/*.sst", "The state")]
    [InlineData("state/1/MANIFEST*", "The state")]
    [InlineData("snapshots/*/*.sst", "The snapshot")]
    [InlineData("snapshots/*/snapshot.json", "snapshot.json")]
    [Trait("Takes", "long")]
    public async Task Verification_names_the_damaged_part_of_a_folder(string pattern, string named)
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        for (var i = 0; i < 80; i++)
            await member.Group.ProposeAsync(KeyValueTable.Put("key-" + i, "value"));
        if (pattern.StartsWith("snapshots", StringComparison.Ordinal))
            await member.Group.TakeSnapshotAsync();
        await member.StopAsync();
        var path = Find(pattern.StartsWith("log", StringComparison.Ordinal) ? member.Folder : BackupFolder.GroupOf(member.Folder), pattern.Split('/'));
        var bytes = await File.ReadAllBytesAsync(path);
        bytes.AsSpan(0, Math.Min(bytes.Length, 2000)).Clear();
        await File.WriteAllBytesAsync(path, bytes);
        var found = RaftGroupFolder.Verify(member.Folder, "default");
        Assert.Contains(found.Problems, problem => problem.Contains(named, StringComparison.Ordinal));
    }

    [Fact]
    public async Task The_log_can_be_read_across_several_files()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        await Versions.ClusterVersionTests.WaitForVersionAsync(cluster, ClusterVersions.Newest);
        var keys = new List<string>();
        for (var i = 0; i < 150; i++)
        {
            keys.Add("key-" + i);
            await member.Group.ProposeAsync(KeyValueTable.Put(keys[^1], new string('v', i % 10 == 0 ? 200_000 : i), i % 7 == 0 ? 0 : null));
        }

        var committed = member.Group.GetStatus().CommitIndex;
        await member.StopAsync();
        var entries = RaftGroupFolder.ReadLog(member.Folder, "default").ToList();
        Assert.Equal(Enumerable.Range(1, (int)committed), entries.Select(entry => (int)entry.Index));
        Assert.All(entries, entry => Assert.Null(entry.Problem));
        Assert.All(entries, entry => Assert.True(entry.Committed));
        var commands = entries.SelectMany(entry => entry.Commands).ToList();
        Assert.Equal("open-session", commands[0].Result);

        // On a busy machine, a command may be repeated. Then only the first one changes something.
        var effective = commands.Where(command => command.Changes.Count > 0).ToList();
        Assert.Equal(["settings", "versions", "versions"],
            effective[..3].Select(command => Encoding.UTF8.GetString(Assert.Single(command.Changes).Key.Span)).Order());
        var applies = effective[3..];
        Assert.Equal(keys, applies.Select(command => Encoding.UTF8.GetString(Assert.Single(command.Changes).Key.Span)));
        Assert.Equal(Enumerable.Range(4, 150), applies.Select(command => (int)command.Sequence));
        Assert.Equal(200_000, applies[10].Changes[0].Bytes);
        Assert.All(applies, command => Assert.Equal(("applied", "kv"), (command.Result, command.Table)));
        Assert.Equal([5L, 6L], RaftGroupFolder.ReadLog(member.Folder, "default", 5, 6).Select(entry => entry.Index));
    }

    [Fact]
    public async Task A_configuration_in_the_log_contains_the_new_members()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        await member.Group.AddLearnerAsync(TestMember.Peer("absent"));
        await member.Group.RemoveAsync("absent");
        await member.StopAsync();
        var changes = RaftGroupFolder.ReadLog(member.Folder, "default").Where(entry => entry.Kind == "configuration").ToList();
        Assert.Equal(2, changes.Count);
        Assert.Equal(
            [("absent", RaftMemberRole.Learner), (member.Id, RaftMemberRole.Voter)],
            changes[0].Members.Select(known => (known.Id, known.Role)).Order());
        Assert.All(changes[0].Members, known => Assert.NotEmpty(known.Address));
        Assert.Equal(member.Id, Assert.Single(changes[1].Members).Id);
        Assert.DoesNotContain(RaftGroupFolder.ReadLog(member.Folder, "default"), entry => entry.Kind == "other");
    }

    [Fact]
    public async Task The_intact_entries_of_a_damaged_log_can_still_be_read()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        for (var i = 0; i < 80; i++)
            await member.Group.ProposeAsync(KeyValueTable.Put("key-" + i, "value"));
        await member.StopAsync();
        var page = Path.Combine(member.Folder, "log", "0000000001");
        var bytes = await File.ReadAllBytesAsync(page);
        bytes[bytes.AsSpan().IndexOf("key-40"u8)] ^= 1;
        await File.WriteAllBytesAsync(page, bytes);
        var damaged = Assert.Single(RaftGroupFolder.ReadLog(member.Folder, "default"), entry => entry.Problem is not null);
        Assert.Equal("damaged", damaged.Kind);
        var found = RaftGroupFolder.Verify(member.Folder, "default");
        Assert.Equal($"Log entry {damaged.Index}: its checksum is wrong.", Assert.Single(found.Problems));
    }

    private static string Find(string folder, string[] pattern) => pattern.Length == 1
        ? Directory.GetFiles(folder, pattern[0]).First()
        : Find(Directory.GetDirectories(folder, pattern[0]).Single(), pattern[1..]);
}
