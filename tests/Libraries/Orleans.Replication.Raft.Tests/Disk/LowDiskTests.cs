using System.Security.Cryptography;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Disk;

/// <summary>A nearly full disk refuses writes that need space, early enough that everything else still works.</summary>
public sealed class LowDiskTests
{
    private const string CannotMount = "This process may not mount a file system.";
    private const int DiskBytes = 96 << 20;
    private const int ValueBytes = 128 << 10;

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [Trait("Takes", "long")]
    public async Task If_the_state_fills_the_disks_writes_are_refused_until_data_is_deleted(int members)
    {
        using var disks = new Disks(members);
        Assert.SkipUnless(disks.AreMounted, CannotMount);
        await using var cluster = await StartAsync(disks, members);
        var replicas = cluster.Members.Select(member => member.Group.Replica).ToList();
        var written = await FillAsync(cluster, 0);
        Assert.InRange(written, DiskBytes / 8 / ValueBytes, DiskBytes / ValueBytes);

        // A slow merge can make room long after the last refusal, and end the alarm. The test then fills that room too.
        await Eventually.HoldsAsync(
            async _ =>
            {
                if (await AllRefuseWithAlarmAsync(cluster))
                    return true;
                written = await FillAsync(cluster, written);
                return false;
            },
            "every member has the alarm, and refuses writes",
            TestContext.Current.CancellationToken,
            Eventually.StartLimit);

        // Every member still reads and deletes. No member goes out of service.
        foreach (var member in cluster.Members)
            Assert.Equal(ValueBytes, (await member.ReadLinearizableAsync("key-0"))!.Length);
        for (var i = 0; i < written; i++)
            await cluster.Members[0].Group.ProposeAsync(KeyValueTable.Delete("key-" + i));
        await Eventually.TrueAsync("room for new data", () => replicas.TrueForAll(replica => replica!.DiskAlarm is null));
        for (var i = 0; i < 10; i++)
            Assert.True(await TryWriteAsync(cluster, i));
        Assert.Equal(replicas, cluster.Members.Select(member => member.Group.Replica));
        await cluster.ReplicasAreEqualAsync();
    }

    [Fact]
    public async Task A_leader_refuses_writes_while_too_few_followers_have_free_space()
    {
        using var disks = new Disks(2);
        Assert.SkipUnless(disks.AreMounted, CannotMount);
        await using var cluster = await StartAsync(disks);
        await cluster.MakeLeaderAsync(cluster.Members[2]);

        disks[0].Fill(leave: 8 << 20);
        await Eventually.TrueAsync("the first alarm", () => cluster.Members[0].Group.GetStatus().DiskAlarm is not null);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("one", "is full"));
        disks[1].Fill(leave: 8 << 20);
        await Eventually.TrueAsync("the leader to know", () => cluster.Members[2].Group.GetStatus().DiskAlarm is not null);
        await Assert.ThrowsAsync<GroupDiskFullException>(async () => await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("two", "are full")));
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Delete("one"));
        disks[1].Empty();
        await Eventually.TrueAsync("the leader to know that there is room", () => cluster.Members[2].Group.GetStatus().DiskAlarm is null);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("one", "is full"));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_leader_with_room_lends_only_a_part_of_the_reserve_of_its_followers()
    {
        using var disks = new Disks(2);
        Assert.SkipUnless(disks.AreMounted, CannotMount);
        await using var cluster = await StartAsync(disks, configure: options =>
            options with { DiskProbeInterval = TimeSpan.FromMinutes(1), ProposalTimeout = TimeSpan.FromSeconds(5) });
        await cluster.MakeLeaderAsync(cluster.Members[2]);
        var (leader, reserve) = (cluster.Members[2].Group, (int)DiskSpace.DefaultReserve(DiskBytes));
        disks[0].Fill(leave: reserve * 7 / 8);
        disks[1].Fill(leave: reserve * 7 / 8);
        await Eventually.TrueAsync("the leader to know", () => leader.GetStatus().DiskAlarm is not null);

        var written = 0;
        await Assert.ThrowsAsync<GroupDiskFullException>(async () =>
        {
            for (; written < reserve / 4; written += ValueBytes)
                await leader.ProposeAsync(Value(0) with { AddsNoData = true });
        });

        Assert.NotEqual(0, written);
    }

    [Fact]
    public async Task A_leader_with_a_nearly_full_disk_transfers_leadership()
    {
        using var disks = new Disks(1);
        Assert.SkipUnless(disks.AreMounted, CannotMount);
        await using var cluster = await StartAsync(disks);
        disks[0].Fill(leave: 8 << 20);
        await Eventually.TrueAsync("a leader with room", () => cluster.Members.Any(member => member.IsLeader && member != cluster.Members[0]));
        await cluster.Members[0].Group.ProposeAsync(KeyValueTable.Put("key", "value"));
    }

    [Fact]
    public async Task A_snapshot_without_enough_space_raises_an_alarm_and_is_retried()
    {
        using var disks = new Disks(1);
        Assert.SkipUnless(disks.AreMounted, CannotMount);
        await using var cluster = await StartWithoutReserveAsync(disks[0]);
        var member = cluster.Members[0];
        await member.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var replica = member.Group.Replica!;
        disks[0].Fill();
        await Assert.ThrowsAsync<IOException>(() => member.Group.TakeSnapshotAsync());
        Assert.NotNull(member.Group.GetStatus().DiskAlarm);
        Assert.Null(member.Group.GetStatus().Fault);
        Assert.Equal("value", await member.ReadLinearizableAsync("key"));
        disks[0].Empty();
        await Eventually.TrueAsync("the snapshot", () => replica.Snapshots.Current is { Index: > 0 });
        await Eventually.TrueAsync("the end of the alarm", () => member.Group.GetStatus().DiskAlarm is null);
        Assert.Same(replica, member.Group.Replica);
    }

    [Fact]
    public async Task A_full_disk_raises_no_snapshot_alarm_if_the_last_snapshot_is_current()
    {
        using var disks = new Disks(1);
        Assert.SkipUnless(disks.AreMounted, CannotMount);
        await using var cluster = await StartWithoutReserveAsync(disks[0]);
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var last = await cluster.Leader.Group.TakeSnapshotAsync();
        disks[0].Fill();
        Assert.Equal(last, await cluster.Leader.Group.TakeSnapshotAsync());
        disks[0].Empty();
        await Eventually.TrueAsync("the end of the alarm", () => cluster.Leader.Group.GetStatus().DiskAlarm is null);
    }

    /// <summary>A snapshot keeps the old files after a merge. They may be what fills the disk.</summary>
    [Fact]
    public async Task The_last_snapshot_is_deleted_if_there_is_no_space_for_a_second_one()
    {
        using var disks = new Disks(1);
        Assert.SkipUnless(disks.AreMounted, CannotMount);

        // After a probe, the member would replace the large snapshot by itself.
        await using var cluster = await StartWithoutReserveAsync(disks[0], probeInterval: TimeSpan.FromMinutes(1));
        var group = cluster.Leader.Group;
        for (var i = 0; i < 100; i++)
            await group.ProposeAsync(Value(i));
        var last = await group.TakeSnapshotAsync();
        for (var i = 1; i < 100; i++)
            await group.ProposeAsync(KeyValueTable.Delete("key-" + i));
        var replica = group.Replica!;
        var database = replica.State.Acquire();
        database.Compact(() => true);
        database.Release();
        Assert.False(replica.Snapshots.TryGiveUp(replica.State));
        disks[0].Fill(leave: 256 << 10);
        Assert.InRange(await group.TakeSnapshotAsync(), last + 99, long.MaxValue);
        await cluster.Members[0].StopAsync();
        await cluster.Members[0].StartAsync();
        await cluster.WaitForLeaderAsync();
        Assert.Equal(ValueBytes, (await cluster.Members[0].ReadLinearizableAsync("key-0"))!.Length);
    }

    [Theory]
    [InlineData(64L << 20, 16L << 20)]
    [InlineData(1L << 30, 64L << 20)]
    [InlineData(50L << 30, 512L << 20)]
    [InlineData(4L << 40, 1L << 30)]
    public void The_default_reserve_is_1_percent_of_the_disk_within_limits(long disk, long reserve) => Assert.Equal(reserve, DiskSpace.DefaultReserve(disk));

    private static RaftGroupOptions Probing(RaftGroupOptions options) => new()
    {
        Voters = options.Voters,
        Tables = options.Tables,
        DiskProbeInterval = TimeSpan.FromMilliseconds(100),
        LeaderPriorityCheckInterval = TimeSpan.FromMilliseconds(100),
        ProposalTimeout = TimeSpan.FromSeconds(20),
    };

    private static async Task<TestCluster> StartAsync(
        Disks disks, int members = 3, Func<RaftGroupOptions, RaftGroupOptions>? configure = null)
    {
        var cluster = new TestCluster(
            members,
            options => configure?.Invoke(Probing(options)) ?? Probing(options),
            folderOf: id => int.Parse(id[^1..], null) - 1 is var i && i < disks.Count ? disks[i].Folder : null);
        await Task.WhenAll(cluster.Members.Select(member => member.StartAsync()));
        await cluster.WaitForLeaderAsync();
        return cluster;
    }

    /// <summary>Starts a member that writes nothing by itself. With a reserve, it would append entries and take snapshots while the test is still filling the disk.</summary>
    private static async Task<TestCluster> StartWithoutReserveAsync(SmallDisk disk, TimeSpan? probeInterval = null)
    {
        var cluster = new TestCluster(
            1,
            options => Probing(options) with { MinFreeDiskBytes = 0, DiskProbeInterval = probeInterval ?? Probing(options).DiskProbeInterval },
            folderOf: _ => disk.Folder);
        await cluster.Members[0].StartAsync();
        await cluster.WaitForSettingsAsync();
        return cluster;
    }

    private static async Task<bool> AllRefuseWithAlarmAsync(TestCluster cluster)
    {
        foreach (var member in cluster.Members)
        {
            if (member.Group.GetStatus().DiskAlarm is null)
                return false;
            var error = await Record.ExceptionAsync(async () => await member.Group.ProposeAsync(KeyValueTable.Put("more", "value")));
            if (error is null)
                return false;
            Assert.IsType<GroupDiskFullException>(error);
        }

        return true;
    }

    /// <summary>Adds values to those that are written, until a write is refused for five seconds.</summary>
    /// <returns>The number of all values.</returns>
    private static async Task<int> FillAsync(TestCluster cluster, int written)
    {
        while (await TryWriteAsync(cluster, written))
            written++;
        return written;
    }

    /// <summary>Checks that writes are still refused after some time, because a snapshot may free space.</summary>
    private static async Task<bool> TryWriteAsync(TestCluster cluster, int i)
    {
        for (var refusals = 0; refusals < 100; refusals++)
        {
            try
            {
                await cluster.Members[0].Group.ProposeAsync(Value(i));
                return true;
            }
            catch (GroupDiskFullException)
            {
                await Task.Delay(50);
            }
        }

        return false;
    }

    /// <summary>Returns random bytes, which cannot be compressed.</summary>
    private static Command Value(int i) => KeyValueTable.Put("key-" + i, Convert.ToHexString(RandomNumberGenerator.GetBytes(ValueBytes / 2)));

    private sealed class Disks : IDisposable
    {
        private readonly List<SmallDisk?> _disks;

        public Disks(int count) => _disks = [.. Enumerable.Range(0, count).Select(_ => SmallDisk.TryMount(DiskBytes))];

        public bool AreMounted => _disks.TrueForAll(disk => disk is not null);

        public int Count => _disks.Count;

        public SmallDisk this[int i] => _disks[i]!;

        public void Dispose() => _disks.ForEach(disk => disk?.Dispose());
    }
}
