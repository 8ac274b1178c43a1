using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests;

public sealed class RestartTests
{
    private static RaftGroupOptions FrequentSnapshots(RaftGroupOptions options) => new()
    {
        Voters = options.Voters,
        Tables = options.Tables,
        SnapshotEntries = 100,
    };

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [Trait("Takes", "medium")]
    public async Task A_group_keeps_its_state_when_all_members_are_stopped_and_started(int members)
    {
        await using var cluster = await TestCluster.StartAsync(members);
        var written = await cluster.Members[0].Group.ProposeAsync(KeyValueTable.Put("key", "kept"));
        foreach (var member in cluster.Members)
            await member.StopAsync();
        foreach (var member in cluster.Members)
            await member.StartAsync();
        await cluster.WaitForLeaderAsync();
        foreach (var member in cluster.Members)
            Assert.Equal("kept", await member.ReadLinearizableAsync("key"));

        // The versions continue.
        var next = await cluster.Members[0].Group.ProposeAsync(KeyValueTable.Put("key", "next"));
        Assert.True(next.Version > written.Version);
    }

    [Fact]
    public async Task A_follower_that_was_stopped_catches_up_from_the_log()
    {
        await using var cluster = await TestCluster.StartSteadyAsync(3);
        var follower = cluster.Followers.First();
        await follower.StopAsync();
        for (var i = 0; i < 50; i++)
            await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key-" + i, "value"));
        await follower.StartAsync();
        Assert.Equal("value", await follower.ReadLinearizableAsync("key-49"));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_follower_that_was_stopped_catches_up_from_a_snapshot_if_the_log_is_gone()
    {
        await using var cluster = await TestCluster.StartSteadyAsync(3, FrequentSnapshots);
        var follower = cluster.Followers.First();
        await follower.StopAsync();
        await WriteAndForgetLogAsync(cluster, entries: 250);
        await follower.StartAsync();
        Assert.Equal("value", await follower.ReadLinearizableAsync("key-0"));
        Assert.Equal("value", await follower.ReadLinearizableAsync("key-249"));

        // One reset at the start, and one for the snapshot.
        Assert.Equal(2, follower.Table.Resets);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "long")]
    public async Task A_wiped_follower_votes_only_after_it_has_caught_up(bool logIsGone)
    {
        await using var cluster = await TestCluster.StartAsync(3, FrequentSnapshots);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("early", "value"));
        var follower = cluster.Followers.First();
        await follower.StopAsync();
        follower.Wipe();
        if (logIsGone)
            await WriteAndForgetLogAsync(cluster, entries: 250);
        // The member finds the leader, but receives no entries yet.
        cluster.Network.HangRounds(follower.Id);
        await follower.StartAsync();
        await Eventually.TrueAsync(
            "the wiped member to find the leader",
            () => follower.Group.GetStatus().WaitsFor?.Contains("is catching up", StringComparison.Ordinal) == true);
        Assert.Equal(RaftRole.Learner, follower.Group.GetStatus().Role);
        cluster.Network.Resume();
        Assert.Equal("value", await follower.ReadLinearizableAsync("early"));
        await follower.WaitUntilVotingAsync();

        // The member counts again: with it, the group survives the loss of another member.
        await cluster.Members.First(member => !member.IsLeader && member != follower).StopAsync();
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("late", "value"));
        Assert.Equal("value", await follower.ReadLinearizableAsync("late"));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_wiped_member_does_not_vote_for_a_member_without_all_committed_entries()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (leader, behind) = (cluster.Leader, cluster.Followers.First());
        var witness = cluster.Followers.Last();
        await behind.StopAsync();
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "committed on two"));
        await leader.StopAsync();
        await witness.StopAsync();
        witness.Wipe();

        // The only member with the write is stopped. The other two must not elect a leader.
        await behind.StartAsync();
        await witness.StartAsync();
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(3));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => witness.Group.WaitForLeaderAsync(patience.Token));

        await leader.StartAsync();
        await cluster.WaitForLeaderAsync();
        Assert.Equal("committed on two", await behind.ReadLinearizableAsync("key"));
        Assert.Equal("committed on two", await witness.ReadLinearizableAsync("key"));
    }

    private static async Task WriteAndForgetLogAsync(TestCluster cluster, int entries)
    {
        for (var i = 0; i < entries; i++)
            await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key-" + i, "value"));
        await cluster.ForgetLogAsync();
    }
}
