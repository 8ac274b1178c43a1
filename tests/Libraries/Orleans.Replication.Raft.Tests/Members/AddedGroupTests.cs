using Orleans.Replication.Raft.Tests.Backups;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Groups that are added and removed while their node runs.</summary>
public sealed class AddedGroupTests
{
    private const string Name = "orders.7";

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_group_moves_from_one_member_to_another_while_the_nodes_run()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (stays, leaves, comes) = (cluster.Members[0], cluster.Members[1], cluster.Members[2]);
        await Task.WhenAll(AddAsync(stays, stays.Id), AddAsync(leaves, stays.Id));
        var group = stays.Node.Groups[Name];
        await group.AddVoterAsync(TestMember.Peer(leaves.Id));
        var written = await group.ProposeAsync(KeyValueTable.Put("key", "value"));

        await AddAsync(comes, stays.Id, leaves.Id);
        await group.AddVoterAsync(TestMember.Peer(comes.Id));
        var left = leaves.Node.Groups[Name];
        Assert.False(left.HasLeft);
        await group.RemoveAsync(leaves.Id);
        await Eventually.TrueAsync("the removed member to know that its removal is committed", () => left.HasLeft);
        await leaves.Node.RemoveGroupAsync(Name);

        Assert.Equal(["default"], leaves.Node.Groups.Keys);
        Assert.Equal(["default"], Directory.EnumerateDirectories(Path.Combine(leaves.Folder, "groups")).Select(Path.GetFileName));
        Assert.Equal(RaftRole.Stopped, left.GetStatus().Role);
        await comes.Node.Groups[Name].ReadBarrierAsync(TestContext.Current.CancellationToken);
        Assert.Equal(written.Version, Read(comes));

        // The member has no memory of the group. It comes back as any new member.
        await AddAsync(leaves, stays.Id, comes.Id);
        await group.AddVoterAsync(TestMember.Peer(leaves.Id));
        await leaves.Node.Groups[Name].ReadBarrierAsync(TestContext.Current.CancellationToken);
        Assert.Equal(written.Version, Read(leaves));
        Assert.Equal(CommandStatus.Ok, (await leaves.Group.ProposeAsync(KeyValueTable.Put("other", "group"))).Status);
    }

    [Fact]
    public async Task A_removed_group_is_gone_after_a_restart_and_the_others_keep_their_log()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        await AddAsync(member, member.Id);
        await member.Node.Groups[Name].WaitForLeaderAsync();
        await member.Node.Groups[Name].ProposeAsync(KeyValueTable.Put("key", "value"));
        await member.Group.ProposeAsync(KeyValueTable.Put("key", "kept"));
        await member.Node.RemoveGroupAsync(Name);
        await member.StopAsKilledAsync();

        await member.StartAsync();
        await cluster.WaitForLeaderAsync();
        Assert.Equal("kept", await member.ReadLinearizableAsync("key"));
        await AddAsync(member, member.Id);
        await member.Node.Groups[Name].WaitForLeaderAsync();
        await member.Node.Groups[Name].ReadBarrierAsync(TestContext.Current.CancellationToken);
        Assert.False(member.Node.Groups[Name].GetReader("kv").TryGet("key"u8, out _));
    }

    /// <summary>A member that has lost its folder does not count as a founder any more (SAFETY 12).</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_group_that_others_decide_to_found_is_founded_only_with_the_folders_in_the_agreement()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var genesis = FoundingRules.FindAgreement([.. cluster.Members.Select(member => member.Node.PrepareGroup(Name))]);
        var (founder, other, replaced) = (cluster.Members[0], cluster.Members[1], cluster.Members[2]);
        Directory.Delete(Path.Combine(replaced.Folder, "groups", Name), recursive: true);

        await Task.WhenAll(FoundAsync(founder), FoundAsync(replaced));
        await Task.Delay(TimeSpan.FromSeconds(2), TestContext.Current.CancellationToken);
        Assert.All([founder, replaced], member => Assert.Null(member.Node.Groups[Name].GetStatus().Leader));

        await FoundAsync(other);
        await other.Node.Groups[Name].ProposeAsync(KeyValueTable.Put("key", "value"), new CancellationTokenSource(TimeSpan.FromSeconds(30)).Token);
        await Eventually.TrueAsync("the member to join", () => Read(replaced) > 0);
        Assert.Equal(genesis!.Incarnation, replaced.Node.Groups[Name].GetStatus().Incarnation);

        Task FoundAsync(TestMember member) => member.Node.AddGroupAsync(Options(Name, [.. cluster.Ids]) with { Genesis = genesis });
    }

    [Fact]
    public async Task A_member_reports_whether_it_has_data_of_a_group_that_another_group_wants_to_found()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        Assert.True(member.Node.PrepareGroup(Name, create: false) is { State: FounderState.Ready, Folder: "" });
        Assert.False(GroupFolder.Exists(member.Folder, Name));

        await AddAsync(member, member.Id);
        await member.Node.Groups[Name].ProposeAsync(KeyValueTable.Put("key", "value"));
        await member.StopAsync();
        await member.StartAsync();
        Assert.Equal(FounderState.Member, member.Node.PrepareGroup(Name, create: false).State);
        Damage(member);
        Assert.Equal(FounderState.Member, member.Node.PrepareGroup(Name, create: true).State);
    }

    [Fact]
    public async Task A_damaged_folder_that_was_never_used_is_replaced()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        var before = member.Node.PrepareGroup(Name);
        Damage(member);
        var after = member.Node.PrepareGroup(Name);
        Assert.Equal(FounderState.Ready, after.State);
        Assert.NotEqual(before.Folder, after.Folder);
    }

    /// <summary>The silos of a shard open their replicas in this way.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task Restored_members_found_the_group_again_when_their_settings_list_only_the_others()
    {
        using var folder = new BackupFolder();
        await using var cluster = await TestCluster.StartAsync(3);
        var first = cluster.Members[0];
        await AddAsync(first, first.Id);
        await first.Node.Groups[Name].ProposeAsync(KeyValueTable.Put("key", "value"));
        var backup = folder["backup"];
        await first.Node.Groups[Name].BackupAsync(backup);
        await first.Node.RemoveGroupAsync(Name);

        foreach (var member in cluster.Members)
            await BackupFolder.RestoreAsync(backup, member.Folder, member.Id, cluster.Ids);
        await Task.WhenAll(cluster.Members.Select(member => AddAsync(member, [.. cluster.Ids.Where(id => id != member.Id)])));
        foreach (var member in cluster.Members)
            await Eventually.TrueAsync("the member to have the data and a leader", () => member.Node.Groups[Name].GetStatus().Leader is not null && Read(member) > 0);
    }

    [Fact]
    public async Task A_second_group_with_the_same_name_is_refused()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        await Assert.ThrowsAsync<ArgumentException>(() => member.Node.AddGroupAsync(Options("DEFAULT", member.Id)));
        await member.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
    }

    private static Task<RaftGroup> AddAsync(TestMember member, params string[] voters) => member.Node.AddGroupAsync(Options(Name, voters));

    private static RaftGroupOptions Options(string name, params string[] voters) => new() { Name = name, Voters = [.. voters.Select(TestMember.Peer)], Tables = [new KeyValueTable()] };

    private static void Damage(TestMember member) => File.WriteAllText(Path.Combine(member.Folder, "groups", Name, "members"), "damaged");

    private static long Read(TestMember member) => member.Node.Groups[Name].GetReader("kv").TryGet("key"u8, out var record) ? record.Version : 0;
}
