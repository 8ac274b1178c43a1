using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Founding;

/// <summary>A group is founded exactly once, by all its first voters.</summary>
public sealed class FoundingTests
{
    /// <summary>Enough time to elect a leader, if that were possible.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Two_of_three_voters_wait_for_the_third_and_report_its_name()
    {
        await using var cluster = new TestCluster(3);
        var late = cluster.Members[2];
        await Task.WhenAll(cluster.Members.Take(2).Select(member => member.StartAsync()));
        await NobodyLeadsAsync(cluster.Members[0]);
        foreach (var member in cluster.Members.Take(2))
        {
            await ReportsAsync(
                member, "Waiting for member-3, which has not answered: group 'default' can only be founded, or joined, with it.");
        }

        await late.StartAsync();
        var leader = await cluster.WaitForLeaderAsync();
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        Assert.Equal("value", await late.ReadLinearizableAsync("key"));
        Assert.Single(cluster.Members.Select(member => member.Group.Replica!.Incarnation).Distinct());
        Assert.All(cluster.Members, member => Assert.Null(member.Group.GetStatus().WaitsFor));
    }

    /// <summary>An acknowledged write is on two disks. One disk is lost, and the member with the other one is stopped.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "long")]
    public async Task A_wiped_voter_and_a_voter_without_entries_do_not_found_a_second_group(bool lostToo)
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (whole, wiped, empty) = (cluster.Members[0], cluster.Members[1], cluster.Members[2]);
        await empty.StopAsync();
        await (await cluster.WaitForLeaderAsync()).Group.ProposeAsync(KeyValueTable.Put("key", "acknowledged"));
        await whole.ReadLinearizableAsync("key");
        await wiped.StopAsync();
        await whole.StopAsync();
        wiped.Wipe();
        if (lostToo)
            empty.Wipe();

        await Task.WhenAll(wiped.StartAsync(), empty.StartAsync());
        await NobodyLeadsAsync(empty);
        await ReportsAsync(wiped, "Waiting for member-1, which has not answered");
        await whole.StartAsync();
        if (lostToo)
        {
            await Eventually.TrueAsync("the wiped member to name the voter that has the data", () =>
                wiped.Group.GetStatus().WaitsFor?.Contains("Of 3 voters, only member-1 still has the data of group 'default', and 2 are needed.", StringComparison.Ordinal) == true);
            Assert.Equal("acknowledged", whole.Read("key"));
            return;
        }

        await cluster.WaitForLeaderAsync();
        Assert.Equal("acknowledged", await empty.ReadLinearizableAsync("key"));
        Assert.Equal("acknowledged", await wiped.ReadLinearizableAsync("key"));
        Assert.Single(cluster.Members.Select(member => member.Group.Replica!.Incarnation).Distinct());
    }

    /// <summary>All voters were killed during the founding. One had written that the group is founded, the others only that they agree.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task Voters_that_were_killed_during_the_founding_continue_with_the_same_agreement()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var incarnation = cluster.Members[0].Group.Replica!.Incarnation;
        foreach (var member in cluster.Members)
            await member.StopAsync();
        foreach (var member in cluster.Members)
        {
            var founded = MembersFile.Read(MembersOf(member))!;
            Assert.Equal(incarnation, founded.Genesis!.Incarnation);
            member.Wipe();
            Directory.CreateDirectory(Path.GetDirectoryName(MembersOf(member))!);
            var isFirst = member == cluster.Members[0];
            (founded with { Admitted = isFirst, Incarnation = isFirst ? incarnation : null, LogBegun = false, VoteBegun = false }).Write(MembersOf(member));
        }

        await Task.WhenAll(cluster.Members.Skip(1).Select(member => member.StartAsync()));
        await NobodyLeadsAsync(cluster.Members[1]);
        await cluster.Members[0].StartAsync();
        await cluster.WaitForLeaderAsync();
        Assert.All(cluster.Members, member => Assert.Equal(incarnation, member.Group.Replica!.Incarnation));
    }

    [Fact]
    public async Task A_voter_that_has_confirmed_a_list_of_voters_refuses_another_list()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var member = cluster.Members[0];
        await StopAfterConfirmingAsync(member);

        await using var changed = new TestMember(cluster.Network, member.Id, [TestMember.Peer("member-1"), TestMember.Peer("member-2"), TestMember.Peer("member-4")], member.Folder, options => options);
        var refused = await Assert.ThrowsAsync<RaftStorageException>(() => changed.StartAsync());
        Assert.Contains("has agreed to found group 'default' with the voters member-1, member-2, member-3", refused.Message, StringComparison.Ordinal);
    }

    /// <summary>The other voters may have founded the group already. So this member must be able to take over the agreement, also after its settings list only members to join.</summary>
    [Fact]
    public async Task A_voter_that_has_confirmed_an_agreement_keeps_it_when_its_settings_only_let_it_join()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var member = cluster.Members[0];
        var founded = await StopAfterConfirmingAsync(member);

        await using var joining = new TestMember(cluster.Network, member.Id, [TestMember.Peer("member-2"), TestMember.Peer("member-3")], member.Folder, options => options);
        await joining.StartAsync();
        await joining.Group.ReadBarrierAsync(TestContext.Current.CancellationToken);
        Assert.Equal(founded.Incarnation, joining.Group.Replica!.Incarnation);
    }

    [Fact]
    public async Task Voters_with_different_lists_do_not_found_a_group_and_report_the_difference()
    {
        await using var cluster = new TestCluster(3);
        await using var other = new TestMember(
            cluster.Network, "member-3", [TestMember.Peer("member-1"), TestMember.Peer("member-3"), TestMember.Peer("member-4")], cluster.Members[2].Folder, options => options);
        await Task.WhenAll(cluster.Members[0].StartAsync(), cluster.Members[1].StartAsync(), other.StartAsync());
        await Eventually.TrueAsync("the difference to be named", () => cluster.Members[0].Group.GetStatus().WaitsFor?.Contains(
            "member-3 names other voters of group 'default' (member-1, member-3, member-4) than this member (member-1, member-2, member-3)", StringComparison.Ordinal) == true);
        Assert.Null(cluster.Members[0].Group.GetStatus().Leader);
    }

    /// <summary>Because of a wrong setting, two members have each founded a group alone. These groups stay different, even after the setting is corrected.</summary>
    [Fact]
    public async Task Two_groups_with_one_voter_and_the_same_name_are_different_groups()
    {
        await using var first = await TestCluster.StartAsync(1);
        await using var second = await TestCluster.StartAsync(1);
        Assert.NotEqual(first.Members[0].Group.Replica!.Incarnation, second.Members[0].Group.Replica!.Incarnation);
    }

    /// <summary>Stops a member, and resets its disk to the moment when it had confirmed the agreement, but had not founded the group.</summary>
    /// <returns>The file of the founded group.</returns>
    private static async Task<MembersFile> StopAfterConfirmingAsync(TestMember member)
    {
        await member.StopAsync();
        var founded = MembersFile.Read(MembersOf(member))!;
        member.Wipe();
        Directory.CreateDirectory(Path.GetDirectoryName(MembersOf(member))!);
        (founded with { Admitted = false, Incarnation = null, LogBegun = false, VoteBegun = false }).Write(MembersOf(member));
        return founded;
    }

    private static string MembersOf(TestMember member) => Path.Combine(member.Folder, "groups", "default", "members");

    /// <summary>On a busy machine, the report also names running members that have answered too late.</summary>
    private static Task ReportsAsync(TestMember member, string text) => Eventually.TrueAsync(
        $"{member.Id} to report '{text}'", () => member.Group.GetStatus().WaitsFor?.Contains(text, StringComparison.Ordinal) == true);

    private static async Task NobodyLeadsAsync(TestMember member)
    {
        using var patience = new CancellationTokenSource(Patience);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => member.Group.WaitForLeaderAsync(patience.Token));
    }
}
