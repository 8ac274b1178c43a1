using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>Intact files come back from quarantine, but never in place of a newer vote or newer data.</summary>
public sealed class QuarantineUndoTests
{
    private const string LinkFailure = "The state cannot be copied: IO error: while link file to 000008.sst: Operation not permitted";

    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    [Trait("Takes", "medium")]
    public async Task A_majority_in_quarantine_gets_its_data_back(int count)
    {
        await using var cluster = await StartAsync();
        await cluster.ForgetLogAsync();
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("late", "only in the log"));
        var moved = cluster.Members.Take(count).ToList();
        await QuarantineAsync(cluster, moved);

        // The members run without their data for some time, and are restarted.
        cluster.Network.Heal();
        foreach (var member in moved)
            await member.StartAsync();
        foreach (var member in moved)
            await Eventually.TrueAsync("the member to wait for its peers", () => member.Group.GetStatus().WaitsFor is not null);
        Assert.Contains("cannot be locked", Assert.Throws<RaftStorageException>(() => Undo(moved[0])).Message, StringComparison.Ordinal);
        foreach (var member in moved)
            await member.StopAsync();

        foreach (var member in moved)
            Assert.False(Directory.Exists(Undo(member)));
        await Task.WhenAll(moved.Select(member => member.StartAsync()));
        await cluster.WaitForLeaderAsync();
        Assert.Equal("value", await moved[0].ReadLinearizableAsync("key"));
        Assert.Equal("only in the log", await moved[1].ReadLinearizableAsync("late"));
        Assert.All(moved, member => Assert.Empty(Quarantines(member)));
    }

    [Fact]
    public async Task A_repaired_member_keeps_its_newer_files_and_only_its_last_quarantine_is_undone()
    {
        await using var cluster = await StartAsync();
        var member = cluster.Followers.First();
        await QuarantineAsync(cluster, [member]);
        var first = Assert.Single(Quarantines(member));
        cluster.Network.Heal();
        await member.StartAsync();
        await Eventually.TrueAsync(
            "the repair",
            () => member.Group.GetStatus() is { Role: RaftRole.Follower or RaftRole.Leader, Quarantine: null });
        await member.StopAsync();
        AssertRefused(member, "newer votes or writes");

        // The clock has gone back, so the later quarantine has the earlier name.
        var last = Quarantine.MoveAll(FolderOf(member), new(LinkFailure, DamageCode.StateFiles), DateTimeOffset.UnixEpoch);
        Assert.Equal(last, Undo(member));
        Assert.Equal(first, Assert.Single(Quarantines(member)));
    }

    [Fact]
    public async Task An_unsafe_undo_changes_nothing()
    {
        await using var cluster = await StartAsync();
        var member = cluster.Followers.First();
        await QuarantineAsync(cluster, [member]);
        var quarantine = Assert.Single(Quarantines(member));

        var path = Path.Combine(FolderOf(member), "members");
        var unused = MembersFile.Read(path)!;
        foreach (var used in new[] { unused with { VoteBegun = true }, unused with { LogBegun = true } })
        {
            used.Write(path);
            AssertRefused(member, "newer votes or writes");
        }

        unused.Write(path);
        foreach (var reason in new[] { "Its state has diverged: ", "The group folder of this member was replaced by an older copy", LinkFailure })
        {
            await File.WriteAllTextAsync(Path.Combine(quarantine, Quarantine.ReasonName), reason);
            if (reason != LinkFailure)
                AssertRefused(member, "Checksums cannot prove");
        }

        foreach (var table in Directory.GetFiles(Path.Combine(quarantine, "state"), "*.sst", SearchOption.AllDirectories))
            Inflicted.On(table, DamageKind.FlippedBit);
        AssertRefused(member, "are damaged");
    }

    [Fact]
    public async Task The_code_of_a_reason_decides_and_not_its_words()
    {
        await using var cluster = await StartAsync();
        var member = cluster.Followers.First();
        await member.StopAsync();
        var quarantine = Quarantine.MoveAll(FolderOf(member), new(LinkFailure, DamageCode.Other), DateTimeOffset.UnixEpoch);
        var file = Path.Combine(quarantine, Quarantine.ReasonName);
        Assert.Equal(LinkFailure, Quarantine.ReadReason(FolderOf(member)));
        AssertRefused(member, "Checksums cannot prove");

        await File.WriteAllTextAsync(file, $"{LinkFailure}\nCode: OfALaterRelease");
        AssertRefused(member, "Checksums cannot prove");

        await File.WriteAllTextAsync(file, "Other words.\r\nCode: StateFiles\r\n");
        Assert.Equal(quarantine, Undo(member));
    }

    [Fact]
    public async Task An_interrupted_undo_stops_the_start_until_it_is_completed()
    {
        await using var cluster = await StartAsync();
        var member = cluster.Followers.First();
        await member.StopAsync();
        var quarantine = Quarantine.MoveAll(FolderOf(member), new(LinkFailure, DamageCode.StateFiles), DateTimeOffset.UnixEpoch);
        await File.WriteAllTextAsync(Path.Combine(FolderOf(member), Quarantine.UndoMarkName), Path.GetFileName(quarantine));
        Directory.Move(Path.Combine(quarantine, "state"), Path.Combine(FolderOf(member), "state"));

        var refusal = await Assert.ThrowsAsync<RaftStorageException>(() => member.StartAsync());
        Assert.Contains("Run it again", refusal.Message, StringComparison.Ordinal);
        await member.StopAsync();
        Undo(member);
        await member.StartAsync();
        Assert.Equal("value", await member.ReadLinearizableAsync("key"));
        Assert.Empty(Quarantines(member));
    }

    private static async Task<TestCluster> StartAsync()
    {
        var cluster = await TestCluster.StartAsync(3);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        foreach (var member in cluster.Members)
            await member.ReadLinearizableAsync("key");
        return cluster;
    }

    /// <summary>Moves intact files to quarantine, and stops the members. They stay isolated, so that no peer repairs them.</summary>
    private static async Task QuarantineAsync(TestCluster cluster, IReadOnlyList<TestMember> members)
    {
        foreach (var member in members)
            cluster.Network.Isolate(member.Id, cluster.Ids);
        foreach (var member in members)
        {
            member.Group.Replica!.Health.Fail("Its state failed.", RaftStorageException.Damage(DamageCode.StateFiles, LinkFailure));
            await Eventually.TrueAsync("the quarantine", () => member.Group.GetStatus() is { Fault: null, Quarantine: not null });
            await member.StopAsync();
        }
    }

    private static void AssertRefused(TestMember member, string reason)
    {
        var before = Files();
        Assert.Contains(reason, Assert.Throws<RaftStorageException>(() => Undo(member)).Message, StringComparison.Ordinal);
        Assert.Equal(before, Files());

        List<(string, ulong)> Files() =>
            [.. Directory.GetFiles(member.Folder, "*", SearchOption.AllDirectories).Order().Select(path => (path, SnapshotChecksums.OfFile(path)))];
    }

    private static string Undo(TestMember member) => QuarantineUndo.Run(member.Folder, "default", CancellationToken.None);

    private static string FolderOf(TestMember member) => GroupFolder.PathOf(member.Folder, "default");

    private static string[] Quarantines(TestMember member) => Directory.GetDirectories(FolderOf(member), "quarantine-*");
}
