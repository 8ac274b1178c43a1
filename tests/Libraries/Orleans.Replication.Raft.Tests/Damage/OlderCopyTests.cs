using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Damage;

/// <summary>If a member's folder is replaced by an older copy, the member has lost votes and acknowledged entries. Its peers can detect this.</summary>
public sealed class OlderCopyTests
{
    /// <summary>The leader and one follower acknowledge a write. Then the follower's folder is replaced by an older copy, and the leader stops.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_member_with_an_older_copy_of_its_folder_does_not_vote_until_its_peers_have_repaired_it()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var leader = cluster.Leader;
        var (back, behind) = (cluster.Followers.First(), cluster.Followers.Last());
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "old"));
        await cluster.ReplicasAreEqualAsync();
        await back.StopAsync();
        var copy = back.Folder + "-an-hour-ago";
        Copy(back.Folder, copy);
        await back.StartAsync();
        await back.ReadLinearizableAsync("key");
        await WaitUntilEpochIsKnownAsync(cluster, back);
        await behind.StopAsync();
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "acknowledged"));
        await back.StopAsync();
        back.Wipe();
        Directory.Move(copy, back.Folder);
        await leader.StopAsync();

        await Task.WhenAll(back.StartAsync(), behind.StartAsync());
        await Eventually.TrueAsync("the older copy to be recognized", () =>
            back.RunningGroup?.GetStatus().Quarantine?.Contains("was replaced by an older copy", StringComparison.Ordinal) == true);
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(3));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => behind.Group.WaitForLeaderAsync(patience.Token));

        await leader.StartAsync();
        await cluster.WaitForLeaderAsync();
        Assert.Equal("acknowledged", await behind.ReadLinearizableAsync("key"));
        Assert.Equal("acknowledged", await back.ReadLinearizableAsync("key"));
        await Eventually.TrueAsync(
            "the member to vote again",
            () => back.Group.GetStatus() is { Role: RaftRole.Follower or RaftRole.Leader, Quarantine: null });

        // The new folder is not detected as an older copy, even after a restart.
        await back.StopAsync();
        await back.StartAsync();
        await Eventually.TrueAsync(
            "the member to follow",
            () => back.Group.GetStatus() is { Role: RaftRole.Follower or RaftRole.Leader, Leader: not null, Quarantine: null });
    }

    /// <summary>A replaced disk is used again. It contains an older copy than the member's second folder.</summary>
    [Fact]
    public async Task A_folder_from_before_the_loss_of_a_disk_is_an_older_copy()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var member = cluster.Followers.First();
        await member.StopAsync();
        var lost = member.Folder + "-lost";
        Directory.Move(member.Folder, lost);
        await member.StartAsync();
        await member.WaitUntilVotingAsync();
        await member.StopAsync();
        await member.StartAsync();
        await WaitUntilEpochIsKnownAsync(cluster, member);
        await member.StopAsync();
        member.Wipe();
        Directory.Move(lost, member.Folder);
        await member.StartAsync();
        await Eventually.TrueAsync("the older copy to be recognized, and repaired", () =>
            Directory.GetDirectories(Path.Combine(member.Folder, "groups", "default"), "quarantine-*").Length == 1
            && member.RunningGroup?.GetStatus() is { Role: RaftRole.Follower or RaftRole.Leader, Quarantine: null });
    }

    /// <summary>An operator has copied the identity key of a silo to a new silo, and both are running.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task If_two_running_members_have_the_same_identity_the_first_goes_out_of_service_with_advice()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var first = cluster.Followers.First();
        await first.Group.ProposeAsync(KeyValueTable.Put("key", "old"));
        await using var second = new TestMember(cluster.Network, first.Id, [.. cluster.Ids.Select(TestMember.Peer)], first.Folder + "-second", options => options);
        await second.StartAsync();

        // The first process is the member until its connections break. The next connections go to the second process.
        BreakConnections();
        await second.WaitUntilVotingAsync();
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "acknowledged"));
        BreakConnections();
        await Eventually.TrueAsync("one of them to name the remedy", () => new[] { first, second }.Any(member =>
            member.RunningGroup?.GetStatus().Quarantine?.Contains("give it a data folder and a key of its own", StringComparison.Ordinal) == true));

        await second.StopAsync();
        await first.StopAsync();
        await first.StartAsync();
        await Eventually.TrueAsync("the first to vote again", () => first.RunningGroup?.GetStatus() is { Role: RaftRole.Follower or RaftRole.Leader, Quarantine: null });
        Assert.Equal("acknowledged", await first.ReadLinearizableAsync("key"));

        void BreakConnections()
        {
            foreach (var other in cluster.Members.Where(other => other != first))
                cluster.Network.Break(first.Id, other.Id);
        }
    }

    /// <summary>"known" is the epoch that a peer has stored. "own" is the epoch of the folder.</summary>
    [Theory]
    [InlineData(5, "a", 5, "a", false)]
    [InlineData(5, "a", 6, "b", false)]
    [InlineData(5, "a", 4, "b", true)]
    [InlineData(5, "a", 5, "b", true)]
    public void HasLost_detects_an_older_copy_by_number_and_id(long known, string knownId, long own, string ownId, bool hasLost) =>
        Assert.Equal(hasLost, new Epoch(own, ownId).HasLost(new Epoch(known, knownId)));

    /// <summary>The start of a member announces its epoch, but waits only a short time for the answers.</summary>
    [Fact]
    public void A_new_folder_is_no_older_copy_for_a_peer_that_alone_knows_the_former_one()
    {
        var second = Epoch.After(known: 0, appliedIndex: 10);
        Assert.False(second.HasLost(Epoch.First().Next()));
        Assert.False(Epoch.After(known: 0, appliedIndex: 12).HasLost(second.Next().Next().Next()));
    }

    private static Task WaitUntilEpochIsKnownAsync(TestCluster cluster, TestMember member) => Eventually.TrueAsync(
        $"the peers to know the epoch of {member.Id}",
        () => cluster.Members.Where(peer => peer != member).All(peer =>
            member.Group.Replica!.Epochs.For(peer.Id).Sender is { } own
            && own.Equals(peer.Group.Replica!.Epochs.For(member.Id).Receiver)));

    private static void Copy(string from, string to)
    {
        foreach (var file in Directory.EnumerateFiles(from, "*", SearchOption.AllDirectories))
        {
            var target = Path.Combine(to, Path.GetRelativePath(from, file));
            Directory.CreateDirectory(Path.GetDirectoryName(target)!);
            File.Copy(file, target);
        }
    }
}
