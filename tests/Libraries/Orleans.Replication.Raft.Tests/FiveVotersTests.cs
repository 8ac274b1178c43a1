using System.Collections.Concurrent;
using System.Globalization;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests;

/// <summary>Tests a group of five voters, which survives the loss of any two.</summary>
public sealed class FiveVotersTests
{
    [Fact]
    [Trait("Takes", "long")]
    public async Task Five_voters_continue_without_two_but_not_without_three()
    {
        await using var cluster = await TestCluster.StartAsync(5);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "with five"));
        var lost = new[] { cluster.Leader, cluster.Followers.First() };
        foreach (var member in lost)
            await member.StopAsync();
        var next = await cluster.WaitForLeaderAsync();
        Assert.Equal("with five", await next.ReadLinearizableAsync("key"));
        await next.Group.ProposeAsync(KeyValueTable.Put("key", "with three"));

        var third = cluster.Followers.First();
        await third.StopAsync();
        var survivor = cluster.Followers.First();
        survivor.SetTimeLimits(TimeSpan.FromSeconds(3));
        await Assert.ThrowsAnyAsync<RaftException>(() => survivor.Group.ProposeAsync(KeyValueTable.Put("key", "with two")).AsTask());
        await Assert.ThrowsAsync<GroupUnavailableException>(() => survivor.ReadLinearizableAsync("key"));

        survivor.SetTimeLimits(TimeSpan.FromSeconds(30));
        await third.StartAsync();
        foreach (var member in lost)
            await member.StartAsync();
        await cluster.WaitForLeaderAsync();
        foreach (var member in cluster.Members)
            Assert.NotEqual("with five", await member.ReadLinearizableAsync("key"));
    }

    /// <summary>The original case of SAFETY S3: a member answers while it receives a snapshot, and then the two members with the most entries are lost.</summary>
    [Fact]
    public async Task No_acknowledged_write_is_lost_with_the_two_best_replicas_while_a_third_receives_a_snapshot()
    {
        await using var cluster = await TestCluster.StartAsync(5);
        var leader = cluster.Leader;
        var behind = cluster.Followers.First();
        await behind.StopAsync();
        await cluster.ForgetLogAsync();

        using var enough = new CancellationTokenSource();
        var acknowledged = new ConcurrentQueue<string>();
        var writers = Enumerable.Range(0, 8).Select(writer => WriteAsync(leader, writer, acknowledged, enough.Token)).ToList();
        await Eventually.TrueAsync("some writes", () => acknowledged.Count > 50);
        await behind.StartAsync();
        await Eventually.TrueAsync("the snapshot to be taken", () => behind.Table.Resets > 1); // The first reset was at the start.
        var best = cluster.Followers.Where(member => member != behind).MaxBy(member => member.Group.Replica!.Engine.LastIndex)!;
        cluster.Network.Isolate(leader.Id, cluster.Ids);
        cluster.Network.Isolate(best.Id, cluster.Ids);
        await enough.CancelAsync();
        await Task.WhenAll(writers);

        var next = await cluster.WaitForLeaderAsync(member => member != leader && member != best);
        await next.Group.ReadBarrierAsync();
        Assert.All(acknowledged, key => Assert.Equal("value", next.Read(key)));
    }

    private static async Task WriteAsync(TestMember member, int writer, ConcurrentQueue<string> acknowledged, CancellationToken stop)
    {
        for (var i = 0; !stop.IsCancellationRequested; i++)
        {
            var key = string.Create(CultureInfo.InvariantCulture, $"{writer}-{i}");
            try
            {
                await member.Group.ProposeAsync(KeyValueTable.Put(key, "value"), stop);
                acknowledged.Enqueue(key);
            }
            catch (Exception e) when (e is OperationCanceledException or RaftException)
            {
                // The test has isolated the leader during the write.
            }
        }
    }
}
