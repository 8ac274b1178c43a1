using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>A voter was replaced while another one was away. Later, only the new voter and the one that was away are left.</summary>
public sealed class NewVoterTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    [Trait("Takes", "long")]
    public async Task A_voter_elects_a_new_voter_that_it_knows_as_a_learner_or_trusts(bool knowsLearner)
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (away, added) = await ReplaceAsync(cluster, knowsLearner);
        away.IsTrusted = knowsLearner ? null : peer => peer == added.Id;
        await away.StartAsync();

        await Eventually.TrueAsync("the new voter to lead", () => added.IsLeader);
        await added.Group.ProposeAsync(KeyValueTable.Put("key", "after"));
        await Eventually.TrueAsync("the write on the voter that was away", () => away.Read("key") == "after");
    }

    [Fact]
    public async Task A_voter_refuses_an_unknown_candidate_and_says_what_to_do()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (away, added) = await ReplaceAsync(cluster, knowsLearner: false);
        await away.StartAsync();

        var open = new OpenChannel { Group = "default", Purpose = Purpose.Election, Speaks = ClusterVersions.Newest };
        var refusal = Handshake.CheckChannel(open, added.Id, away.Group.Replica);
        Assert.Contains("add it to this member's Peers", refusal!.Refused, StringComparison.Ordinal);
        Assert.False(added.IsLeader);
    }

    private static async Task<(TestMember Away, TestMember Added)> ReplaceAsync(TestCluster cluster, bool knowsLearner)
    {
        var (leader, away, replaced) = (cluster.Leader, cluster.Followers.First(), cluster.Followers.Last());
        if (!knowsLearner)
            await away.StopAsync();
        var added = await cluster.StartNewMemberAsync(leader, replaced);
        await leader.Group.AddLearnerAsync(TestMember.Peer(added.Id));
        if (knowsLearner)
        {
            await Eventually.TrueAsync("the learner to be known", () => away.Group.GetStatus().Members.Count == 4);
            await away.StopAsync();
        }

        await Eventually.TrueAsync(
            "the learner to be ready",
            () => added.Group.Replica!.Engine.IsAdmitted && cluster.Leader.Group.Replica!.Engine.IsCaughtUp(added.Id));
        await leader.Group.PromoteAsync(added.Id);
        await leader.Group.RemoveAsync(replaced.Id);
        await replaced.StopAsync();
        await leader.StopAsync(new CancellationToken(canceled: true));
        return (away, added);
    }
}
