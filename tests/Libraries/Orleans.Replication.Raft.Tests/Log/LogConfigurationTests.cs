using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Log;

/// <summary>Tests the configurations in a log. A configuration is used only while its entry is in the log.</summary>
public sealed class LogConfigurationTests
{
    private const long Term = 100;

    private static readonly GroupConfiguration Two = GroupConfiguration.Of([TestMember.Peer("a"), TestMember.Peer("b")]);

    [Fact]
    public async Task A_configuration_is_used_before_it_is_committed_and_also_after_a_restart()
    {
        await using var log = await TestLog.OpenAsync();
        await log.BeginTermAsync(Term);
        await log.CommitAsLeaderAsync(1);
        Assert.Equal(2, log.AppendConfiguration(Term, Two));
        Assert.Equal(2, log.Configuration.Index);
        Assert.Equal(0, log.CommittedConfiguration.Index);
        await log.AppendAsync(3, Term);
        await using var restarted = await TestLog.OpenAsync(log.CopyAsAfterKill());
        Assert.Equal(2, restarted.Configuration.Index);
        Assert.Equal(Two.Members, restarted.Configuration.Configuration.Members);
    }

    [Fact]
    public async Task A_configuration_is_undone_if_another_leaders_entry_replaces_it()
    {
        await using var log = await TestLog.OpenAsync();
        await log.BeginTermAsync(Term);
        await log.CommitAsLeaderAsync(1);
        log.AppendConfiguration(Term, Two);
        await log.AppendAsync(2, Term + 1);
        Assert.Equal(0, log.Configuration.Index);
        Assert.Equal(TestLog.Bootstrap.Members, log.Configuration.Configuration.Members);
    }

    [Fact]
    public async Task A_second_configuration_is_refused_while_the_first_is_not_committed()
    {
        await using var log = await TestLog.OpenAsync();
        await log.BeginTermAsync(Term);
        await log.CommitAsLeaderAsync(1);
        log.AppendConfiguration(Term, Two);
        var refused = Assert.Throws<MembershipChangeException>(() => log.AppendConfiguration(Term, TestLog.Bootstrap));
        Assert.Equal(MembershipChangeRefusal.ChangePending, refused.Reason);
        await log.CommitAsLeaderAsync(2);
        Assert.Equal(3, log.AppendConfiguration(Term, TestLog.Bootstrap));
    }

    /// <summary>This is the correction of the single-server change. Without it, the configurations of two leaders may have majorities without a common member.</summary>
    [Fact]
    public async Task A_leader_cannot_change_the_members_before_it_has_committed_an_entry_of_its_term()
    {
        await using var log = await TestLog.OpenAsync();
        await log.BeginTermAsync(Term);
        await log.CommitAsLeaderAsync(1);
        await log.BeginTermAsync(Term + 1);
        var refused = Assert.Throws<MembershipChangeException>(() => log.AppendConfiguration(Term + 1, Two));
        Assert.Equal(MembershipChangeRefusal.ChangePending, refused.Reason);
        Assert.Contains("has not committed an entry of its term", refused.Message, StringComparison.Ordinal);
        await log.CommitAsLeaderAsync(2);
        Assert.Equal(3, log.AppendConfiguration(Term + 1, Two));
    }

    /// <summary>The engine may use other members than the log when it counts the votes.</summary>
    [Fact]
    public async Task A_candidate_without_a_majority_in_the_log_cannot_start_a_term()
    {
        await using var log = await TestLog.OpenAsync();
        log.Owner.IsElected = (term, voters) => term == Term && voters.IsVoter("a");
        await log.BeginTermAsync(Term);
        await Assert.ThrowsAsync<NotLeaderException>(() => log.BeginTermAsync(Term + 1));
        var terms = log.Terms();
        Assert.Equal(Term, Assert.Single(terms));
    }

    /// <summary>If the group has learners, the voter may have sent an entry that its own disk has lost. It must never create another entry with the same index and term.</summary>
    [Fact]
    public async Task A_single_voter_starts_a_new_term_at_each_start()
    {
        await using var cluster = await TestCluster.StartAsync(1);
        var terms = new HashSet<long>();
        for (var i = 0; i < 3; i++)
        {
            Assert.True(terms.Add(cluster.Leader.Group.GetStatus().Term));
            await cluster.Leader.Group.ProposeAsync(KeyValueTable.Put("key", "value"));
            await cluster.Members[0].StopAsync();
            await cluster.Members[0].StartAsync();
            await cluster.WaitForLeaderAsync();
        }
    }
}
