using System.Security.Cryptography;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.DotNextFaults;

/// <summary>A member that is far behind, or hangs, does not slow down the others (SAFETY S6, S7).</summary>
public sealed class SnapshotsAndRoundsTests
{
    private const int StateBytes = 640 << 10;

    private static RaftGroupOptions Slow(RaftGroupOptions options) => new()
    {
        Voters = options.Voters,
        Tables = options.Tables,
        AppendTimeout = TimeSpan.FromMilliseconds(500),
        SnapshotPartTimeout = TimeSpan.FromMilliseconds(1000),
        SnapshotBytesPerSecond = 384 << 10,
        ReadTimeout = TimeSpan.FromSeconds(30),
    };

    /// <summary>The time limit is so long that all writes would fail if they waited for the member that hangs.</summary>
    private static RaftGroupOptions Patient(RaftGroupOptions options) => new()
    {
        Voters = options.Voters,
        Tables = options.Tables,
        SnapshotEntries = 100,
        AppendTimeout = TimeSpan.FromSeconds(60),
        SnapshotPartTimeout = TimeSpan.FromSeconds(60),
        ProposalTimeout = TimeSpan.FromSeconds(20),
        SnapshotBytesPerSecond = 64 << 10,
    };

    [Fact]
    [Trait("Takes", "long")]
    public async Task S7_A_transfer_that_exceeds_every_time_limit_completes_while_writes_continue()
    {
        // The transfer takes more than 6 s, the longest election timeout of a pinned leader.
        await using var cluster = await TestCluster.StartAsync(
            3, options => Slow(options) with { SnapshotBytesPerSecond = StateBytes * 10 / 65 });
        await cluster.PinLeaderAsync();
        var behind = await StartBehindAsync(cluster);
        var (leader, term) = (cluster.Leader, cluster.Leader.Group.GetStatus().Term);
        var written = 0;
        for (; behind.Read("state") is null; written++)
            await leader.Group.ProposeAsync(KeyValueTable.Put("during-" + written, "value"));
        Assert.True(written > 10, $"{written} writes were acknowledged during the transfer");
        Assert.Equal("value", await behind.ReadLinearizableAsync("during-" + (written - 1)));
        Assert.Equal((leader.Id, term), (cluster.Leader.Id, leader.Group.GetStatus().Term));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task S7_A_transfer_with_many_interruptions_completes()
    {
        await using var cluster = await TestCluster.StartAsync(3, Slow);
        var behind = await StartBehindAsync(cluster);
        var leader = cluster.Leader;
        for (var i = 0; i < 4; i++)
        {
            await SomePartsAsync(behind);
            cluster.Network.Break(leader.Id, behind.Id);
        }

        await Eventually.TrueAsync("the snapshot", () => behind.Read("state") is not null);
        Assert.Equal("value", await behind.ReadLinearizableAsync("late"));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_new_leader_continues_the_transfer_of_a_snapshot()
    {
        await using var cluster = await TestCluster.StartAsync(3, Slow);
        var behind = await LeaveBehindAsync(cluster);

        // The member hangs in the middle of the transfer, however long the change of the leader takes.
        var (delivered, hanging) = (0, new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously));
        cluster.Network.Delivering = (connection, bytes) =>
        {
            var sum = connection.To == behind.Id ? Interlocked.Add(ref delivered, bytes) : 0;
            if (sum >= StateBytes / 2 && sum - bytes < StateBytes / 2)
            {
                cluster.Network.Hang(behind.Id);
                hanging.SetResult();
            }

            return Task.CompletedTask;
        };
        await behind.StartAsync();
        await Eventually.EndsAsync("half of the snapshot", hanging.Task);
        await Eventually.TrueAsync("parts of the snapshot", () => Arrived(behind) > 0);
        var next = cluster.Members.Except([cluster.Leader, behind]).Single();
        await next.Group.TakeSnapshotAsync();
        await cluster.MakeLeaderAsync(next, unreachable: behind);
        Assert.Null(behind.Read("state"));
        await next.Group.ProposeAsync(KeyValueTable.Put("late", "by the next leader"));
        cluster.Network.Resume();
        await Eventually.TrueAsync("the snapshot", () => behind.Read("state") is not null);
        Assert.Equal("by the next leader", await behind.ReadLinearizableAsync("late"));
    }

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_transfer_continues_with_its_snapshot_after_a_newer_one_and_an_interruption()
    {
        await using var cluster = await TestCluster.StartAsync(3, Slow);
        await cluster.PinLeaderAsync(); // Another leader would send its own snapshot.
        var behind = await StartBehindAsync(cluster);
        await SomePartsAsync(behind);
        var leader = cluster.Leader;
        var sent = leader.Group.Replica!.Snapshots.Current!.Index;

        // This is more than the tail that is kept for any member.
        await leader.Group.ProposeAsync(KeyValueTable.Put("large", new string('x', StateBytes)));
        await leader.ForgetLogAsync();
        cluster.Network.Break(leader.Id, behind.Id);
        await Eventually.TrueAsync("the snapshot and the log", () => behind.Read("large") is not null);
        Assert.Equal((sent, 2), (behind.Group.Replica!.Snapshots.Current!.Index, behind.Table.Resets));
        await Eventually.TrueAsync("the end of the claim", () => leader.Group.Replica!.Snapshots.Claims.Count == 0);
    }

    [Fact]
    public async Task S6_A_member_that_hangs_while_receiving_entries_delays_no_writes_and_no_log_cleanup()
    {
        await using var cluster = await TestCluster.StartAsync(3, Patient);
        var hung = cluster.Followers.First();
        cluster.Network.Hang(hung.Id);
        var leader = cluster.Leader;
        await leader.ForgetLogAsync();
        Assert.Equal(CommandStatus.Ok, (await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"))).Status);
        cluster.Network.Resume();
    }

    [Fact]
    public async Task S6_A_member_that_hangs_while_receiving_a_snapshot_delays_no_writes_and_no_log_cleanup()
    {
        await using var cluster = await TestCluster.StartAsync(3, Patient);
        var behind = await StartBehindAsync(cluster);
        await SomePartsAsync(behind);
        cluster.Network.Hang(behind.Id);
        var leader = cluster.Leader;
        await leader.ForgetLogAsync();
        Assert.Equal(CommandStatus.Ok, (await leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"))).Status);
        cluster.Network.Resume();
    }

    /// <summary>Creates a member that needs entries which are not in the log any more. The state has some size.</summary>
    private static async Task<TestMember> StartBehindAsync(TestCluster cluster)
    {
        var behind = await LeaveBehindAsync(cluster);
        await behind.StartAsync();
        return behind;
    }

    private static async Task<TestMember> LeaveBehindAsync(TestCluster cluster)
    {
        var behind = cluster.Followers.First();
        await behind.StopAsync();
        var leader = cluster.Leader;
        await leader.Group.ProposeAsync(KeyValueTable.Put("state", Convert.ToBase64String(RandomNumberGenerator.GetBytes(StateBytes))));
        await cluster.ForgetLogAsync();
        await leader.Group.ProposeAsync(KeyValueTable.Put("late", "value"));
        return behind;
    }

    private static Task SomePartsAsync(TestMember member)
    {
        var before = Arrived(member);
        return Eventually.TrueAsync("parts of the snapshot", () => Arrived(member) > before || member.Read("state") is not null);
    }

    private static long Arrived(TestMember member) => new DirectoryInfo(Path.Combine(member.Folder, "groups", "default", "snapshots"))
        .EnumerateFiles("*.sst", SearchOption.AllDirectories).Sum(file => file.Exists ? file.Length : 0);
}
