namespace Orleans.Replication.Raft.Tests.Disk;

public sealed class SharedDiskTests
{
    [Theory]
    [InlineData(8, true)]
    [InlineData(2, false)]
    public void Small_shards_fill_a_disk_together(int count, bool isFilled)
    {
        var disk = new FreeSpace(Path.GetTempPath());
        var shards = Enumerable.Range(0, count).Select(_ => Open(isShard: true)).ToList();
        Assert.All(shards, shard => Assert.True(shard.IsLow));
        shards.ForEach(shard => shard.CountUnwritten());

        Assert.All(shards, shard => Assert.Equal(isFilled, shard.IsFilledByState));
        Assert.False(Open(isShard: false).IsFilledByState);

        DiskSpace Open(bool isShard) => new(disk, reserveBytes: disk.Size + 1, () => 0, () => disk.Size / 16) { IsShard = isShard };
    }
}
