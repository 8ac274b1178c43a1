using System.Buffers.Binary;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests;

public sealed class FailoverTests
{
    [Fact]
    [Trait("Takes", "medium")]
    public async Task The_majority_continues_without_an_isolated_leader_which_serves_no_reads_or_writes()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var deposed = cluster.Leader;
        await deposed.Group.ProposeAsync(KeyValueTable.Put("key", "before"));
        deposed.SetTimeLimits(TimeSpan.FromSeconds(3));
        cluster.Network.Isolate(deposed.Id, cluster.Ids);
        var lost = deposed.Group.ProposeAsync(KeyValueTable.Put("key", "lost")).AsTask();
        var unread = deposed.ReadLinearizableAsync("key");

        var next = await cluster.WaitForLeaderAsync(member => member != deposed);
        await next.Group.ProposeAsync(KeyValueTable.Put("key", "after"));
        await Assert.ThrowsAnyAsync<RaftException>(() => lost);
        await Assert.ThrowsAsync<GroupUnavailableException>(() => unread);

        deposed.SetTimeLimits(TimeSpan.FromSeconds(30));
        cluster.Network.Heal();
        await cluster.WaitForLeaderAsync();
        foreach (var member in cluster.Members)
            Assert.NotEqual("before", await member.ReadLinearizableAsync("key"));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task Increments_are_applied_once_during_many_changes_of_leadership()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        using var enough = new CancellationTokenSource();
        var adders = cluster.Members.Select(member => AddUntilAsync(member, enough.Token)).ToList();
        for (var i = 0; i < 4; i++)
        {
            var leader = await cluster.WaitForLeaderAsync();
            cluster.Network.Isolate(leader.Id, cluster.Ids);
            await cluster.WaitForLeaderAsync(member => member != leader);
            cluster.Network.Heal();
        }

        await enough.CancelAsync();
        var added = await Task.WhenAll(adders);
        await cluster.Leader.Group.ReadBarrierAsync();
        cluster.Leader.Group.GetReader("kv").TryGet("n"u8, out var record);
        var total = BinaryPrimitives.ReadInt64LittleEndian(record.Value.Span);
        Assert.InRange(total, added.Sum(a => a.Acknowledged), added.Sum(a => a.Acknowledged + a.Unknown));
    }

    [Fact]
    public async Task A_candidate_with_a_later_last_term_wins_even_if_its_log_is_shorter()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        foreach (var _ in Enumerable.Range(0, 10))
            await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var voter = cluster.Followers.First();
        foreach (var other in cluster.Members.Where(member => member != voter))
            await other.StopAsync();
        var engine = voter.Group.Replica!.Engine;
        using var receiver = new SnapshotReceiver(voter.Group.Replica.Snapshots);
        var candidate = cluster.Members.First(member => member != voter).Id;
        await Eventually.GetAsync(
            "a vote, once the voter has missed its leader long enough",
            () => engine.HandleAsync(
                candidate,
                new RaftRequest { Vote = new Vote { Term = engine.Term + 1000, LastIndex = 1, LastTerm = engine.Term + 999 } },
                receiver,
                CancellationToken.None).AsTask().GetAwaiter().GetResult() is { Result: 1 } granted ? granted : null);
    }

    /// <summary>The engine writes the higher term to disk before the leader steps down. Commands that are waiting at that moment must not enter the log in the new term.</summary>
    [Fact]
    public async Task A_leader_writes_no_entries_after_its_term_has_ended()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var leader = cluster.Leader;
        await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var engine = (DotNextEngine)leader.Group.Replica!.Engine;
        var leadership = engine.Leadership!;
        await engine.Context.Log.UpdateTermAsync(engine.Term + 1, resetLastVote: true);
        Assert.Throws<NotLeaderException>(() => engine.Append(leadership, new byte[10]));
    }

    [Fact]
    public async Task Leadership_can_be_transferred_to_a_given_member()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.PinLeaderAsync();
        for (var i = 0; i < 3; i++)
        {
            var target = (await cluster.WaitForLeaderAsync()) is var leader ? cluster.Members.First(member => member != leader) : null;
            await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
            await Eventually.TrueAsync("all to have everything", () => cluster.Members.Select(member => member.Group.GetStatus().AppliedIndex).Distinct().Count() == 1);
            await cluster.Members[i].Group.TransferLeadershipAsync(target!.Id);
            await Eventually.TrueAsync($"{target.Id} to lead", () => target.IsLeader);
        }
    }

    private static async Task<(int Acknowledged, int Unknown)> AddUntilAsync(TestMember member, CancellationToken cancellationToken)
    {
        var (acknowledged, unknown) = (0, 0);
        while (!cancellationToken.IsCancellationRequested)
        {
            try
            {
                await member.Group.ProposeAsync(KeyValueTable.Add("n"), CancellationToken.None);
                acknowledged++;
            }
            catch (GroupUnavailableException)
            {
            }
            catch (OutcomeUnknownException)
            {
                unknown++;
            }
        }

        return (acknowledged, unknown);
    }
}
