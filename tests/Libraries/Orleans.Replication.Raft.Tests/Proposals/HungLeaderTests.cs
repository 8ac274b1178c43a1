using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Proposals;

/// <summary>Requests to a leader that hangs end when it loses its leadership. They do not wait for a time limit.</summary>
public sealed class HungLeaderTests
{
    private static readonly TimeSpan Never = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan LongBefore = TimeSpan.FromSeconds(60);

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Proposals_to_a_leader_that_hangs_are_sent_to_the_next_leader()
    {
        await using var cluster = await StartAsync();
        var hung = cluster.Leader;
        var follower = cluster.Followers.First();
        await follower.Group.ProposeAsync(KeyValueTable.Put("warm", "up"));

        cluster.Network.Hang(hung.Id);
        // Each proposal fills one message. Together, they need more messages than can be sent at the same time.
        var waiting = Enumerable.Range(0, 12).Select(i => follower.Group.ProposeAsync(KeyValueTable.Put("key-" + i, new string('x', 8 << 10))).AsTask());
        var results = await Task.WhenAll(waiting).WaitAsync(LongBefore);

        Assert.All(results, result => Assert.Equal(CommandStatus.Ok, result.Status));
        cluster.Network.Resume();
        await cluster.WaitForLeaderAsync();
        await cluster.ReplicasAreEqualAsync();
    }

    [Fact]
    public async Task Reads_from_a_leader_that_hangs_are_sent_to_the_next_leader()
    {
        await using var cluster = await StartAsync();
        var hung = cluster.Leader;
        var follower = cluster.Followers.First();
        await follower.Group.ProposeAsync(KeyValueTable.Put("key", "value"));

        cluster.Network.Hang(hung.Id);
        await follower.Group.ReadBarrierAsync().AsTask().WaitAsync(LongBefore);
        await follower.Group.ReadByLeaseAsync(0, _ => 0).AsTask().WaitAsync(LongBefore);

        Assert.Equal("value", follower.Read("key"));
        cluster.Network.Resume();
    }

    /// <summary>The time limits are longer than the test, so no request can fail because of them.</summary>
    private static Task<TestCluster> StartAsync() => TestCluster.StartAsync(3, options => options with
    {
        MaxBatchBytes = 4 << 10,
        AppendTimeout = Never,
        ProposalTimeout = Never,
        ReadTimeout = Never,
    });
}
