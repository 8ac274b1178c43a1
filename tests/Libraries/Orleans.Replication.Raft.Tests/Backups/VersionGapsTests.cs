using Orleans.Replication.Raft.Backups;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Backups;

/// <summary>Versions never go back (SAFETY 21).</summary>
public sealed class VersionGapsTests
{
    private const long Margin = 1_000_000;
    private static readonly DateTimeOffset Noon = new(2030, 1, 1, 12, 0, 0, TimeSpan.Zero);

    [Theory]
    [InlineData(56, 0)]
    [InlineData(56, -20)]
    [InlineData(3_000_000_000_000_000, 0)]
    public void Each_later_restore_is_higher_by_a_million_for_each_second(long counter, int yearsOfClockError)
    {
        var taken = Noon.AddYears(yearsOfClockError);
        var first = VersionGaps.None.AfterLoss(counter, taken, Noon.AddSeconds(1)).End;
        Assert.True(first > counter + Margin);
        Assert.Equal(first + Margin, VersionGaps.None.AfterLoss(counter, taken, Noon.AddSeconds(2)).End);
    }

    [Fact]
    public void An_older_backup_gets_higher_versions_than_a_cluster_that_was_restored_in_between()
    {
        var between = VersionGaps.None.AfterLoss(900, Noon, Noon.AddDays(1)).End;
        var again = VersionGaps.None.AfterLoss(between + 70, Noon.AddDays(2), Noon.AddDays(3)).End;
        Assert.True(VersionGaps.None.AfterLoss(5, Noon.AddDays(-9), Noon.AddDays(4)).End > again + Margin);
    }

    [Fact]
    public void Wrong_clocks_neither_lower_a_version_nor_make_it_inexact_in_JSON()
    {
        Assert.True(VersionGaps.None.AfterLoss(56, Noon, DateTimeOffset.MinValue).End > 56 + Margin);
        Assert.True(VersionGaps.None.AfterLoss(56, DateTimeOffset.MinValue, DateTimeOffset.MinValue).End > 56);
        Assert.True(VersionGaps.None.AfterLoss(56, Noon, DateTimeOffset.MaxValue).End < (1L << 53) - (1L << 50));
    }

    [Fact]
    public void Voters_without_a_common_time_jump_once_with_an_entry_of_version_3()
    {
        var restored = VersionGaps.Decode(VersionGaps.None.AfterLoss(6, Noon, now: null).Encode());
        Assert.Null(restored.BeforeEntry(restored.End, Noon.AddHours(1), clusterVersion: 2));
        var jumped = VersionGaps.Decode(restored.BeforeEntry(restored.End + 4, Noon.AddHours(1), clusterVersion: 3)!.Encode());
        Assert.Equal(VersionGaps.None.AfterLoss(6, Noon, Noon.AddHours(1)).End, jumped.End);
        Assert.Null(jumped.BeforeEntry(jumped.End, Noon.AddHours(2), clusterVersion: 3));
        long[] versions = [6, 7, restored.End, restored.End + 4, restored.End + 5, jumped.End];
        Assert.Equal([null, restored.End, null, null, jumped.End, null], versions.Select(jumped.EndOfGapAt));
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    [Trait("Takes", "long")]
    public async Task A_backup_that_is_restored_twice_never_repeats_a_version(int voters)
    {
        using var folder = new BackupFolder();
        string backup;
        long highest;
        await using (var cluster = await TestCluster.StartAsync(1))
        {
            await cluster.Leader.Group.RaiseClusterVersionAsync();
            await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "in the backup"));
            backup = await folder.BackUpAsync(cluster.Leader);
            highest = await RestoreTests.WriteAsync(cluster.Leader);
        }

        for (var round = 0; round < 2; round++)
        {
            await using var restored = new TestCluster(voters);
            foreach (var member in restored.Members)
                await BackupFolder.RestoreAsync(backup, member.Folder, member.Id, restored.Ids);
            await Task.WhenAll(restored.Members.Select(member => member.StartAsync()));
            var leader = await restored.WaitForLeaderAsync();
            var written = await leader.Group.ProposeAsync(KeyValueTable.Put("key", "later"));
            Assert.InRange(written.Version, highest + 1000, 1L << 53);
            foreach (var member in restored.Members)
            {
                await member.Group.ReadBarrierAsync();
                Assert.True(member.Group.GetReader("kv").TryGet("key"u8, out var record));
                Assert.Equal(written.Version, record.Version);
            }

            highest = await RestoreTests.WriteAsync(leader);
        }
    }

    [Fact]
    public async Task A_learner_is_recovered_with_higher_versions_which_a_new_member_gets_too()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var voter = cluster.Leader;
        var learner = await cluster.StartNewMemberAsync(voter);
        await voter.Group.AddLearnerAsync(TestMember.Peer(learner.Id));
        await voter.Group.ProposeAsync(KeyValueTable.Put("key", "kept"));
        Assert.Equal("kept", await learner.ReadLinearizableAsync("key"));
        var last = learner.Group.GetStatus().CommitIndex;
        await learner.StopAsync();
        var lost = await RestoreTests.WriteAsync(voter);
        await voter.StopAsync();

        // As if a first run had ended after it had left the former group. The learner may not have been admitted yet.
        var file = Path.Combine(BackupFolder.GroupOf(learner.Folder), "members");
        var left = GroupRecovery.Leave(MembersFile.Read(file)! with { Admitted = false }, learner.Folder, term: 9, last);
        left.Write(file);
        await using var alone = new TestMember(cluster.Network, learner.Id, [TestMember.Peer(learner.Id)], learner.Folder, options => options);
        Assert.Contains("Run it again", (await Assert.ThrowsAsync<RaftStorageException>(() => alone.StartAsync())).Message, StringComparison.Ordinal);
        Assert.Equal(left.Incarnation, RaftGroupFolder.Recover(learner.Folder, "default", acceptDataLoss: true).Incarnation);
        Assert.Empty(RaftGroupFolder.Verify(learner.Folder, "default").Problems);

        await using var recovered = new TestMember(cluster.Network, learner.Id, [TestMember.Peer(learner.Id)], learner.Folder, options => options);
        await recovered.StartAsync();
        var written = await recovered.Group.ProposeAsync(KeyValueTable.Put("other", "later"));
        Assert.True(written.Version > lost + Margin);
        var fresh = await cluster.StartNewMemberAsync(recovered);
        await recovered.Group.AddVoterAsync(TestMember.Peer(fresh.Id));
        Assert.Equal("kept", await fresh.ReadLinearizableAsync("key"));
        Assert.True(fresh.Group.GetReader("kv").TryGet("other"u8, out var record));
        Assert.Equal(written.Version, record.Version);
        await fresh.StopAsync();
    }
}
