using System.Collections.Concurrent;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Disk;

/// <summary>
/// After a failed flush of the log, it is unknown which data is on disk, even if a later flush succeeds (SAFETY 9). So the member stops acknowledging, voting and leading with
/// these files. It reads them again when the disk accepts writes.
/// </summary>
public sealed class FlushErrorTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "medium")]
    public async Task After_a_failed_flush_a_member_goes_out_of_service_and_reopens_its_files(bool leads)
    {
        await using var cluster = new TestCluster(3, options => options with
        {
            DiskProbeInterval = TimeSpan.FromSeconds(2),
            ProposalTimeout = TimeSpan.FromSeconds(20),
        });
        var disks = new ConcurrentDictionary<TestMember, FaultyDisk>();
        foreach (var each in cluster.Members)
            each.Starting = node => node.Logs.OpenDisk = folder => disks[each] = new FaultyDisk(new LogDisk(folder));
        await Task.WhenAll(cluster.Members.Select(each => each.StartAsync()));
        await cluster.WaitForLeaderAsync();
        await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
        var member = leads ? cluster.Leader : cluster.Followers.First();
        var failed = member.Group.Replica!;
        var disk = disks[member];
        disk.IsFailing = true;
        var others = cluster.Members.Where(other => other != member).ToList();

        // The write may wait for an election. By then, the member may have opened its files again.
        var writing = PutAsync(others[0], "first");
        await Eventually.TrueAsync("the member to be out of service", () => failed.Health.Fault is not null);
        Assert.Contains("Input/output error", failed.Health.Fault, StringComparison.Ordinal);
        Assert.Equal(FaultKind.Disk, failed.Health.Kind);
        Assert.Contains("Input/output error", member.Group.GetStatus().Fault, StringComparison.Ordinal);
        Assert.Equal(RaftRole.Stopped, member.Group.GetStatus().Role);
        Assert.Throws<GroupUnavailableException>(() => member.Read("key"));

        // The other members continue without it.
        await writing;
        await cluster.WaitForLeaderAsync(other => other != member);
        await PutAsync(others[1], "second");
        Assert.Equal(1, disk.Failures);

        await Eventually.TrueAsync("the member to be back", () => member.Group.GetStatus() is { Fault: null, Role: RaftRole.Follower or RaftRole.Leader });
        Assert.NotSame(failed, member.Group.Replica);
        Assert.Equal("second", await member.ReadLinearizableAsync("second"));
        Assert.Equal(1, disk.Failures);
        Assert.Empty(Directory.GetDirectories(Path.Combine(member.Folder, "groups", "default"), "quarantine-*"));
        await cluster.ReplicasAreEqualAsync();
    }

    /// <summary>Repeats a write until it succeeds, because the leader may be the member that fails.</summary>
    private static async Task PutAsync(TestMember member, string key)
    {
        while (true)
        {
            try
            {
                await member.Group.ProposeAsync(KeyValueTable.Put(key, key));
                return;
            }
            catch (GroupUnavailableException)
            {
                // There is no leader for a short time.
            }
        }
    }
}
