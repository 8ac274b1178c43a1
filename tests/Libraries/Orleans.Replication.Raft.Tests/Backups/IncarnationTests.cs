using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Backups;

/// <summary>A member with an old incarnation of the group cannot take part in the new one, even if its log is longer.</summary>
public sealed class IncarnationTests
{
    [Fact]
    [Trait("Takes", "long")]
    public async Task A_member_that_was_not_restored_cannot_rejoin_or_bring_back_old_data()
    {
        using var folder = new BackupFolder();
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "backed up"));
        var backup = await folder.BackUpAsync(cluster.Leader);
        for (var i = 0; i < 20; i++)
            await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "given up"));
        var former = cluster.Followers.Last();
        Assert.Equal("given up", await former.ReadLinearizableAsync("key"));
        foreach (var member in cluster.Members)
            await member.StopAsync();
        var restored = cluster.Members.Where(member => member != former).ToList();
        foreach (var member in restored)
            await BackupFolder.RestoreAsync(backup, member.Folder, member.Id, cluster.Ids, replace: true);

        // This member starts first, and has the longest log.
        await former.StartAsync();
        foreach (var member in restored)
            await member.StartAsync();
        await Eventually.TrueAsync("the restored members to name the one that is not", () => restored.TrueForAll(member =>
            member.Group.GetStatus().WaitsFor?.Contains($"Waiting for {former.Id}, which refuses ('{member.Id}' has incarnation", StringComparison.Ordinal) == true));
        Assert.All(restored, member => Assert.Null(member.Group.GetStatus().Leader));
        Assert.Equal("given up", former.Read("key"));
        await Assert.ThrowsAsync<GroupUnavailableException>(async () => await former.Group.ReadBarrierAsync());

        // With an empty folder, the member founds the restored group together with the others, and gets its incarnation.
        await former.StopAsync();
        former.Wipe();
        await former.StartAsync();
        await cluster.WaitForLeaderAsync();
        foreach (var member in cluster.Members)
            Assert.Equal("backed up", await member.ReadLinearizableAsync("key"));
        await restored[0].Group.ProposeAsync(KeyValueTable.Put("key", "new life"));
        Assert.Equal("new life", await former.ReadLinearizableAsync("key"));
        await former.StopAsync();
        await former.StartAsync();
        Assert.Equal("new life", await former.ReadLinearizableAsync("key"));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Members_restored_from_different_backups_refuse_each_other()
    {
        using var folder = new BackupFolder();
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "first"));
        var first = await folder.BackUpAsync(cluster.Leader, "first");
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "second"));
        var second = await folder.BackUpAsync(cluster.Leader, "second");
        foreach (var member in cluster.Members)
            await member.StopAsync();
        var one = await BackupFolder.RestoreAsync(first, cluster.Members[0].Folder, cluster.Members[0].Id, cluster.Ids, replace: true);
        var other = await BackupFolder.RestoreAsync(second, cluster.Members[1].Folder, cluster.Members[1].Id, cluster.Ids, replace: true);
        Assert.NotEqual(one.Incarnation, other.Incarnation);
        await cluster.Members[0].StartAsync();
        await cluster.Members[1].StartAsync();
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(3));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cluster.Members[0].Group.WaitForLeaderAsync(patience.Token));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_group_is_recovered_from_one_survivor_and_refuses_its_former_members()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "kept"));
        var survivor = cluster.Followers.First();
        Assert.Equal("kept", await survivor.ReadLinearizableAsync("key"));
        foreach (var member in cluster.Members)
            await member.StopAsync();
        Assert.Throws<ArgumentException>(() => RaftGroupFolder.Recover(survivor.Folder, "default", acceptDataLoss: false));
        var recovered = RaftGroupFolder.Recover(survivor.Folder, "default", acceptDataLoss: true);
        Assert.Equal(survivor.Id, recovered.Member);
        Assert.Equal(cluster.Ids, recovered.FormerVoters);
        Assert.Throws<RaftStorageException>(() => RaftGroupFolder.Recover(survivor.Folder, "default", acceptDataLoss: true));

        // The other members were not lost. They are a majority of the former group, and continue it.
        var others = cluster.Members.Where(member => member != survivor).ToList();
        foreach (var member in others)
            await member.StartAsync();
        await cluster.WaitForLeaderAsync(others.Contains);
        await others[0].Group.ProposeAsync(KeyValueTable.Put("key", "by the former group"));
        await using var alone = new TestMember(cluster.Network, survivor.Id, [TestMember.Peer(survivor.Id)], survivor.Folder, options => options);
        await alone.StartAsync();
        await alone.Group.WaitForLeaderAsync();
        Assert.Equal("kept", await alone.ReadLinearizableAsync("key"));
        await alone.Group.ProposeAsync(KeyValueTable.Put("key", "by the survivor"));
        await others[0].Group.ProposeAsync(KeyValueTable.Put("other", "value"));
        Assert.Equal("by the survivor", alone.Read("key"));
        Assert.Equal("by the former group", await others[1].ReadLinearizableAsync("key"));
        Assert.True(alone.Group.GetStatus().Term >= recovered.Term);
    }

    /// <summary>The survivor was not one of the founders, and one founder is gone. The members in the log and in the snapshot are not valid any more.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "long")]
    public async Task After_a_change_of_members_a_group_is_recovered_with_the_survivor_only(bool withSnapshot)
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var founder = cluster.Followers.First();
        var survivor = await cluster.StartNewMemberAsync(cluster.Leader);
        await cluster.Leader.Group.AddVoterAsync(TestMember.Peer(survivor.Id));
        var learner = await cluster.StartNewMemberAsync(cluster.Leader);
        await cluster.Leader.Group.AddLearnerAsync(TestMember.Peer(learner.Id));
        await cluster.Leader.Group.RemoveAsync(founder.Id);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "kept"));
        Assert.Equal("kept", await survivor.ReadLinearizableAsync("key"));
        if (withSnapshot)
            await survivor.Group.TakeSnapshotAsync();
        await survivor.Group.ProposeAsync(KeyValueTable.Put("behind", "kept"));
        var voters = cluster.Leader.Voters();
        foreach (var member in cluster.Members)
            await member.StopAsync();
        var recovered = RaftGroupFolder.Recover(survivor.Folder, "default", acceptDataLoss: true);
        Assert.Equal(survivor.Id, recovered.Member);
        Assert.Equal(voters, recovered.FormerVoters);

        await using var alone = new TestMember(cluster.Network, survivor.Id, [TestMember.Peer(survivor.Id)], survivor.Folder, options => options);
        for (var start = 0; start < 2; start++)
        {
            await alone.StartAsync();
            await alone.Group.WaitForLeaderAsync();
            Assert.Equal([survivor.Id], alone.Group.GetStatus().Members.Select(member => member.Id));
            Assert.Equal(("kept", "kept"), (await alone.ReadLinearizableAsync("key"), await alone.ReadLinearizableAsync("behind")));
            await alone.Group.ProposeAsync(KeyValueTable.Put("start", $"{start}"));
            await alone.StopAsync();
        }

        // New members can be added again.
        await alone.StartAsync();
        var fresh = await cluster.StartNewMemberAsync(alone);
        await alone.Group.AddVoterAsync(TestMember.Peer(fresh.Id));
        Assert.Equal("kept", await fresh.ReadLinearizableAsync("key"));
        await fresh.StopAsync();
    }

    [Fact]
    public async Task A_damaged_survivor_cannot_be_recovered()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        for (var i = 0; i < 80; i++)
            await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key-" + i, "value"));
        var survivor = cluster.Followers.First();
        await survivor.ReadLinearizableAsync("key-79");
        foreach (var member in cluster.Members)
            await member.StopAsync();
        var page = Path.Combine(survivor.Folder, "log", "0000000001");
        var bytes = await File.ReadAllBytesAsync(page);
        bytes[bytes.AsSpan().IndexOf("key-40"u8)] ^= 1;
        await File.WriteAllBytesAsync(page, bytes);
        var members = await File.ReadAllTextAsync(Path.Combine(BackupFolder.GroupOf(survivor.Folder), "members"));
        var refused = Assert.Throws<RaftStorageException>(() => RaftGroupFolder.Recover(survivor.Folder, "default", acceptDataLoss: true));
        Assert.Contains("its checksum is wrong", refused.Message, StringComparison.Ordinal);
        Assert.Equal(members, await File.ReadAllTextAsync(Path.Combine(BackupFolder.GroupOf(survivor.Folder), "members")));
    }
}
