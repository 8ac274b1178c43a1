using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Upkeep;

namespace Orleans.Replication.Raft.Tests.Disk;

public sealed class DeletionFlushTests
{
    private const int Deleted = 5000;

    [Fact]
    public async Task Scans_that_step_over_many_deletions_make_them_disappear()
    {
        await using var cluster = await StartAsync();
        var group = cluster.Members[0].Group;
        await ForEachKeyAsync(key => KeyValueTable.Put(key, "value"));
        Assert.Equal((Deleted, 0), Scan(group));
        await ForEachKeyAsync(KeyValueTable.Delete);

        Assert.Equal((0, Deleted), Scan(group));

        await Eventually.TrueAsync("a scan to skip nothing", () => Scan(group) == (0, 0));

        Task ForEachKeyAsync(Func<string, Command> change) => Parallel.ForAsync(
            0, Deleted, new ParallelOptions { MaxDegreeOfParallelism = 250 },
                async (key, stop) => await group.ProposeAsync(change($"{key}"), stop));
    }

    [Theory]
    [InlineData(0, 0.25)]
    [InlineData(16L << 20, 2)]
    [InlineData(20L << 30, 32)]
    public void The_pause_grows_with_the_merge_that_a_flush_may_cause(long fileBytes, double seconds) =>
        Assert.Equal(seconds, DeletionFlush.PauseFor(fileBytes).TotalSeconds);

    private static Task<TestCluster> StartAsync() => TestCluster.StartAsync(
        1, options => options with { SnapshotEntries = 1_000_000, SnapshotInterval = TimeSpan.Zero, MinFreeDiskBytes = 0 });

    private static (int Records, long Skipped) Scan(RaftGroup group)
    {
        var skipped = ScanCost.Begin();
        return (group.GetReader("kv").Scan(default).Count(), skipped.Count.Deletions);
    }
}
