using System.Reflection;
using System.Reflection.Metadata;
using System.Reflection.PortableExecutable;
using DotNext.Net.Cluster.Consensus.Raft;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.DotNextFaults;

/// <summary>
/// Tests every fault of SAFETY section 2 with the current version of DotNext. Each fault is prevented in one of two ways: the faulty part is not used, or there is a workaround.
/// Without the workaround, its test fails.
/// <list type="table">
/// <item><term>S1, S2, S14, S16</term><description><see cref="LogFaultsTests"/></description></item>
/// <item><term>S3</term><description><see cref="CommitFaultsTests"/></description></item>
/// <item><term>S4, S18</term><description><see cref="ReadFaultsTests"/></description></item>
/// <item><term>S5, S8, S15, S17</term><description>this class</description></item>
/// <item><term>S6, S7</term><description><see cref="SnapshotsAndRoundsTests"/> and <see cref="Proposals.HungLeaderTests"/></description></item>
/// <item><term>S9</term><description><see cref="LeaseTests"/></description></item>
/// <item><term>S10 to S13</term><description><see cref="Parts_of_DotNext_with_faults_are_not_used"/></description></item>
/// </list>
/// </summary>
public sealed class DotNextFaultsTests
{
    /// <summary>After an upgrade of DotNext, remove each workaround and check whether its test still fails. Delete workarounds that are not needed any more. Then change the version here.</summary>
    [Fact]
    public void The_faults_were_tested_with_this_version_of_DotNext() =>
        Assert.StartsWith("6.12.2", typeof(IRaftCluster).Assembly.GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion, StringComparison.Ordinal);

    [Theory]
    [InlineData("WriteAheadLog", "S1, S2, S6, S11, S12, S13, S14, S15 and S16: the log")]
    [InlineData("ApplyReadBarrierAsync", "S4 and S10: read barriers")]
    [InlineData("get_Context", "S5: objects that come with an entry, perhaps with another leader's")]
    [InlineData("TryGetLeaseToken", "S9: the lease")]
    public void Parts_of_DotNext_with_faults_are_not_used(string part, string faults)
    {
        using var assembly = new PEReader(File.OpenRead(typeof(RaftGroup).Assembly.Location));
        var metadata = assembly.GetMetadataReader();
        var used = metadata.MemberReferences.Select(handle => metadata.GetString(metadata.GetMemberReference(handle).Name))
            .Concat(metadata.TypeReferences.Select(handle => metadata.GetString(metadata.GetTypeReference(handle).Name))).ToHashSet();
        Assert.Contains("ForceReplicationAsync", used);
        Assert.False(used.Contains(part), $"{part} has faults ({faults}).");
    }

    [Fact]
    public async Task S5_A_lost_proposal_does_not_get_the_result_of_another_leaders_entry()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var deposed = cluster.Leader;
        await deposed.Group.ProposeAsync(KeyValueTable.Put("warm", "up"));
        deposed.SetTimeLimits(TimeSpan.FromSeconds(3));
        cluster.Network.Isolate(deposed.Id, cluster.Ids);
        var lost = Enumerable.Range(0, 20).Select(i => deposed.Group.ProposeAsync(KeyValueTable.Put("lost-" + i, "value")).AsTask()).ToList();
        var next = await cluster.WaitForLeaderAsync(member => member != deposed);
        for (var i = 0; i < 20; i++)
            await next.Group.ProposeAsync(KeyValueTable.Put("kept-" + i, "value"));
        cluster.Network.Heal();
        for (var i = 0; i < lost.Count; i++)
        {
            var acknowledged = await lost[i].ContinueWith(task => task.IsCompletedSuccessfully, TaskScheduler.Default);
            if (acknowledged)
                Assert.Equal("value", await next.ReadLinearizableAsync("lost-" + i));
        }
    }

    /// <summary>Sequence numbers are unique only within a session, and log indexes only within a leadership. So neither of them identifies a command alone.</summary>
    [Fact]
    public async Task S5_A_command_does_not_get_the_result_of_another_members_command_with_the_same_number()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        await cluster.PinLeaderAsync(); // As the leader, the waiting member would need no connection.
        var (waiting, other) = (cluster.Followers.First(), cluster.Followers.Last());
        await waiting.Group.ProposeAsync(KeyValueTable.Put("warm", "up"));
        cluster.Network.Mute(waiting.Id, "group");
        var own = waiting.Group.ProposeAsync(KeyValueTable.Put("own", "value")).AsTask();
        await other.Group.ProposeAsync(KeyValueTable.Put("warm", "up"));
        await other.Group.ProposeAsync(KeyValueTable.Refuse("others"));
        var applied = other.Group.GetStatus().AppliedIndex;
        await Eventually.TrueAsync("the waiting member to apply the other's commands", () => waiting.Group.GetStatus().AppliedIndex >= applied);
        Assert.False(own.IsCompleted);

        cluster.Network.Heal();
        Assert.Equal(CommandStatus.Ok, (await own).Status);
        Assert.Equal("value", waiting.Read("own"));
    }

    [Fact]
    public async Task S8_A_member_that_hangs_does_not_delay_an_election()
    {
        await using var cluster = await TestCluster.StartAsync(3);
        var leader = cluster.Leader;
        cluster.Network.Hang(leader.Id);
        var next = await cluster.WaitForLeaderAsync(member => member != leader);
        Assert.Equal(CommandStatus.Ok, (await next.Group.ProposeAsync(KeyValueTable.Put("key", "value"))).Status);
        cluster.Network.Resume();
        await cluster.WaitForLeaderAsync();
    }

    [Fact]
    public async Task S15_A_rejected_command_returns_a_result_and_an_exception_in_a_table_fails_only_its_command()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var member = cluster.Members[0];
        var refused = await member.Group.ProposeAsync(KeyValueTable.Refuse("key"));
        Assert.Equal(CommandStatus.Rejected, refused.Status);
        Assert.Equal("no"u8.ToArray(), refused.Payload.ToArray());
        Assert.Null(member.Read("key"));

        var broken = await Assert.ThrowsAsync<CommandFailedException>(() => member.Group.ProposeAsync(KeyValueTable.Throw("key")).AsTask());
        Assert.Contains("InvalidOperationException: A table with a bug.", broken.Message, StringComparison.Ordinal);
        await member.Group.ProposeAsync(KeyValueTable.Put("key", "after"));
        Assert.Equal("after", member.Read("key"));
    }

    [Fact]
    public void S17_The_default_election_timeouts_have_a_wide_range_and_votes_have_a_short_time_limit()
    {
        var options = new RaftGroupOptions { Voters = [], Tables = [] };
        Assert.True(options.MaxElectionTimeout >= 2 * options.MinElectionTimeout);
        Assert.True(options.VoteTimeout < options.MinElectionTimeout);
        Assert.True(new ClusterTiming(options, standby: false).HeartbeatThreshold < 0.5);
    }

}
