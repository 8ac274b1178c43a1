using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Tests members with different leadership priorities.</summary>
public sealed class LeaderPriorityTests
{
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(50);

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_voter_with_the_highest_priority_becomes_the_leader_without_a_lost_write()
    {
        await using var cluster = await StartAsync(0, 10, 20);
        await using var load = new WriteLoad(cluster);
        await cluster.WaitForLeaderAsync();
        await Eventually.TrueAsync("member-3 to lead", () => cluster.Members[2].IsLeader);
        await load.SomeWritesAsync();
        await load.EndAsync();
        Assert.True(cluster.Members[2].IsLeader);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_preferred_voter_leads_again_after_its_return()
    {
        await using var cluster = await StartAsync(0, 0, 20);
        var preferred = cluster.Members[2];
        await Eventually.TrueAsync("it to lead", () => preferred.IsLeader);
        await preferred.StopAsync();
        var meanwhile = await cluster.WaitForLeaderAsync();
        await meanwhile.Group.ProposeAsync(KeyValueTable.Put("key", "meanwhile"));
        await preferred.StartAsync();
        await Eventually.TrueAsync("it to lead again", () => preferred.IsLeader);
        Assert.Equal("meanwhile", await preferred.ReadLinearizableAsync("key"));
    }

    [Fact]
    public async Task A_learner_with_a_high_priority_becomes_the_leader_only_after_its_promotion()
    {
        await using var cluster = await StartAsync(0);
        var leader = cluster.Members[0];
        var added = await cluster.StartNewMemberAsync(leader);
        await leader.Group.AddLearnerAsync(TestMember.Peer(added.Id));
        await Eventually.TrueAsync("it to have caught up", () => leader.Group.Replica!.Engine.IsCaughtUp(added.Id));
        await Task.Delay(10 * Interval, TestContext.Current.CancellationToken);
        Assert.True(leader.IsLeader);
        await leader.Group.AddVoterAsync(TestMember.Peer(added.Id));
        await Eventually.TrueAsync("it to lead", () => added.IsLeader);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Leadership_does_not_move_between_voters_with_equal_priority()
    {
        await using var cluster = await StartAsync(7, 7, 7);
        var leader = await cluster.WaitForLeaderAsync();
        var term = leader.Group.GetStatus().Term;
        await Task.Delay(20 * Interval, TestContext.Current.CancellationToken);
        Assert.Equal((true, term), (leader.IsLeader, leader.Group.GetStatus().Term));
    }

    [Theory]
    [InlineData(-1, 5000, "LeaderPriority")]
    [InlineData(101, 5000, "LeaderPriority")]
    [InlineData(0, 1, "LeaderPriorityCheckInterval")]
    public void Invalid_options_are_refused(int priority, int milliseconds, string option)
    {
        var options = new RaftGroupOptions { Voters = [TestMember.Peer("a")], Tables = [], LeaderPriority = priority, LeaderPriorityCheckInterval = TimeSpan.FromMilliseconds(milliseconds) };
        var error = Assert.Throws<ArgumentException>(() => options.Validate(TestMember.Peer("a")));
        Assert.Contains(option, error.Message, StringComparison.Ordinal);
    }

    /// <summary>Starts members with these priorities, in the order of their names. A member that is started later has priority 50.</summary>
    private static async Task<TestCluster> StartAsync(params int[] priorities)
    {
        var next = -1;
        var cluster = new TestCluster(priorities.Length, options => TestCluster.Patient(options) with
        {
            LeaderPriority = Interlocked.Increment(ref next) is var i && i < priorities.Length ? priorities[i] : 50,
            LeaderPriorityCheckInterval = Interval,
        });
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await cluster.WaitForLeaderAsync();
        return cluster;
    }
}
