using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.DotNextFaults;

/// <summary>Tests reads by the leader's lease in complete groups (SAFETY S9).</summary>
public sealed class LeaseTests
{
    private static readonly TimeSpan Election = TimeSpan.FromMilliseconds(300);

    [Fact]
    public async Task A_leader_with_a_lease_reads_at_once_and_a_follower_with_one_request()
    {
        // Election timers run on while the rounds hang. A pause of the process must not make the follower forget its leader.
        await using var cluster = await StartAsync(election: TimeSpan.FromSeconds(2));
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var leader = await HangWithLeaseAsync(cluster);
        var follower = cluster.Followers.First();
        var behindRound = leader.Group.ReadBarrierAsync().AsTask();

        var read = leader.Group.ReadByLeaseAsync(leader, member => member.Read("key"));
        Assert.True(read.IsCompletedSuccessfully);
        Assert.Equal("value", await read);
        Assert.Equal("value", await follower.Group.ReadByLeaseAsync(follower, member => member.Read("key")));

        // The leader stops waiting for its nearest voter after 20 ms. No earlier answer may count then.
        Assert.NotSame(behindRound, await Task.WhenAny(behindRound, Task.Delay(Election)));

        cluster.Network.Resume();
        await behindRound;
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_leader_that_was_paused_during_a_read_does_not_return_the_old_result()
    {
        await using var cluster = await StartAsync();
        await cluster.PinLeaderAsync();
        var deposed = await HoldingAsync(cluster);
        await deposed.Group.ProposeAsync(KeyValueTable.Put("key", "before"));
        await HoldingAsync(cluster);
        var reads = new List<string?>();
        var read = Task.Run(() => deposed.Group.ReadByLeaseAsync(deposed, member =>
        {
            reads.Add(member.Read("key"));
            if (reads.Count == 1)
                DeposeAsync(cluster, deposed).GetAwaiter().GetResult();
            return reads[^1];
        }).AsTask());

        await Assert.ThrowsAsync<GroupUnavailableException>(() => read);
        Assert.Equal(["before"], reads);
        Assert.True(deposed.IsLeader, "The old leader already knows that it lost leadership, so this test did not check the lease.");
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task The_lease_of_an_isolated_leader_ends_before_another_leader_is_elected()
    {
        await using var cluster = await StartAsync();
        await cluster.PinLeaderAsync();
        var deposed = await HoldingAsync(cluster);
        await deposed.Group.ProposeAsync(KeyValueTable.Put("key", "before"));
        await DeposeAsync(cluster, deposed);

        Assert.True(deposed.IsLeader, "The old leader already knows that it lost leadership, so this test did not check the lease.");
        Assert.False(Engine(deposed).HoldsLease);
        await Assert.ThrowsAsync<GroupUnavailableException>(() => deposed.Group.ReadByLeaseAsync(deposed, member => member.Read("key")).AsTask());
    }

    [Fact]
    public async Task A_leader_repeats_a_read_if_its_clock_jumps_during_the_read()
    {
        await using var cluster = await StartAsync();
        var leader = await HoldingAsync(cluster);
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var clock = (SteppedClock)leader.Time;
        clock.Stop();
        for (var attempt = 0; attempt < 20; attempt++)
        {
            await HoldingAsync(cluster);
            var reads = 0;
            var read = leader.Group.ReadByLeaseAsync(leader, member =>
            {
                if (reads++ == 0)
                    clock.Step(TimeSpan.FromSeconds(1));
                return member.Read("key");
            });
            Assert.Equal("value", await read);
            if (reads == 2)
                return;

            // A round that started after the jump may have renewed the lease. That is correct, too.
        }

        Assert.Fail("No read was made again.");
    }

    [Fact]
    public async Task A_follower_repeats_a_read_if_its_clock_jumps_during_the_request()
    {
        await using var cluster = await StartAsync();
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        await HoldingAsync(cluster);
        var follower = cluster.Followers.First();
        var reads = 0;
        var read = follower.Group.ReadByLeaseAsync(follower, member =>
        {
            if (reads++ == 0)
                ((SteppedClock)member.Time).Step(TimeSpan.FromSeconds(1));
            return member.Read("key");
        });
        Assert.Equal("value", await read);
        Assert.Equal(2, reads);
    }

    [Fact]
    public async Task A_lease_ends_before_a_transfer_of_leadership_and_does_not_restart_in_the_same_term()
    {
        await using var cluster = await StartAsync();
        await cluster.PinLeaderAsync();
        var leader = await HoldingAsync(cluster);
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        ((SteppedClock)leader.Time).Stop();
        await HoldingAsync(cluster);
        var target = cluster.Followers.First();
        await leader.WaitForAcknowledgementAsync(target);

        cluster.Network.MuteTo(leader.Id, target.Id);
        await Assert.ThrowsAsync<GroupUnavailableException>(
            () => Engine(leader).TransferLeadershipAsync(Engine(leader).Leadership!, target.Id, CancellationToken.None));
        Assert.True(leader.IsLeader);
        Assert.False(Engine(leader).HoldsLease);
        Assert.Equal("value", await leader.Group.ReadByLeaseAsync(leader, member => member.Read("key")));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_leader_has_no_lease_before_an_entry_of_its_term_is_committed()
    {
        await using var group = await ScriptedGroup.StartAsync();
        var engine = Engine(group.Leader);
        await Eventually.TrueAsync("a lease", () => engine.HoldsLease);
        var term = engine.Term;

        // The voters answer nothing in this term, so that a new term begins. There, they acknowledge only the entries of the old term, which are sent in separate messages.
        var voters = new[] { group.Second, group.Third, group.Fourth, group.Fifth };
        foreach (var voter in voters)
        {
            var accept = AcceptEarlierTerms(group.LastIndex);
            voter.Become(request => request.Append?.Term == term ? null : accept(request));
        }

        var lost = Enumerable.Range(0, 2).Select(i => group.Leader.Group.ProposeAsync(KeyValueTable.Put("big-" + i, new string('x', ScriptedGroup.MaxBatchBytes))).AsTask()).ToList();
        await Eventually.TrueAsync("another term", () => engine.Term > term && engine.Leader == group.Leader.Id);

        var answers = group.Second.Answers;
        await Eventually.TrueAsync("answers in the new term", () =>
        {
            Assert.False(engine.HoldsLease);
            return group.Second.Answers > answers + 5;
        });
        Assert.NotEqual(RaftRole.Leader, engine.Role);

        foreach (var voter in voters)
            voter.Become(ScriptedVoter.Accept);
        await Eventually.TrueAsync("a lease again", () => engine.HoldsLease);
        await Task.WhenAll(lost);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    [Trait("Takes", "long")]
    public async Task A_member_does_not_vote_before_its_promise_ends_even_after_a_restart(bool restarted)
    {
        await using var cluster = await TestCluster.StartAsync(3, options => options with
        {
            MinElectionTimeout = TimeSpan.FromMilliseconds(150),
            MaxElectionTimeout = TimeSpan.FromMilliseconds(300),
            VoteTimeout = TimeSpan.FromMilliseconds(100),
        });
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        foreach (var member in cluster.Members)
            await member.StopAsync();
        foreach (var member in cluster.Members)
            member.Time = new SteppedClock();
        var (voter, candidate) = (cluster.Members[0], cluster.Members[1]);
        if (restarted)
        {
            ((SteppedClock)voter.Time).Stop();
            await voter.StartAsync();
        }
        else
        {
            await Task.WhenAll(voter.StartAsync(), candidate.StartAsync());
            if (await cluster.WaitForLeaderAsync() == voter)
                (voter, candidate) = (candidate, voter);
            ((SteppedClock)voter.Time).Stop();
            await HeardFromLeaderAsync(voter, candidate);

            // Stop the leader without a transfer of leadership, which would end the promise.
            await candidate.StopAsync(new CancellationToken(canceled: true));
        }

        // The engine has its own promise and its own clock. So ask for a longer time than that.
        for (var asked = 0; asked < 40; asked++)
        {
            Assert.False(await IsGrantedAsync(voter, candidate, preVote: true));
            Assert.False(await IsGrantedAsync(voter, candidate, preVote: false));
            await Task.Delay(10, TestContext.Current.CancellationToken);
        }

        ((SteppedClock)voter.Time).Step(TimeSpan.FromMilliseconds(150));
        await Eventually.TrueAsync("the vote", () => IsGrantedAsync(voter, candidate, preVote: false).GetAwaiter().GetResult());
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_member_does_not_vote_for_itself_before_its_promise_ends()
    {
        await using var cluster = await StartAsync();
        var leader = cluster.Leader;
        var (bound, free) = (cluster.Followers.First(), cluster.Followers.Last());
        ((SteppedClock)bound.Time).Stop();
        await HeardFromLeaderAsync(bound, leader);
        await HeardFromLeaderAsync(free, leader);
        var term = Engine(leader).Term;
        cluster.Network.Silence(leader.Id, cluster.Ids);
        ((SteppedClock)free.Time).Step(Election);

        // The member needs only its own vote. The engine requests it within the maximum election timeout.
        for (var looked = 0; looked < 150; looked++)
        {
            Assert.Equal((term, term), (Engine(bound).Term, Engine(free).Term));
            await Task.Delay(10, TestContext.Current.CancellationToken);
        }

        ((SteppedClock)bound.Time).Resume();
        await cluster.WaitForLeaderAsync(member => member != leader);
    }

    [Fact]
    public async Task Members_elect_no_new_leader_before_their_promises_end()
    {
        await using var cluster = await StartAsync();
        var leader = cluster.Leader;
        var followers = cluster.Followers.ToList();
        foreach (var member in cluster.Members)
            ((SteppedClock)member.Time).Stop();
        var term = Engine(leader).Term;
        foreach (var follower in followers)
            await HeardFromLeaderAsync(follower, leader);
        cluster.Network.Silence(leader.Id, cluster.Ids);

        // Shared heartbeats pause an election timer for half of the election timeout. A promise lasts for all of it.
        foreach (var follower in followers)
            ((SteppedClock)follower.Time).Step(Election * 2 / 3);

        // The members have lost their leader, and request votes without success.
        await Eventually.TrueAsync("them to miss their leader", () => followers.All(follower => follower.Group.GetStatus().Leader is null));
        Assert.All(followers, follower => Assert.Equal(term, Engine(follower).Term));
        ((SteppedClock)followers[0].Time).Resume();
        ((SteppedClock)followers[1].Time).Resume();
        await cluster.WaitForLeaderAsync(member => member != leader);
    }

    private static async Task<TestCluster> StartAsync(TimeSpan? election = null)
    {
        var cluster = new TestCluster(3, options => options with
        {
            MinElectionTimeout = election ?? Election,
            MaxElectionTimeout = (election * 1.5) ?? options.MaxElectionTimeout,
            AppendTimeout = TimeSpan.FromSeconds(60),
            ReadTimeout = TimeSpan.FromSeconds(3),
        });
        foreach (var member in cluster.Members)
            member.Time = new SteppedClock();
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await cluster.WaitForSettingsAsync();
        await cluster.WaitForLeaderAsync();
        return cluster;
    }

    /// <summary>A voter with a log of a given length. It accepts entries of earlier terms, but does not answer to entries of the leader's own term.</summary>
    private static Func<RaftRequest, RaftResponse?> AcceptEarlierTerms(long lastIndex) => request =>
    {
        var append = request.Append;
        if (append.PreviousIndex > lastIndex)
            return new RaftResponse { Term = append.Term, LastIndex = lastIndex };
        if (append.Entries.Any(entry => entry.Term == append.Term))
            return null;
        lastIndex = Math.Max(lastIndex, append.PreviousIndex + append.Entries.Count);
        return ScriptedVoter.Accept(request);
    };

    private static IConsensusEngine Engine(TestMember member) => member.Group.Replica!.Engine;

    private static Task<TestMember> HoldingAsync(TestCluster cluster) =>
        Eventually.GetAsync("a leader with a lease", () => cluster.Members.SingleOrDefault(member => member.IsLeader && Engine(member).HoldsLease));

    /// <summary>Stops all clocks, so that the lease stays valid and no other leader is elected. Then blocks all Raft messages.</summary>
    private static async Task<TestMember> HangWithLeaseAsync(TestCluster cluster)
    {
        foreach (var member in cluster.Members)
            ((SteppedClock)member.Time).Stop();
        var leader = await HoldingAsync(cluster);
        foreach (var member in cluster.Members.Where(member => member != leader))
            await HeardFromLeaderAsync(member, leader);

        // Each of those waits has written, and only one follower is known to have applied the last write.
        await cluster.ReplicasAreEqualAsync();
        cluster.Network.HangRounds(leader.Id);
        return leader;
    }

    /// <summary>Blocks the leader. The other members elect a new one, and a new write is acknowledged.</summary>
    private static async Task DeposeAsync(TestCluster cluster, TestMember leader)
    {
        cluster.Network.Silence(leader.Id, cluster.Ids);
        var next = await cluster.WaitForLeaderAsync(member => member != leader);
        await next.Group.ProposeAsync(KeyValueTable.Put("key", "after"));
    }

    /// <summary>Waits until a member has received a message from its leader after this call.</summary>
    private static async Task HeardFromLeaderAsync(TestMember member, TestMember leader)
    {
        var written = await leader.Group.ProposeAsync(KeyValueTable.Put("heard", "value"));
        await Eventually.TrueAsync("the member to hear from its leader", () => member.Group.GetReader("kv").TryGet("heard"u8, out var record) && record.Version >= written.Version);
    }

    private static async Task<bool> IsGrantedAsync(TestMember voter, TestMember candidate, bool preVote)
    {
        var engine = Engine(voter);
        var vote = new Vote { Term = engine.Term + (preVote ? 0 : 1), LastIndex = engine.LastIndex + 100, LastTerm = engine.Term };
        var request = preVote ? new RaftRequest { PreVote = vote } : new RaftRequest { Vote = vote };
        using var snapshots = new SnapshotReceiver(voter.Group.Replica!.Snapshots);
        return (await engine.HandleAsync(candidate.Id, request, snapshots, CancellationToken.None)).Result == 1;
    }
}
