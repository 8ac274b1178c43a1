using System.Buffers;
using System.Globalization;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests;

/// <summary>
/// Tests the transfer of leadership to a successor, which starts its election at once (Raft thesis §3.10). The voters do not wait until their promises to the old leader have ended, so these tests also
/// check that the old leader has no lease then (SAFETY S9). The simulator's <c>Handovers</c> check how long a transfer takes.
/// </summary>
public sealed class LeadershipTransferTests
{
    /// <summary>No election can start, and no promise can end, in less time.</summary>
    private static readonly TimeSpan Election = TimeSpan.FromSeconds(4);

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_chosen_successor_leads_while_others_write()
    {
        await using var cluster = await StartWithLongTimeoutsAsync();
        await using var load = new WriteLoad(cluster);
        for (var i = 0; i < 5; i++)
        {
            await load.SomeWritesAsync();
            var leader = await cluster.WaitForLeaderAsync();
            var successor = cluster.Followers.ElementAt(i % 2);
            Assert.Equal(successor, await ReplaceAsync(cluster, leader, () => cluster.Members[i % 3].Group.TransferLeadershipAsync(successor.Id)));
        }

        await load.EndAsync();
    }

    /// <summary>A voter with that entry would refuse the successor, and may not vote for another member either.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task An_append_that_is_delayed_during_a_transfer_is_refused()
    {
        await using var cluster = await StartWithLongTimeoutsAsync();
        var (leader, successor) = (cluster.Leader, cluster.Followers.First());
        await Eventually.TrueAsync("the successor to answer", () => Engine(leader).HasHeardFrom(successor.Id));
        cluster.Network.Mute(successor.Id, "raft"); // Its election would end the leader's term.
        var leadership = Engine(leader).Leadership!;
        using var entry = new DelayedEntry(
            () => Engine(leader).TransferLeadershipAsync(leadership, successor.Id, CancellationToken.None));
        await Assert.ThrowsAsync<NotLeaderException>(() => Task.Run(() => Engine(leader).Append(leadership, entry.Memory)));
        Assert.False(leader.IsLeader);
    }

    /// <summary>The group would wait for the chosen successor, although it cannot be elected.</summary>
    [Fact]
    public async Task A_leader_does_not_step_down_for_a_successor_that_it_cannot_reach()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (leader, successor) = (await cluster.PinLeaderAsync(), cluster.Followers.First());
        cluster.Network.MuteTo(leader.Id, successor.Id);
        await Assert.ThrowsAsync<GroupUnavailableException>(() => leader.Group.TransferLeadershipAsync(successor.Id));
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        Assert.True(leader.IsLeader);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Reads_by_lease_return_every_acknowledged_write_while_leadership_is_transferred()
    {
        await using var cluster = await StartWithLongTimeoutsAsync();
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "0"));
        var (acknowledged, reads, isEnough) = (0, 0, false);
        var writing = Task.Run(async () =>
        {
            for (var i = 1; !Volatile.Read(ref isEnough); i++)
            {
                await cluster.Members[i % 3].Group.ProposeAsync(KeyValueTable.Put("key", $"{i}"));
                Volatile.Write(ref acknowledged, i);
            }
        });
        var reading = cluster.Members.Select(member => Task.Run(async () =>
        {
            while (!Volatile.Read(ref isEnough))
            {
                var before = Volatile.Read(ref acknowledged);
                var read = int.Parse((await member.Group.ReadByLeaseAsync(member, one => one.Read("key")))!, CultureInfo.InvariantCulture);
                Assert.True(read >= before, $"{member.Id} has read {read} after {before} was acknowledged.");
                Interlocked.Increment(ref reads);
            }
        })).ToList();
        for (var i = 0; i < 10; i++)
        {
            var before = Volatile.Read(ref reads);
            await ReplaceAsync(cluster, await cluster.WaitForLeaderAsync(), () => cluster.Members[i % 3].Group.TransferLeadershipAsync());
            await Eventually.TrueAsync("more reads", () => Volatile.Read(ref reads) > before + 50);
        }

        Volatile.Write(ref isEnough, true);
        await Task.WhenAll([writing, .. reading]);
    }

    /// <summary>All clocks stand still. So the promises to the old leader do not end, and its lease would not end either.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task The_successor_gets_a_lease_only_when_the_old_leader_has_none_even_if_the_old_leader_still_leads()
    {
        await using var cluster = await StartWithStoppedClocksAsync();
        var (leader, successor) = (cluster.Leader, cluster.Followers.First());
        await Eventually.TrueAsync("a lease", () => Engine(leader).HoldsLease);
        await leader.WaitForAcknowledgementAsync(successor);

        // The old leader gets no answer from its successor, and remains the leader.
        cluster.Network.MuteTo(leader.Id, successor.Id);
        await Assert.ThrowsAsync<GroupUnavailableException>(
            () => Engine(leader).TransferLeadershipAsync(Engine(leader).Leadership!, successor.Id, CancellationToken.None));
        cluster.Network.Silence(leader.Id, cluster.Ids);
        var term = Engine(leader).Term;
        foreach (var voter in cluster.Members.Where(member => member != leader))
            await HoldAsync(voter, leader, term, successor, hasSteppedDown: false);
        await HoldAsync(successor, leader, term, successor, hasSteppedDown: true);

        await Eventually.TrueAsync("a lease of the successor", () => Engine(successor).HoldsLease);
        Assert.True(leader.IsLeader, "The old leader already knows that it lost leadership, so this test did not check the lease.");
        Assert.False(Engine(leader).HoldsLease);
    }

    /// <summary>The successor's thread stalls in a heartbeat that it has accepted, and goes on during its election.</summary>
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "long")]
    public async Task A_heartbeat_that_is_under_way_does_not_stop_the_election_of_the_successor(bool isShared)
    {
        var clock = new StallingClock();
        await using var cluster = new TestCluster(3);
        foreach (var member in cluster.Members)
            member.Time = clock;
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await cluster.WaitForSettingsAsync();

        // Longer than the test waits for a leader. So only the transfer can start an election.
        var election = TimeSpan.FromSeconds(45);
        await cluster.SetElectionTimeoutsAsync(election, election * 1.5);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var (leader, successor) = (await cluster.WaitForLeaderAsync(), cluster.Followers.First());
        var term = Engine(leader).Term;
        var hasStalled = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);

        // The write did not need the successor. Until that has stored its longer promise, a heartbeat leaves its thread.
        var context = ((Raft.Adapter.DotNextEngine)Engine(successor)).Context;
        await Eventually.TrueAsync(
            "the longer promise", () => context.Options.MinElectionTimeout == election && !context.Promise.NeedsDisk);

        // After a shorter stall, a follower would not pass the heartbeat on to its election timer.
        var heartbeat = clock.RunAsync(BeatAsync, stall: () =>
        {
            hasStalled.SetResult();
            Thread.Sleep(election / 5);
        });
        cluster.Network.Delivering = (connection, _) => connection.From == successor.Id ? heartbeat : Task.CompletedTask;
        await Eventually.EndsAsync("the heartbeat to stall", hasStalled.Task);
        var next = await ReplaceAsync(cluster, leader, () => leader.Group.TransferLeadershipAsync(successor.Id));
        Assert.Equal(successor, next);
        await heartbeat;

        async Task BeatAsync()
        {
            if (isShared)
                Engine(successor).HandleSharedHeartbeat(leader.Id, new() { Term = term }, new(TimeProvider.System));
            else
                await SendAsync(successor, leader, new() { Append = new() { Term = term, ClockTicks = DateTime.UtcNow.Ticks } });
        }
    }

    [Fact]
    public void A_promise_to_a_later_leader_ends_the_reservation_for_a_successor()
    {
        var clock = new SteppedClock();
        clock.Stop();
        var options = new RaftGroupOptions { Voters = [], Tables = [] };
        var promise = new VotePromise(options, clock);
        promise.Renew(term: 3);
        promise.Reserve(term: 3, "successor");
        promise.Renew(term: 3); // A late heartbeat of the old leader. It has no lease any more.
        Assert.Equal("successor", promise.ReservedFor);

        promise.Renew(term: 4);
        Assert.Equal((null, true), (promise.ReservedFor, promise.Binds));
        promise.Reserve(term: 3, "successor"); // A late request of the old leader.
        Assert.Null(promise.ReservedFor);

        promise.Reserve(term: 4, "successor");
        clock.Step(2 * options.MaxElectionTimeout);
        Assert.Null(promise.ReservedFor);
    }

    private static IConsensusEngine Engine(TestMember member) => member.Group.Replica!.Engine;

    private static Task<TestCluster> StartWithLongTimeoutsAsync() => TestCluster.StartAsync(3, WithLongTimeouts);

    private static RaftGroupOptions WithLongTimeouts(RaftGroupOptions options) => options with
    {
        MinElectionTimeout = Election,
        MaxElectionTimeout = Election * 1.5,
        VoteTimeout = Election * 0.8,
        AppendTimeout = Election * 2,
    };

    private static async Task<TestCluster> StartWithStoppedClocksAsync()
    {
        // The engine's election timer goes on. After it has fired, a voter would refuse the requests of its former leader.
        var cluster = new TestCluster(3, options => WithLongTimeouts(options) with { AppendTimeout = TimeSpan.FromSeconds(60) });
        foreach (var member in cluster.Members)
            member.Time = new SteppedClock();
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await cluster.WaitForSettingsAsync();
        var leader = await cluster.WaitForLeaderAsync();
        foreach (var member in cluster.Members)
            ((SteppedClock)member.Time).Stop();
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        await cluster.ReplicasAreEqualAsync();
        return cluster;
    }

    /// <summary>Waits until the other members have a new leader.</summary>
    private static async Task<TestMember> ReplaceAsync(TestCluster cluster, TestMember leader, Func<Task> stepDown)
    {
        await stepDown();
        return await cluster.WaitForLeaderAsync(member => member != leader);
    }

    /// <summary>Sends a request to a voter, as the leader does during a transfer.</summary>
    private static Task<RaftResponse> HoldAsync(TestMember voter, TestMember sender, long term, TestMember successor, bool hasSteppedDown) =>
        SendAsync(voter, sender, new RaftRequest { Hold = new Hold { Term = term, Candidate = successor.Id, SteppedDown = hasSteppedDown } });

    private static async Task<RaftResponse> SendAsync(TestMember receiver, TestMember sender, RaftRequest request)
    {
        using var snapshots = new SnapshotReceiver(receiver.Group.Replica!.Snapshots);
        return await Engine(receiver).HandleAsync(sender.Id, request, snapshots, CancellationToken.None);
    }

    /// <summary>An empty entry. The thread that reads it is blocked while an action runs.</summary>
    private sealed class DelayedEntry(Func<Task> meanwhile) : MemoryManager<byte>
    {
        public override Memory<byte> Memory => CreateMemory(0);

        public override Span<byte> GetSpan()
        {
            meanwhile().Wait();
            return [];
        }

        public override MemoryHandle Pin(int elementIndex = 0) => throw new NotSupportedException();

        public override void Unpin() => throw new NotSupportedException();

        protected override void Dispose(bool disposing)
        {
        }
    }
}
