using System.Security.Cryptography;
using Orleans.Replication.Raft.Tests.Cluster;
using Orleans.Replication.Raft.Tests.Disk;

namespace Orleans.Replication.Raft.Tests.Log;

/// <summary>The log keeps a bounded tail behind the newest snapshot, so that a short absence costs no snapshot.</summary>
public sealed class LogTailTests
{
    /// <summary>The size of an entry of <see cref="TestLog"/> on disk.</summary>
    private const int EntryBytes = 152;

    private static readonly LogTail All = new(new(long.MaxValue, long.MaxValue), default, null);

    [Theory]
    [InlineData(3, 100, new long[0], 8)]
    [InlineData(100, 2, new long[0], 9)]
    [InlineData(2, 100, new long[] { 4 }, 5)]
    [InlineData(2, 100, new long[] { 3 }, 9)]
    [InlineData(2, 100, new long[] { 1, 6 }, 7)]
    [InlineData(2, 100, new long[] { 9, 12 }, 9)]
    public async Task The_tail_ends_at_its_limits_or_at_the_oldest_claim_that_fits(int sizeInEntries, int entries, long[] claims, long first)
    {
        var tail = new LogTail(new(sizeInEntries * EntryBytes, entries), OnClaim: new(6 * EntryBytes, 100), claims);
        await using var log = await TestLog.OpenAsync(tail: () => tail);
        await log.AppendAsync(1, [.. Enumerable.Repeat(1L, 12)]);
        log.Forget(10, 1);
        Assert.Equal(first, FirstOf(log));
    }

    [Theory]
    [InlineData(4, 2, 1)]
    [InlineData(4, 3, 5)]
    [InlineData(9, 3, 10)]
    public async Task After_a_restart_only_entries_that_lead_to_the_snapshot_are_the_tail(long index, long term, long first)
    {
        await using var log = await TestLog.OpenAsync();
        await log.AppendAsync(1, 1, 1, 2, 2, 2);
        await using var opened = await TestLog.OpenAsync(log.CopyAsAfterKill(), tail: () => All, snapshot: (index, term));
        Assert.Equal(first, FirstOf(opened));
    }

    [Theory]
    [InlineData(true, 4)]
    [InlineData(false, 3)]
    public async Task Damage_in_the_tail_only_shortens_it(bool isBeforeStart, long first)
    {
        await using var log = await TestLog.OpenAsync();
        await log.AppendAsync(1, 1, 1, 2, 2, 2);
        await log.AppendAsync(6, 2);
        var copy = log.CopyAsAfterKill();
        if (isBeforeStart)
            DamageSecondEntry(copy);
        await using var opened = await TestLog.OpenAsync(copy, tail: () => All, snapshot: (5, 2));
        if (!isBeforeStart)
            DamageSecondEntry(copy);
        Assert.Null(opened.Log.Read(2));
        Assert.Equal(first, FirstOf(opened));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_member_that_has_missed_a_snapshot_and_a_restart_of_all_others_gets_only_entries()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await GrowAsync(cluster);
        var away = cluster.Followers.First();
        await away.Group.ReadBarrierAsync();
        await away.StopAsync();
        await cluster.ForgetLogAsync();
        var others = cluster.Members.Where(member => member != away).ToList();
        await Task.WhenAll(others.Select(member => member.StopAsync()));
        await Task.WhenAll(others.Select(member => member.StartAsync()));
        await cluster.WaitForLeaderAsync();

        await away.StartAsync();

        Assert.Equal("the snapshot", await away.ReadLinearizableAsync("after"));
        Assert.Null(away.Group.Replica!.Snapshots.Current);
        await cluster.ReplicasAreEqualAsync();
    }

    [Fact]
    public async Task The_tail_is_given_up_when_the_disk_is_nearly_full()
    {
        using var disk = SmallDisk.TryMount(64 << 20);
        Assert.SkipWhen(disk is null, "This process may not mount a file system.");
        await using var cluster = new TestCluster(
            1, options => options with { DiskProbeInterval = TimeSpan.FromMilliseconds(20) }, _ => disk.Folder);
        await cluster.Members[0].StartAsync();
        await GrowAsync(cluster);
        await cluster.ForgetLogAsync();
        var replica = cluster.Leader.Group.Replica!;
        Assert.InRange(replica.LogBytes, 256 << 10, 1 << 20);

        disk.Fill(leave: (int)replica.Disk.ReserveBytes * 7 / 4);

        await Eventually.TrueAsync("a log without a tail", () => replica.LogBytes < 64 << 10);
    }

    private static async Task GrowAsync(TestCluster cluster)
    {
        for (var i = 0; i < 16; i++)
            await cluster.Leader.Group.ProposeAsync(
                KeyValueTable.Put("key-" + i, Convert.ToBase64String(RandomNumberGenerator.GetBytes(96 << 10))));
    }

    private static long FirstOf(TestLog log) => Enumerable.Range(1, 20).First(index => log.Log.Read(index) is not null);

    private static void DamageSecondEntry(string folder)
    {
        var found = LogRecovery.Read(new LogDisk(folder));
        var entry = found.Groups[1].Find(2)!;
        entry.Segment!.File.Write([1], entry.Offset + LogRecord.HeaderBytes + 50);
        found.Close();
    }
}
