using System.Collections.Concurrent;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.Disk;

namespace Orleans.Replication.Raft.Tests;

/// <summary>Tests groups without traffic. Their leaders send one message for all groups instead of heartbeats.</summary>
/// <remarks>The simulator's <c>IdleGroups</c> check the rules that need punctual heartbeats.</remarks>
public sealed class QuiescenceTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "long")]
    public async Task An_idle_group_wakes_with_a_read_or_a_write(bool manyGroups)
    {
        await using var cluster = await StartAsync(manyGroups);
        for (var i = 0; i < 3; i++)
        {
            var leader = await BecomeQuiescentAsync(cluster);
            await leader.Group.ProposeAsync(KeyValueTable.Put("key", $"{i}"));
            await BecomeQuiescentAsync(cluster);
            foreach (var member in cluster.Members)
                Assert.Equal($"{i}", await member.ReadLinearizableAsync("key"));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "long")]
    public async Task An_idle_group_replaces_a_leader_that_hangs(bool manyGroups)
    {
        await using var cluster = await StartAsync(manyGroups);
        var leader = await BecomeQuiescentAsync(cluster);
        cluster.Network.Hang(leader.Id);
        var next = await cluster.WaitForLeaderAsync(member => member != leader);
        await next.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        cluster.Network.Resume();
        await cluster.WaitForLeaderAsync();
        Assert.Equal("value", await leader.ReadLinearizableAsync("key"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "medium")]
    public async Task An_idle_leader_steps_down_without_a_majority(bool manyGroups)
    {
        await using var cluster = await StartAsync(manyGroups);
        var leader = await BecomeQuiescentAsync(cluster);
        foreach (var follower in cluster.Followers.ToList())
            await follower.StopAsync();
        await Eventually.TrueAsync("the leader to step down", () => !leader.IsLeader);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_member_refuses_heartbeats_that_are_not_from_its_leader()
    {
        await using var cluster = await TestCluster.StartSteadyAsync(3);
        var leader = await BecomeQuiescentAsync(cluster);
        var engine = cluster.Followers.First().Group.Replica!.Engine;
        Assert.NotNull(Beat(engine, leader.Id, engine.Term));
        Assert.Null(Beat(engine, leader.Id, engine.Term - 1));
        Assert.Null(Beat(engine, leader.Id, engine.Term + 1));
        Assert.Null(Beat(engine, cluster.Followers.Last().Id, engine.Term));
    }

    /// <summary>The promise of a heartbeat extends the leader's lease, so it must not follow a vote for another member (SAFETY S9).</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_member_gives_no_promise_when_a_vote_changes_its_term_at_the_same_moment()
    {
        await using var cluster = await TestCluster.StartSteadyAsync(3);
        var leader = await BecomeQuiescentAsync(cluster);
        var engine = (DotNextEngine)cluster.Followers.First().Group.Replica!.Engine;
        var term = engine.Term;

        // The member has its old term until the flush ends.
        var writing = engine.Context.Log.UpdateTermAsync(term + 1, resetLastVote: true, TestContext.Current.CancellationToken);
        Assert.Null(Beat(engine, leader.Id, term));
        await writing;
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task With_many_groups_a_group_stays_quiescent_during_writes_and_replaces_a_lost_leader()
    {
        await using var cluster = await StartAsync(manyGroups: true);
        var leader = await BecomeQuiescentAsync(cluster);
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(30));
        for (var inRow = 0; inRow < 20; inRow = IsQuiescent(leader) ? inRow + 1 : 0)
        {
            leader = await cluster.WaitForLeaderAsync();
            await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"), deadline.Token);
        }

        cluster.Network.Hang(leader.Id);
        var next = await cluster.WaitForLeaderAsync(member => member != leader);
        Assert.Equal("value", await next.ReadLinearizableAsync("key"));
        cluster.Network.Resume();
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_shared_heartbeat_does_not_make_a_member_fresh_that_lacks_committed_entries()
    {
        await using var cluster = await TestCluster.StartAsync(3, options => options with { MinElectionTimeout = TimeSpan.FromSeconds(2), MaxElectionTimeout = TimeSpan.FromSeconds(4) });
        var leader = await cluster.WaitForLeaderAsync();
        var engine = cluster.Followers.First().Group.Replica!.Engine;
        cluster.Network.Hang(leader.Id);
        var age = TimeSpan.FromMilliseconds(200);
        await Task.Delay(2 * age);

        Assert.NotNull(Beat(engine, leader.Id, engine.Term, engine.LastIndex + 1));
        Assert.False(engine.Staleness < age);
        cluster.Network.Resume();
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_leader_whose_disk_hangs_during_a_write_sends_no_shared_heartbeats()
    {
        await using var cluster = new TestCluster(3);
        var disks = new ConcurrentDictionary<TestMember, FaultyDisk>();
        foreach (var member in cluster.Members)
            member.Starting = node => node.Logs.OpenDisk = folder => disks[member] = new FaultyDisk(new LogDisk(folder));
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await AddManyGroupsAsync(cluster);
        var leader = await BecomeQuiescentAsync(cluster);
        var engine = (DotNextEngine)leader.Group.Replica!.Engine;
        var leadership = engine.Leadership!;
        disks[leader].Hang();
        try
        {
            var writing = cluster.Followers.First().Group.ProposeAsync(KeyValueTable.Put("key", "value"));
            await Eventually.TrueAsync("the write to hang", () => !engine.Rounds.MayLead(leadership));
            Assert.False(IsQuiescent(leader));
            await writing;
        }
        finally
        {
            disks[leader].Continue();
        }
    }

    /// <summary>The next replica in the same folder does not know of these repetitions, and would vote during the leader's lease (SAFETY S9).</summary>
    [Fact]
    public async Task A_closed_replica_accepts_no_repetition_of_a_heartbeat()
    {
        await using var cluster = await TestCluster.StartAsync(3, options => options with { MinElectionTimeout = TimeSpan.FromSeconds(2), MaxElectionTimeout = TimeSpan.FromSeconds(4) });
        var (leader, engine) = (cluster.Leader, cluster.Followers.First().Group.Replica!.Engine);
        cluster.Network.Isolate(leader.Id, cluster.Ids);
        var series = new HeartbeatSeries(LeaseClock.Of(TimeProvider.System));
        Assert.NotNull(Beat(engine, leader.Id, engine.Term, series: series));
        await engine.StopAsync(CancellationToken.None);

        Assert.False(series.TryExtend(series.Now));
        Assert.Null(Beat(engine, leader.Id, engine.Term));
    }

    /// <summary>Waits until the leader does not send heartbeats of its own any more.</summary>
    private static Task<TestMember> BecomeQuiescentAsync(TestCluster cluster) =>
        Eventually.GetAsync("a quiescent group", () => cluster.Members.FirstOrDefault(member => member.IsRunning && IsQuiescent(member)));

    private static TimeSpan? Beat(IConsensusEngine engine, string leader, long term, long commitIndex = 0, HeartbeatSeries? series = null) =>
        engine.HandleSharedHeartbeat(leader, new() { Term = term, CommitIndex = commitIndex }, series ?? new(LeaseClock.Of(TimeProvider.System)));

    private static bool IsQuiescent(TestMember member) =>
        (member.Group.Replica?.Engine as DotNextEngine)?.Rounds.NextSharedHeartbeat() is not null;

    private static async Task<TestCluster> StartAsync(bool manyGroups)
    {
        var cluster = await TestCluster.StartAsync(3);
        if (manyGroups)
            await AddManyGroupsAsync(cluster);
        return cluster;
    }

    /// <summary>Adds groups to each member, so that writes do not wake the group <c>default</c>, and its heartbeats are repeated without a list.</summary>
    private static Task<RaftGroup[]> AddManyGroupsAsync(TestCluster cluster) => Task.WhenAll(
        from member in cluster.Members
        from number in Enumerable.Range(1, SharedHeartbeats.ManyGroups - 1)
        select member.Node.AddGroupAsync(new() { Name = $"other{number}", Voters = [TestMember.Peer(member.Id)], Tables = [] }));
}
