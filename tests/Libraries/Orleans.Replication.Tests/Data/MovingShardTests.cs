using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Groups.Messages;
using Orleans.Replication.Network.Rpc;
using Orleans.Replication.Providers.Storage;
using Orleans.Runtime;

namespace Orleans.Replication.Tests.Data;

/// <summary>The scans of <c>state</c>, <c>usage</c>, <c>export</c> and <c>import</c>, and <c>compact</c>.</summary>
[Collection<WanderingShardUsers>, Trait("Takes", "long")]
public sealed class MovingShardTests(WanderingShard shard)
{
    private const string Name = WanderingShard.Name;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_scan_finds_a_replica_that_has_left_or_arrived_before_its_first_page()
    {
        await shard.SettleOnAsync(0);
        var scan = await WritePagesAsync(1);
        IAsyncEnumerable<RecordPage>[] scans = [.. Enumerable.Range(0, 3).Select(silo => ScanOn(silo, scan))];

        await shard.SettleOnAsync(1);

        foreach (var pages in scans)
            Assert.Single((await pages.SingleAsync(Cancelled)).Records);
    }

    /// <summary>RocksDB opens the files of a large state only when a scan reaches them.</summary>
    [Fact]
    public async Task A_replica_that_has_left_keeps_its_files_until_its_scan_ends()
    {
        await shard.SettleOnAsync(0);
        await using (var pages = ScanOn(0, await WritePagesAsync(2)).GetAsyncEnumerator(Cancelled))
        {
            Assert.True(await pages.MoveNextAsync());
            await shard.LeaveAsync(0, to: 1);
            Assert.NotNull(shard.ReplicaOn(0));
        }

        await shard.SettleOnAsync(1);
    }

    [Fact]
    public async Task A_replica_that_has_left_keeps_its_files_until_the_scan_of_another_silo_ends()
    {
        await shard.SettleOnAsync(0);
        var service = shard.Services(0).GetServices<RpcService>().OfType<AccessService>().Single();
        var wasKept = false;
        var call = new RpcCall<AccessResponse>(shard[2].Replication.PeerId, Name, shard.ReplicaOn(0), async _ =>
        {
            await shard.LeaveAsync(0, to: 1);
            wasKept = shard.ReplicaOn(0) is not null;
        });

        await service.AnswerAsync(call, new() { Scan = new() { Table = GrainStorageTable.TableName, Paged = new() } }, Cancelled);

        Assert.True(wasKept);
        await shard.SettleOnAsync(1);
    }

    [Fact]
    public async Task A_replica_can_return_while_a_scan_still_reads_it()
    {
        await shard.SettleOnAsync(0);
        var scan = await WritePagesAsync(2);
        await using var pages = ScanOn(0, scan).GetAsyncEnumerator(Cancelled);
        Assert.True(await pages.MoveNextAsync());

        await shard.LeaveAsync(0, to: 1);
        var later = await WritePagesAsync(1);
        await shard.SettleOnAsync(0);

        Assert.True(await pages.MoveNextAsync());
        Assert.True(pages.Current.IsLast);
        Assert.Single((await ScanOn(0, later).SingleAsync(Cancelled)).Records);
    }

    [Fact]
    public async Task A_replica_that_leaves_during_its_merge_is_not_a_problem()
    {
        await shard.SettleOnAsync(0);
        var compacting = shard.Services(0).GetRequiredService<ClusterCompaction>().AnswerAsync(
            new RpcCall<AdminResponse>("operator", "", null, _ => default),
            new() { Group = WanderingShard.Set, OnlyHere = true },
            Cancelled);

        await shard.SettleOnAsync(1);

        var silo = Assert.Single((await compacting).Silos);
        Assert.Equal((1, ""), (silo.Groups, silo.Problem));
    }

    private IGroupClient ClientOf(int silo) => shard.Services(silo).GetRequiredKeyedService<IGroupClient>(Name);

    private IAsyncEnumerable<RecordPage> ScanOn(int silo, RecordScan scan) => ClientOf(silo).ScanAsync(scan, Cancelled);

    /// <returns>A scan that has a page for each new record.</returns>
    private async Task<RecordScan> WritePagesAsync(int count)
    {
        var grain = GrainId.Create("moving", Guid.NewGuid().ToString());
        var keys = Enumerable.Range(0, count).Select(i => GrainStorageTable.Key("moving", grain, $"{i:D3}")).ToList();
        var value = GrainRecord.Encode(new byte[RecordScan.PageBytes / 2]);
        foreach (var key in keys)
            await ClientOf(0).ProposeAsync(new(GrainStorageTable.TableName, key, value), Cancelled);
        return new(GrainStorageTable.TableName, [new(keys[0], RecordRange.Key(keys[^1]).End)]);
    }
}
