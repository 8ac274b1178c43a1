using Microsoft.Extensions.Logging.Abstractions;

namespace Orleans.Replication.Raft.Tests.Snapshots;

public sealed class SnapshotTakerTests
{
    [Fact]
    public async Task Orders_that_arrive_during_a_snapshot_share_the_next_one()
    {
        using var source = new SnapshotSource();
        using var state = StateStore.Open(source.TargetFolder);
        var disk = new DiskSpace(new FreeSpace(source.TargetFolder), reserveBytes: 0, () => 0, () => 0);
        var options = new RaftGroupOptions { Voters = [], Tables = [] };
        await using var taker = new SnapshotTaker(
            options, source.Snapshots, state, disk, NullLogger.Instance, TimeProvider.System);
        var (index, waiting) = (0, new List<Task<long>>());

        // Each snapshot is outdated at its end, as on a slow disk.
        taker.Taken = () =>
        {
            Apply();
            while (waiting.Count < 3)
            {
                taker.OrderIfBehind();
                waiting.Add(taker.TakeAsync(CancellationToken.None));
            }
        };
        Apply();
        taker.Start();

        Assert.Equal(1, await taker.TakeAsync(CancellationToken.None));
        var indexes = await Task.WhenAll(waiting);
        Assert.Equal([2, 2, 2], indexes);

        void Apply() => state.Commit(new StateBatch(), new AppliedPosition(++index, 1, index, default));
    }
}
