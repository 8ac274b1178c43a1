using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Disk;

/// <summary>A member with a full disk stops acknowledging, voting and leading. It continues automatically when there is enough space (SAFETY 9).</summary>
public sealed class FullDiskTests
{
    private const string CannotMount = "This process may not mount a file system.";

    private static RaftGroupOptions Probing(RaftGroupOptions options) => new()
    {
        Voters = options.Voters,
        Tables = options.Tables,
        DiskProbeInterval = TimeSpan.FromMilliseconds(50),
        ProposalTimeout = TimeSpan.FromSeconds(20),
    };

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "long")]
    public async Task A_member_with_a_full_disk_goes_out_of_service_until_there_is_space(bool leads)
    {
        using var disk = SmallDisk.TryMount(48 << 20);
        Assert.SkipWhen(disk is null, CannotMount);
        await using var cluster = new TestCluster(3, Probing, folderOf: id => id == "member-1" ? disk.Folder : null);
        await Task.WhenAll(cluster.Members.Select(each => each.StartAsync()));
        await cluster.WaitForLeaderAsync();
        var member = cluster.Members[0];
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        await member.ReadLinearizableAsync("key");
        await cluster.MakeLeaderAsync(leads ? member : cluster.Members[1]);

        disk.Fill();
        var others = cluster.Members.Skip(1).ToList();
        for (var i = 0; member.Group.GetStatus().Fault is null; i++)
            await PutAsync(others[0], "filled-" + (i % 10), new string('x', 20_000));
        Assert.Contains("No space left", member.Group.GetStatus().Fault, StringComparison.Ordinal);
        Assert.Equal(RaftRole.Stopped, member.Group.GetStatus().Role);
        Assert.Throws<GroupUnavailableException>(() => member.Read("key"));

        // The other members continue. The member stays out of service while its disk is full.
        await cluster.WaitForLeaderAsync(each => each != member);
        await PutAsync(others[0], "meanwhile", "value");
        for (var i = 0; i < 40; i++)
        {
            Assert.NotNull(member.Group.GetStatus().Fault);
            await Task.Delay(TimeSpan.FromMilliseconds(50));
        }

        disk.Empty();
        await Eventually.TrueAsync("the member to be back", () => member.Group.GetStatus() is { Fault: null, Role: RaftRole.Follower or RaftRole.Leader });
        Assert.Equal("value", await member.ReadLinearizableAsync("meanwhile"));
        Assert.Equal(cluster.Leader.Read("filled-0"), member.Read("filled-0"));
        Assert.Null(member.Group.GetStatus().Quarantine);
        Assert.Empty(Directory.GetDirectories(Path.Combine(member.Folder, "groups", "default"), "quarantine-*"));
    }

    /// <summary>Before a member has read its log and asked its peers, it does not know its earlier votes, or whether its folder is an older copy.</summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_reopened_member_answers_no_requests_before_it_has_started()
    {
        await using var cluster = await TestCluster.StartAsync(3, options => new()
        {
            Voters = options.Voters,
            Tables = options.Tables,
            DiskProbeInterval = TimeSpan.FromMilliseconds(50),
            VoteTimeout = TimeSpan.FromSeconds(3),
            MinElectionTimeout = TimeSpan.FromSeconds(4),
            MaxElectionTimeout = TimeSpan.FromSeconds(6),
            AppendTimeout = TimeSpan.FromSeconds(4),
        });
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var (member, other) = (cluster.Followers.First(), cluster.Leader);
        await member.ReadLinearizableAsync("key");
        var failed = member.Group.Replica!;

        // Its requests get no answer.
        cluster.Network.Silence(member.Id, []);
        failed.Health.Fail("Its log failed.", new IOException("No space left on device"));
        await Eventually.TrueAsync("the next replica", () => member.Group.Replica is { } next && next != failed && next.Engine.AppliedIndex > 0);
        Assert.True(other.Group.Replica!.Peers.TryGetValue(member.Id, out var channel));
        await Assert.ThrowsAsync<PeerUnavailableException>(() => channel.CallAsync(new GroupRequest { Status = new Status() }, TimeSpan.FromSeconds(10), CancellationToken.None));
        Assert.Throws<GroupUnavailableException>(() => member.Read("key"));
        Assert.Contains("No space left", member.Group.GetStatus().Fault, StringComparison.Ordinal);

        cluster.Network.Resume();
        await Eventually.TrueAsync("the member to be back", () => member.Group.GetStatus().Fault is null);
        Assert.Equal("value", await member.ReadLinearizableAsync("key"));
    }

    /// <summary>Otherwise, a full disk would seem to have free space when its member is closed.</summary>
    [Fact]
    public void Closing_a_state_frees_no_disk_space()
    {
        using var disk = SmallDisk.TryMount(48 << 20);
        Assert.SkipWhen(disk is null, CannotMount);
        var drive = new DriveInfo(disk.Folder);
        var state = StateStore.Open(Path.Combine(disk.Folder, "state"));
        var before = drive.AvailableFreeSpace;
        state.Dispose();
        Assert.InRange(drive.AvailableFreeSpace - before, -65_536, 65_536);
    }

    /// <summary>The leader may be the member that fails. Then the result is unknown, and the command may be sent again.</summary>
    private static async Task PutAsync(TestMember member, string key, string value)
    {
        try
        {
            await member.Group.ProposeAsync(KeyValueTable.Put(key, value));
        }
        catch (GroupUnavailableException)
        {
            // There is no leader for a short time.
        }
    }
}
