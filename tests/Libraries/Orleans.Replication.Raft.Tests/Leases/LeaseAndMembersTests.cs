using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Leases;

/// <summary>
/// SAFETY S9 during a change of members. A lease needs a majority of the current configuration, which is the last one in the log, committed or not. Promises of a majority of an
/// older configuration are not enough: after two changes, there could be a majority without any of these voters.
/// </summary>
public sealed class LeaseAndMembersTests
{
    [Fact]
    [Trait("Takes", "medium")]
    public async Task After_a_voter_was_added_the_old_majority_is_not_enough_for_a_lease()
    {
        await using var cluster = await StartAsync();
        var (leader, joined) = await HoldingByTwoOfThreeAsync(cluster);
        var before = Engine(leader).Configuration;
        var next = before.Configuration.With(before.Configuration.Find(joined.Id)! with { Role = RaftMemberRole.Voter });

        // The new voter and one of the others receive no message. Two of three voters have confirmed the leader, but two of four are not a majority.
        cluster.Network.HangRounds(joined.Id);
        var leadership = Engine(leader).Leadership!;
        var change = Engine(leader).ChangeConfigurationAsync(leadership, next, before, TestContext.Current.CancellationToken);
        await Eventually.TrueAsync("the change to be in the leader's log", () => Engine(leader).Configuration.Configuration.IsVoter(joined.Id));
        Assert.True(leader.IsLeader, "It has lost its leadership: the test has shown nothing.");
        Assert.False(Engine(leader).HoldsLease);
        Assert.False(Engine(leader).TryGetLeaseIndex(leadership, out _));
        await Assert.ThrowsAsync<GroupUnavailableException>(() => leader.Group.ReadByLeaseAsync(leader, member => member.Read("key")).AsTask());
        Assert.False(change.IsCompleted, $"The change has ended as {change.Status}, and the member is {leader.Group.Role}.");

        // With a third of four voters, there is a majority again.
        cluster.Network.Resume();
        await change;
        await Eventually.TrueAsync("a lease again", () => Engine(leader).HoldsLease);
        Assert.Equal("value", await leader.Group.ReadByLeaseAsync(leader, member => member.Read("key")));
    }

    private static IConsensusEngine Engine(TestMember member) => member.Group.Replica!.Engine;

    /// <summary>Three voters with clocks that the test has stopped. So a lease stays valid, and no other leader is elected, even if messages are slow.</summary>
    private static async Task<TestCluster> StartAsync()
    {
        var cluster = new TestCluster(3, options => options with
        {
            // The leader waits this long only for a follower that has answered within the election timeout. Otherwise, it would step down during the test.
            AppendTimeout = TimeSpan.FromSeconds(60),
            MinElectionTimeout = TimeSpan.FromSeconds(3),
            MaxElectionTimeout = TimeSpan.FromSeconds(4.5),
            ReadTimeout = TimeSpan.FromSeconds(2),
        });
        foreach (var member in cluster.Members)
            member.Time = new SteppedClock();
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await cluster.WaitForLeaderAsync();
        return cluster;
    }

    /// <summary>A learner that has joined, a follower that does not answer any more, and a leader whose lease depends on the other follower and itself.</summary>
    private static async Task<(TestMember Leader, TestMember Learner)> HoldingByTwoOfThreeAsync(TestCluster cluster)
    {
        var first = cluster.Leader;
        var learner = await cluster.StartNewMemberAsync(first);
        await first.Group.AddLearnerAsync(TestMember.Peer(learner.Id));
        await Eventually.TrueAsync("the learner to have caught up", () => cluster.Members.Any(member => member.IsLeader && Engine(member).IsCaughtUp(learner.Id)));
        var leader = await cluster.WaitForLeaderAsync();

        // Time has stopped. Members that have received a message of the leader do not vote for others.
        foreach (var member in cluster.Members)
            (member.Time as SteppedClock)?.Stop();
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        await Eventually.TrueAsync("all to hear from the leader", () => cluster.Members.All(member => member.Read("key") == "value"));
        var silent = cluster.Members.First(member => member != leader && member != learner);
        cluster.Network.HangRounds(silent.Id);

        // The confirmation of the silent follower has expired.
        ((SteppedClock)leader.Time).Step(TimeSpan.FromSeconds(5));
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        await Eventually.TrueAsync("a lease of two of three", () => leader.IsLeader && Engine(leader).HoldsLease);
        return (leader, learner);
    }
}
