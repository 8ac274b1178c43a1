using Orleans.Replication.Cluster.Backups.Schedule;

namespace Orleans.Replication.Tests.Cluster.BackupSchedule;

/// <summary>A store that answers at once, with ranges of at most 1 MiB.</summary>
public sealed class StoreRangesTests
{
    private const int MaxBytes = 1 << 20;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task A_header_costs_one_small_range_and_a_damaged_one_still_shows_its_file()
    {
        var store = new OneFile(new byte[8 * MaxBytes]);

        Assert.Equal(new(Id: null, Link: null), await BackupTaker.ReadHeaderAsync(store, "file", Cancelled));
        Assert.Equal([16 << 10], store.Ranges);
    }

    [Theory]
    [InlineData(0, 0)]
    [InlineData(16 << 10, 1)]
    [InlineData((3 * MaxBytes) + 1, 5)]
    public async Task A_whole_file_costs_at_most_two_more_ranges(int size, int ranges)
    {
        var bytes = new byte[size];
        Random.Shared.NextBytes(bytes);
        var store = new OneFile(bytes);
        using var copy = new MemoryStream();

        await store.ReadAsync("file", copy, Cancelled);

        Assert.True(bytes.AsSpan().SequenceEqual(copy.ToArray()));
        Assert.Equal(ranges, store.Ranges.Count);
    }

    private sealed class OneFile(byte[] bytes) : IBackupStore
    {
        public List<int> Ranges { get; } = [];

        public string Location => "memory";

        public Task ReadAsync(string name, Stream destination, CancellationToken cancellationToken) =>
            StoreRanges.CopyAsync(bytes.Length, MaxBytes, FetchAsync, destination, cancellationToken);

        public Task WriteAsync(string name, Stream source, CancellationToken cancellationToken) =>
            throw new NotSupportedException();

        public Task DeleteAsync(string name, CancellationToken cancellationToken) => throw new NotSupportedException();

        private Task FetchAsync(long position, Memory<byte> range)
        {
            Ranges.Add(range.Length);
            bytes.AsMemory((int)position, range.Length).CopyTo(range);
            return Task.CompletedTask;
        }
    }
}
