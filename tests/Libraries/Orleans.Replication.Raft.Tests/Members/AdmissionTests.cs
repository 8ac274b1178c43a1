using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Tests when a member with an empty disk may take part (SAFETY 12).</summary>
public sealed class AdmissionTests
{
    /// <summary>Enough time to elect a leader, if that were possible.</summary>
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(3);

    /// <summary>Regression: the missing answer of a member that is out of service was treated like an empty log.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_wiped_member_does_not_treat_the_group_as_new_if_another_member_is_out_of_service()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (wiped, broken) = (cluster.Leader, cluster.Followers.First());
        var behind = cluster.Followers.Last();
        await behind.StopAsync();
        await wiped.Group.ProposeAsync(KeyValueTable.Put("key", "committed on two"));
        await wiped.StopAsync();
        wiped.Wipe();
        broken.Group.Replica!.Health.Fail("A test's fault.");

        await wiped.StartAsync();
        await behind.StartAsync();
        await NobodyLeadsAsync(behind);

        await broken.StopAsync();
        await broken.StartAsync();
        await cluster.WaitForLeaderAsync();
        Assert.Equal("committed on two", await behind.ReadLinearizableAsync("key"));
        Assert.Equal("committed on two", await wiped.ReadLinearizableAsync("key"));
    }

    /// <summary>If a member has entries of a group but was never admitted, the group is not new.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_member_with_entries_that_is_not_admitted_does_not_found_a_group_with_a_new_member()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (first, late) = (cluster.Members[0], cluster.Members[2]);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        await first.ReadLinearizableAsync("key");
        foreach (var member in cluster.Members)
            await member.StopAsync();
        late.Wipe();
        var members = Path.Combine(first.Folder, "groups", "default", "members");
        var admitted = MembersFile.Read(members)!;
        Assert.True(admitted.Admitted);
        (admitted with { Admitted = false }).Write(members);

        await Task.WhenAll(first.StartAsync(), late.StartAsync());
        await NobodyLeadsAsync(first);
        Assert.Equal(RaftRole.Learner, first.Group.GetStatus().Role);
        Assert.Equal(RaftRole.Learner, late.Group.GetStatus().Role);
    }

    /// <summary>Before the loss of its disk, the member may have voted for another leader, or acknowledged entries of another leader. So it could help an old leader to continue.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_wiped_member_follows_a_leader_only_after_a_majority_of_the_voters_has_confirmed_it()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (leader, wiped) = (cluster.Leader, cluster.Followers.First());
        var third = cluster.Followers.Last();
        await wiped.StopAsync();
        wiped.Wipe();
        cluster.Network.Cut(wiped.Id, third.Id);
        await wiped.StartAsync();
        for (var i = 0; i < 50; i++)
            await leader.Group.ProposeAsync(KeyValueTable.Put("key-" + i, "value"));
        using var patience = new CancellationTokenSource(Patience);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => wiped.Group.WaitForLeaderAsync(patience.Token));
        Assert.Equal(0, wiped.Group.Replica!.Engine.LastIndex);

        cluster.Network.Heal();
        Assert.Equal("value", await wiped.ReadLinearizableAsync("key-49"));
        await wiped.WaitUntilVotingAsync();
    }

    [Fact]
    public async Task A_member_that_was_admitted_again_does_not_vote_twice_in_the_same_term()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (wiped, candidate) = (cluster.Followers.First(), cluster.Followers.Last());
        await wiped.StopAsync();
        wiped.Wipe();
        await wiped.StartAsync();
        await wiped.WaitUntilVotingAsync();
        var term = wiped.Group.GetStatus().Term;
        Assert.Equal(cluster.Leader.Group.GetStatus().Term, term);

        // The member votes only when it has lost its leader. So repeat the request.
        cluster.Network.Isolate(wiped.Id, cluster.Ids);
        await Eventually.TrueAsync("the wiped member to miss its leader", () => wiped.Group.GetStatus().Leader is null);
        var replica = wiped.Group.Replica!;
        using var receiver = new SnapshotReceiver(replica.Snapshots);
        var preVote = new RaftRequest { PreVote = new Vote { Term = term, LastIndex = 1_000_000, LastTerm = term } };
        await Eventually.TrueAsync("a pre-vote", () => Ask(preVote).Result == 1);
        Assert.Equal(0u, Ask(new RaftRequest { Vote = new Vote { Term = term, LastIndex = 1_000_000, LastTerm = term } }).Result);
        Assert.Equal(1u, Ask(new RaftRequest { Vote = new Vote { Term = term + 1, LastIndex = 1_000_000, LastTerm = term } }).Result);

        RaftResponse Ask(RaftRequest request) =>
            replica.Engine.HandleAsync(candidate.Id, request, receiver, CancellationToken.None).AsTask().GetAwaiter().GetResult();
    }

    private static async Task NobodyLeadsAsync(TestMember member)
    {
        using var patience = new CancellationTokenSource(Patience);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => member.Group.WaitForLeaderAsync(patience.Token));
    }
}
