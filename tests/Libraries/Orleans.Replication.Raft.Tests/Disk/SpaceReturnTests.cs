using System.Security.Cryptography;
using System.Text;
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

    [Fact]
    public async Task A_request_removes_a_value_from_the_tail_of_the_log_and_from_files_that_a_reader_has_needed()
    {
        const string Value = "Zq7#Xk4471902$wVb";
        await using var cluster = await StartWithDataAsync();
        var member = cluster.Members[0];
        await member.Group.ProposeAsync(KeyValueTable.Put("person", Value), Cancelled);
        Task compacting;
        using (member.Group.Pin())
        {
            await member.Group.ProposeAsync(KeyValueTable.Put("person", "erased"), Cancelled);
            await member.Group.TakeSnapshotAsync(Cancelled);
            Assert.Equal(["", ".sst"], Search().Select(Path.GetExtension).Distinct().Order());
            compacting = member.Group.CompactAsync(Cancelled);
        }

        await compacting;
        await member.Group.ProposeAsync(KeyValueTable.Put("later", "kept"), Cancelled);
        await member.Group.PurgeLogAsync(Cancelled);

        Assert.Empty(Search());
        await member.StopAsync(Cancelled);
        await member.StartAsync();
        Assert.Equal("kept", await member.ReadLinearizableAsync("later", Cancelled));

        List<string> Search() =>
        [
            .. Directory.GetFiles(member.Folder, "*", SearchOption.AllDirectories)
                .Where(file => new FileInfo(file).Length > 0 && Read(file).Contains(Value, StringComparison.Ordinal)),
        ];

        static string Read(string file)
        {
            using var stream = File.Open(file, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
            using var reader = new StreamReader(stream, Encoding.Latin1, detectEncodingFromByteOrderMarks: false);
            return reader.ReadToEnd();
        }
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
