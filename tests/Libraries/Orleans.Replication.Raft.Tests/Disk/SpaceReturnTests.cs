using System.Security.Cryptography;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Disk;

public sealed class SpaceReturnTests
{
    private const int Records = 40;

    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    public async Task Deleted_records_leave_the_state_and_the_snapshot_without_another_write()
    {
        // A merge may begin after 21 deletions, which clear 4 MiB. The later ones are too few for a second merge.
        // So the records that are left at that moment must fit into the limit, in the state and in the snapshot.
        const int FewRecords = 25;
        await using var cluster = await StartWithDataAsync(FewRecords);
        var member = cluster.Members[0];
        for (var i = 1; i < FewRecords; i++)
            await member.Group.ProposeAsync(KeyValueTable.Delete($"{i}"), Cancelled);
        await member.Group.TakeSnapshotAsync(Cancelled);

        await Eventually.TrueAsync("the files to shrink", () => BytesOf(member) < 2 << 20);
        await member.StopAsync(Cancelled);
        await member.StartAsync();
        Assert.NotNull(await member.ReadLinearizableAsync("0", Cancelled));
        Assert.Null(member.Read("1"));
    }

    [Fact]
    public async Task A_request_also_frees_the_space_of_replaced_records()
    {
        await using var cluster = await StartWithDataAsync();
        var member = cluster.Members[0];
        for (var i = 0; i < Records; i++)
            await member.Group.ProposeAsync(KeyValueTable.Put($"{i}", "a short value"), Cancelled);

        var (before, after) = await member.Group.CompactAsync(Cancelled);

        Assert.True(before > 4 << 20 && after < 1 << 20, $"from {before} to {after}");
        Assert.Equal("a short value", member.Read("7"));
    }

    private static async Task<TestCluster> StartWithDataAsync(int records = Records)
    {
        var cluster = await TestCluster.StartAsync(1, options => options with { DiskProbeInterval = TimeSpan.FromMilliseconds(50) });
        var group = cluster.Members[0].Group;
        for (var i = 0; i < records; i++)
            await group.ProposeAsync(KeyValueTable.Put($"{i}", Convert.ToBase64String(RandomNumberGenerator.GetBytes(150_000))), Cancelled);
        await group.TakeSnapshotAsync(Cancelled);
        return cluster;
    }

    private static long BytesOf(TestMember member)
    {
        try
        {
            return new DirectoryInfo(member.Folder).EnumerateFiles("*.sst", SearchOption.AllDirectories).Sum(file => file.Length);
        }
        catch (IOException)
        {
            // A file was deleted meanwhile.
            return long.MaxValue;
        }
    }
}
