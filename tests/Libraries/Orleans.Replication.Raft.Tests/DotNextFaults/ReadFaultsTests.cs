using System.Buffers.Binary;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.DotNextFaults;

/// <summary>Tests reads that DotNext calls linearizable (SAFETY S4).</summary>
public sealed class ReadFaultsTests
{
    /// <summary>SAFETY S4: a new leader knows the commit index only after an entry of its own term is committed.</summary>
    [Fact]
    [Trait("Takes", "long")]
    public async Task S4_No_linearizable_read_is_stale_after_a_normal_failover()
    {
        const int Failovers = 8;
        await using var cluster = await TestCluster.StartAsync(3);
        var stale = 0L;
        for (var i = 0; i < Failovers; i++)
        {
            using var enough = new CancellationTokenSource();
            var acknowledged = 0L;
            var leader = await cluster.WaitForLeaderAsync();
            var writers = Enumerable.Range(0, 16).Select(_ => AddAsync(leader, value => RaiseTo(ref acknowledged, value), enough.Token)).ToList();
            var readers = cluster.Members.Where(member => member != leader)
                .Select(member => CountStaleAsync(member, () => Volatile.Read(ref acknowledged), enough.Token)).ToList();
            var before = Volatile.Read(ref acknowledged);
            await Eventually.TrueAsync("some writes", () => Volatile.Read(ref acknowledged) > before + 200);
            cluster.Network.Isolate(leader.Id, cluster.Ids);
            await cluster.WaitForLeaderAsync(member => member != leader);
            await enough.CancelAsync();
            cluster.Network.Heal();
            await Task.WhenAll(writers);
            stale += (await Task.WhenAll(readers)).Sum();
        }

        Assert.Equal(0, stale);
    }

    /// <summary>SAFETY S18: the engine ends the wait for a round too early when another waiting caller cancels. Then nobody has confirmed the leader.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task S18_A_leader_without_a_majority_returns_no_read_index_when_another_read_is_cancelled()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var leader = cluster.Leader;
        cluster.Network.HangRounds(leader.Id);
        using var cancelled = new CancellationTokenSource();
        var leadership = leader.Group.Replica!.Engine.Leadership!;
        var first = leader.Group.Replica!.Engine.GetReadIndexAsync(leadership, cancelled.Token).AsTask();
        var second = leader.Group.Replica!.Engine.GetReadIndexAsync(leadership, CancellationToken.None).AsTask();
        await Task.Delay(TimeSpan.FromMilliseconds(100));
        await cancelled.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => first);
        await Assert.ThrowsAsync<NotLeaderException>(() => second);
    }

    private static async Task AddAsync(TestMember member, Action<long> acknowledge, CancellationToken cancellationToken)
    {
        while (!cancellationToken.IsCancellationRequested)
        {
            try
            {
                acknowledge(ValueOf((await member.Group.ProposeAsync(KeyValueTable.Add("n"), cancellationToken)).Payload));
            }
            catch (Exception e) when (e is OperationCanceledException or RaftException)
            {
                // The test has isolated the leader during the write.
            }
        }
    }

    private static async Task<int> CountStaleAsync(TestMember member, Func<long> acknowledged, CancellationToken cancellationToken)
    {
        var stale = 0;
        while (!cancellationToken.IsCancellationRequested)
        {
            var least = acknowledged();
            try
            {
                await member.Group.ReadBarrierAsync(CancellationToken.None);
                var value = member.Group.GetReader("kv").TryGet("n"u8, out var record) ? ValueOf(record.Value) : 0;
                if (value < least)
                    stale++;
            }
            catch (GroupUnavailableException)
            {
            }
        }

        return stale;
    }

    private static long ValueOf(ReadOnlyMemory<byte> number) => BinaryPrimitives.ReadInt64LittleEndian(number.Span);

    private static void RaiseTo(ref long target, long value)
    {
        for (var current = Volatile.Read(ref target); current < value; current = Volatile.Read(ref target))
            Interlocked.CompareExchange(ref target, value, current);
    }
}
