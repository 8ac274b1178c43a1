using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Tests changes of a group's members.</summary>
public sealed class MembershipTests
{
    /// <summary>Much longer than a change takes.</summary>
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(30);

    /// <summary>The maximum delay of a write on a member that is being removed.</summary>
    private static readonly TimeSpan LeavingLimit = TimeSpan.FromSeconds(3);

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_group_grows_from_one_to_five_members_and_shrinks_to_one_under_load()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        await using var load = new WriteLoad(cluster);
        await load.SomeWritesAsync();
        for (var voters = 2; voters <= 5; voters++)
        {
            var added = await cluster.StartNewMemberAsync([.. cluster.Members]);
            await added.AddToAsync(cluster.Members[0]).WaitAsync(Limit);
            await added.WaitUntilVotingAsync();
            await load.SomeWritesAsync();
        }

        foreach (var leaving in cluster.Members.Take(4).ToList())
        {
            leaving.SetTimeLimits(LeavingLimit);
            await leaving.RemoveByAsync(cluster.Members[4]).WaitAsync(Limit);
            await load.SomeWritesAsync();
        }

        await load.EndAsync(except: [.. cluster.Members.Take(4)]);
        Assert.Equal([cluster.Members[4].Id], cluster.Members[4].Voters());
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task A_learner_is_promoted_while_many_clients_write_all_the_time()
    {
        await using var cluster = await TestCluster.StartSteadyAsync(3);
        await using var load = new WriteLoad(cluster, writers: 256);
        await load.SomeWritesAsync(2_000);
        for (var voters = 4; voters <= 5; voters++)
        {
            // The learner needs the whole log, while the log grows.
            var added = await cluster.StartNewMemberAsync([.. cluster.Members]);
            await added.AddToAsync(cluster.Members[0]).WaitAsync(Limit);
            await added.WaitUntilVotingAsync();
            await load.SomeWritesAsync(1_000);
            await cluster.Members[0].Group.ReadBarrierAsync();
            Assert.Equal(voters, cluster.Members[0].Voters().Count);
        }

        await load.EndAsync();
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Every_member_can_be_replaced_under_load()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await using var load = new WriteLoad(cluster);
        foreach (var old in cluster.Members.ToList())
        {
            var others = cluster.Members.Where(member => member.IsRunning).ToArray();
            var replacement = await cluster.StartNewMemberAsync(others);
            await replacement.AddToAsync(others[0]).WaitAsync(Limit);
            old.SetTimeLimits(LeavingLimit);
            await old.RemoveByAsync(others[1]).WaitAsync(Limit);
            await load.SomeWritesAsync();
            await old.StopAsync();
            await load.SomeWritesAsync();
        }

        await load.EndAsync();
        Assert.Equal(cluster.Ids.Skip(3), cluster.Members[3].Voters());
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_change_that_is_not_committed_in_time_has_an_unknown_result()
    {
        await using var cluster = await TestCluster.StartAsync(3, options => options with
        {
            ProposalTimeout = TimeSpan.FromSeconds(1),
            AppendTimeout = TimeSpan.FromMinutes(1),
        });
        var (leader, learner) = (cluster.Leader, TestMember.Peer("learner"));
        cluster.Network.HangRounds(leader.Id);
        await Assert.ThrowsAsync<OutcomeUnknownException>(() => leader.Group.AddLearnerAsync(learner));
        cluster.Network.Resume();
        await Eventually.TrueAsync("the change to be made after all, or made again", () =>
        {
            var next = cluster.Members.FirstOrDefault(member => member.IsLeader);
            return next is not null && Record.Exception(() => next.Group.AddLearnerAsync(learner).GetAwaiter().GetResult()) is null;
        });
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Every_member_can_be_restarted_after_every_change()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        await cluster.Members[0].Group.ProposeAsync(KeyValueTable.Put("key", "0"));
        var step = 0;
        async Task RestartAllAsync()
        {
            foreach (var member in cluster.Members)
                await member.StopAsync();
            foreach (var member in cluster.Members)
                await member.StartAsync();
            var leader = await cluster.WaitForLeaderAsync();
            Assert.Equal($"{step}", await leader.ReadLinearizableAsync("key"));
            await leader.Group.ProposeAsync(KeyValueTable.Put("key", $"{++step}"));
        }

        for (var i = 0; i < 2; i++)
        {
            var added = await cluster.StartNewMemberAsync([.. cluster.Members]);
            await cluster.Members[0].Group.AddLearnerAsync(TestMember.Peer(added.Id));
            Assert.Equal($"{step}", await added.ReadLinearizableAsync("key"));
            await RestartAllAsync();
            Assert.Equal(RaftMemberRole.Learner, added.Group.GetStatus().Members.Single(member => member.Id == added.Id).Role);
            await added.AddToAsync(cluster.Members[0]);
            await RestartAllAsync();
        }

        await cluster.Leader.Group.DemoteAsync(cluster.Leader.Id);
        await RestartAllAsync();
        await cluster.ReplicasAreEqualAsync();
    }

    [Fact]
    public async Task A_leader_transfers_leadership_before_it_is_removed()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var removed = cluster.Leader;
        await removed.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        await removed.Group.RemoveAsync(removed.Id).WaitAsync(Limit);
        await removed.WaitForRoleAsync(RaftRole.Removed);
        var next = await cluster.WaitForLeaderAsync(member => member != removed);
        Assert.Equal("value", await next.ReadLinearizableAsync("key"));
        Assert.DoesNotContain(removed.Id, next.Voters());
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_leader_is_removed_although_its_first_transfer_fails()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.KeepLeaderAsync();
        var removed = cluster.Leader;
        cluster.Network.Mute(removed.Id, "raft");

        var removal = removed.Group.RemoveAsync(removed.Id);
        await Task.WhenAny(removal, Task.Delay(400));
        cluster.Network.Heal();

        await removal.WaitAsync(Limit);
        await removed.WaitForRoleAsync(RaftRole.Removed);
    }

    [Fact]
    public async Task An_unreachable_member_can_be_removed()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (leader, dead) = (cluster.Leader, cluster.Followers.First());
        await dead.StopAsync();
        var replacement = await cluster.StartNewMemberAsync(leader);
        await leader.Group.RemoveAsync(dead.Id).WaitAsync(Limit);
        await replacement.AddToAsync(leader).WaitAsync(Limit);
        await cluster.Followers.First(member => member != replacement).StopAsync();
        await replacement.Group.ProposeAsync(KeyValueTable.Put("key", "two of three"));
        Assert.Equal("two of three", await replacement.ReadLinearizableAsync("key"));
    }

    [Fact]
    public async Task A_removal_is_refused_if_no_majority_could_be_reached_afterwards()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (dead, left) = (cluster.Followers.First(), cluster.Followers.Last());
        await dead.StopAsync();
        var refused = await Assert.ThrowsAsync<MembershipChangeException>(() => left.Group.RemoveAsync(left.Id));
        Assert.Equal(MembershipChangeRefusal.NoMajority, refused.Reason);
        Assert.Contains(dead.Id, refused.Message, StringComparison.Ordinal);
        Assert.Equal(3, left.Voters().Count);

        await left.Group.RemoveAsync(dead.Id);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
    }

    [Fact]
    public async Task The_last_voter_cannot_be_removed()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var only = cluster.Members[0];
        Assert.Equal(MembershipChangeRefusal.LastVoter, (await Assert.ThrowsAsync<MembershipChangeException>(() => only.Group.RemoveAsync(only.Id))).Reason);
        Assert.Equal(MembershipChangeRefusal.LastVoter, (await Assert.ThrowsAsync<MembershipChangeException>(() => only.Group.DemoteAsync(only.Id))).Reason);
        Assert.Equal(MembershipChangeRefusal.NoMember, (await Assert.ThrowsAsync<MembershipChangeException>(() => only.Group.PromoteAsync("nobody"))).Reason);
        await only.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
    }

    [Fact]
    public async Task A_learner_that_is_behind_is_not_promoted_and_the_error_contains_its_lag()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var leader = cluster.Members[0];
        for (var i = 0; i < 100; i++)
            await leader.Group.ProposeAsync(KeyValueTable.Put("key-" + i, "value"));
        await leader.Group.AddLearnerAsync(TestMember.Peer("member-2"));
        await leader.Group.AddLearnerAsync(TestMember.Peer("member-2"));
        var refused = await Assert.ThrowsAsync<MembershipChangeException>(() => leader.Group.PromoteAsync("member-2"));
        Assert.Equal(MembershipChangeRefusal.Lagging, refused.Reason);
        Assert.InRange(refused.Lag, 100, 200);

        var learner = await cluster.StartNewMemberAsync(leader);
        Assert.Equal("value", await learner.ReadLinearizableAsync("key-99"));
        await learner.AddToAsync(leader).WaitAsync(Limit);
        Assert.Equal(2, leader.Voters().Count);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_learner_does_not_count_for_majorities_and_is_never_a_candidate()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var learner = await cluster.StartNewMemberAsync(cluster.Leader);
        await cluster.Leader.Group.AddLearnerAsync(TestMember.Peer(learner.Id));
        await learner.Group.ProposeAsync(KeyValueTable.Put("key", "through a learner"));
        Assert.Equal("through a learner", await learner.ReadLinearizableAsync("key"));
        Assert.Equal(RaftRole.Learner, learner.Group.GetStatus().Role);

        // The group survives the loss of one voter without the learner's help. It does not survive the loss of two, although the learner has all data.
        await cluster.Followers.First(member => member != learner).StopAsync();
        await learner.Group.ProposeAsync(KeyValueTable.Put("key", "two of three"));

        // Stop the leader without a transfer of leadership, which would let the last voter start an election.
        await cluster.Leader.StopAsync(new CancellationToken(canceled: true));
        var left = cluster.Followers.Single(member => member != learner);
        left.SetTimeLimits(TimeSpan.FromSeconds(3));
        var term = left.Group.GetStatus().Term;
        await Assert.ThrowsAnyAsync<RaftException>(() => left.Group.ProposeAsync(KeyValueTable.Put("key", "one of three")).AsTask());
        Assert.Equal(RaftRole.Learner, learner.Group.GetStatus().Role);
        Assert.Null(left.Group.GetStatus().Leader);
        Assert.InRange(left.Group.GetStatus().Term, term, term);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_removed_member_learns_of_its_removal_and_does_not_disturb_the_group()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var removed = cluster.Followers.First();
        cluster.Network.Isolate(removed.Id, cluster.Ids);
        await cluster.Leader.Group.RemoveAsync(removed.Id).WaitAsync(Limit);
        var leader = await cluster.PinLeaderAsync(removed);
        var term = leader.Group.GetStatus().Term;

        // The member does not know of its removal. It has no leader, and requests votes until it is informed.
        cluster.Network.Heal();
        await removed.WaitForRoleAsync(RaftRole.Removed);
        await removed.StopAsync();
        await removed.StartAsync();
        await removed.WaitForRoleAsync(RaftRole.Removed);
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        Assert.Equal(term, leader.Group.GetStatus().Term);
        Assert.True(leader.IsLeader);

        await removed.AddToAsync(leader).WaitAsync(Limit);
        Assert.Equal("value", await removed.ReadLinearizableAsync("key"));
        await removed.WaitUntilVotingAsync();
        Assert.Equal(term, leader.Group.GetStatus().Term);
    }

    [Fact]
    public async Task A_committed_removal_ends_the_membership_on_every_other_member()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var removed = cluster.Followers.First();
        var others = cluster.Members.Where(member => member != removed).ToArray();
        var reported = new System.Collections.Concurrent.ConcurrentBag<string>();
        foreach (var member in others)
        {
            Assert.True(member.Group.IsMember(removed.Id));
            member.Group.MemberRemoved += (group, id) => reported.Add($"{group.LocalId}: {id}, {group.IsMember(id)}");
        }

        await removed.RemoveByAsync(others[0]).WaitAsync(Limit);

        await Eventually.TrueAsync("both to report it", () => reported.Count == 2);
        Assert.Equal(others.Select(member => $"{member.Id}: {removed.Id}, False").Order(), reported.Order());
    }

    [Fact]
    public async Task A_learner_refuses_a_removed_peer_that_is_still_in_its_options()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var removed = cluster.Followers.First();
        var learner = await cluster.StartNewMemberAsync([.. cluster.Members]);
        await cluster.Leader.Group.AddLearnerAsync(TestMember.Peer(learner.Id)).WaitAsync(Limit);

        await removed.RemoveByAsync(cluster.Leader).WaitAsync(Limit);

        await Eventually.TrueAsync("the learner to drop it", () => learner.Group.Peers.Count == 2 && learner.Group.Peers.All(peer => peer.Id != removed.Id));

        // Peers follows the log, and IsMember the commit index, which arrives with a later message.
        await Eventually.TrueAsync("the learner to commit the removal", () => !learner.Group.IsMember(removed.Id));
        Assert.True(learner.Group.IsMember(learner.Id));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_member_that_missed_the_commit_of_its_removal_learns_it_from_another_member()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (leader, removed, other) = (cluster.Leader, cluster.Followers.First(), cluster.Followers.Last());
        var before = leader.Group.Replica!.Engine.Configuration;

        // The removal reaches only the removed member, as if the leader had stepped down right after sending it.
        cluster.Network.Cut(leader.Id, removed.Id);
        var engine = removed.Group.Replica!.Engine;
        var append = new Append { Term = engine.Term, PreviousIndex = engine.LastIndex, PreviousTerm = engine.Term };
        var removal = removed.Group.Replica.ConfigurationFormat.Encode(before.Configuration.Without(removed.Id));
        append.Entries.Add(new Entry { Term = engine.Term, Payload = Google.Protobuf.ByteString.CopyFrom(removal) });
        await engine.HandleAsync(leader.Id, new RaftRequest { Append = append }, null!, CancellationToken.None);
        await removed.WaitForRoleAsync(RaftRole.Removed);
        Assert.False(removed.Group.HasLeft);

        await removed.RemoveByAsync(other).WaitAsync(Limit);

        await Eventually.TrueAsync("the member to know that it can be deleted", () => removed.Group.HasLeft);
    }

    /// <summary>This is a well-known bug of many Raft libraries: answers from the first membership are counted in the second one.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task Late_answers_from_before_a_removal_do_not_count_after_it()
    {
        await using var cluster = await TestCluster.StartAsync(3, TestCluster.Patient);
        var (leader, member) = (cluster.Leader, cluster.Followers.First());
        await using var load = new WriteLoad(cluster, writers: 1);
        await load.SomeWritesAsync();
        var term = leader.Group.GetStatus().Term;

        // The member's answers are delayed while it is removed, wiped and added again. They arrive after that.
        cluster.Network.Hang(member.Id);
        await leader.Group.RemoveAsync(member.Id).WaitAsync(Limit);
        cluster.Network.Resume();
        await member.StopAsync();
        member.Wipe();
        await leader.Group.AddLearnerAsync(TestMember.Peer(member.Id)).WaitAsync(Limit);
        var committed = leader.Group.GetStatus().CommitIndex; // Read it before the lag, because the log grows.
        var lag = leader.Group.Replica!.Engine.LagOf(member.Id);
        Assert.True(lag >= committed, $"An empty member is {lag} behind.");
        await member.StartAsync();
        await member.AddToAsync(leader).WaitAsync(Limit);
        await load.SomeWritesAsync();
        await load.EndAsync();
        Assert.Equal(term, leader.Group.GetStatus().Term);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_change_by_an_isolated_leader_is_undone_and_blocks_other_changes_until_then()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var deposed = cluster.Leader;
        var (first, second) = (cluster.Followers.First(), cluster.Followers.Last());
        await deposed.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var index = deposed.Group.Replica!.Engine.LastIndex;
        cluster.Network.Hang(deposed.Id);
        var logged = deposed.Group.Replica.Engine.Configuration;
        var lost = deposed.Group.Replica.Engine.ChangeConfigurationAsync(
            deposed.Group.Replica.Engine.Leadership!, logged.Configuration.Without(first.Id), logged, CancellationToken.None);
        await Eventually.TrueAsync("the change to be in its log", () => deposed.Group.Replica!.Engine.LastIndex > index);
        Assert.DoesNotContain(first.Id, deposed.Voters());
        Assert.Equal(MembershipChangeRefusal.ChangePending, Assert.IsType<MembershipChangeException>(await Record.ExceptionAsync(() => deposed.Group.DemoteAsync(second.Id))).Reason);

        var next = await cluster.WaitForLeaderAsync(member => member != deposed);
        await next.Group.ProposeAsync(KeyValueTable.Put("key", "next"));
        cluster.Network.Resume();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => lost);
        Assert.Equal("next", await deposed.ReadLinearizableAsync("key"));
        Assert.Equal(3, deposed.Voters().Count);
        Assert.Equal(0, deposed.Group.Replica!.Engine.Configuration.Index);
        await deposed.Group.RemoveAsync(first.Id).WaitAsync(Limit);
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_snapshot_contains_the_members()
    {
        await using var cluster = await TestCluster.StartAsync(1, options => options with { SnapshotEntries = 100 });
        var first = cluster.Members[0];
        var second = await cluster.StartNewMemberAsync(first);
        await second.AddToAsync(first).WaitAsync(Limit);
        await first.ForgetLogAsync();
        await second.ForgetLogAsync();
        Assert.Equal(2, first.Voters().Count);

        // First from the snapshot on its own disk, then from a snapshot of a peer.
        foreach (var member in cluster.Members)
            await member.StopAsync();
        foreach (var member in cluster.Members)
            await member.StartAsync();
        var leader = await cluster.WaitForLeaderAsync();
        Assert.Equal(2, leader.Voters().Count);
        var third = await cluster.StartNewMemberAsync(leader);
        await third.AddToAsync(leader).WaitAsync(Limit);
        await third.WaitUntilVotingAsync();
        Assert.Equal(2, third.Table.Resets);
        Assert.Equal(3, third.Voters().Count);
        await cluster.WaitForLeaderAsync();
        await cluster.ReplicasAreEqualAsync();
    }

    [Fact]
    public async Task A_member_keeps_its_identity_when_its_address_changes()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var (leader, moved) = (cluster.Leader, cluster.Followers.First());
        cluster.Network.Alias("elsewhere", moved.Id);
        await leader.Group.ReplaceAddressAsync(new RaftPeer(moved.Id, new System.Net.DnsEndPoint("elsewhere", 7))).WaitAsync(Limit);
        await cluster.Followers.First(member => member != moved).StopAsync();
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        Assert.Equal("value", await moved.ReadLinearizableAsync("key"));
        Assert.Equal(new System.Net.DnsEndPoint("elsewhere", 7), leader.Group.GetStatus().Members.Single(member => member.Id == moved.Id).EndPoint);
    }

    /// <summary>After the promotion, the group has four voters and needs three votes. The promoted member may not know of its promotion yet.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_promoted_member_can_vote_before_it_has_received_its_promotion()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var promoted = await cluster.StartNewMemberAsync(cluster.Leader);
        await cluster.Leader.Group.AddLearnerAsync(TestMember.Peer(promoted.Id));
        await Eventually.TrueAsync(
            "the learner to be ready",
            () => promoted.Group.Replica!.Engine.IsAdmitted && cluster.Leader.Group.Replica!.Engine.LagOf(promoted.Id) == 0);
        var leader = await cluster.WaitForLeaderAsync();
        var learned = leader.Group.Replica!.Engine.Configuration;
        cluster.Network.MuteTo(leader.Id, promoted.Id);
        await leader.Group.Replica.Engine.ChangeConfigurationAsync(
            leader.Group.Replica.Engine.Leadership!,
            learned.Configuration.With(learned.Configuration.Find(promoted.Id)! with { Role = RaftMemberRole.Voter }), learned, CancellationToken.None).WaitAsync(Limit);
        Assert.Equal(RaftRole.Learner, promoted.Group.GetStatus().Role);

        await leader.StopAsync();
        var next = await cluster.WaitForLeaderAsync();
        await next.Group.ProposeAsync(KeyValueTable.Put("key", "three of four"));
        await promoted.WaitUntilVotingAsync();
    }

    /// <summary>The member knows only one of the current members, which informs it about the others.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_member_that_was_away_finds_the_members_that_have_replaced_the_old_ones()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var away = cluster.Followers.First();
        var (kept, replaced) = (cluster.Leader, cluster.Followers.Last());
        await away.StopAsync();
        var replacement = await cluster.StartNewMemberAsync(kept);
        await replacement.AddToAsync(kept).WaitAsync(Limit);
        await kept.Group.RemoveAsync(replaced.Id).WaitAsync(Limit);
        await replaced.StopAsync();
        await Eventually.TrueAsync("the new member to lead", () => TryTransfer(kept, replacement));

        await away.StartAsync();
        await replacement.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        Assert.Equal("value", await away.ReadLinearizableAsync("key"));
        Assert.Contains(replacement.Id, away.Voters());
    }

    private static bool TryTransfer(TestMember from, TestMember to)
    {
        if (!to.IsLeader)
            Record.Exception(() => from.Group.TransferLeadershipAsync(to.Id).GetAwaiter().GetResult());
        return to.IsLeader;
    }
}
