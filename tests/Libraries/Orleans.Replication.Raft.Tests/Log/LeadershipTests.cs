using DotNext.Net.Cluster.Consensus.Raft;
using NotLeaderException = Orleans.Replication.Raft.Model.NotLeaderException;

namespace Orleans.Replication.Raft.Tests.Log;

/// <summary>Tests when the log creates and revokes a leadership (SAFETY 27).</summary>
public sealed class LeadershipTests
{
    private const long Term = 5;

    [Fact]
    public async Task A_higher_ballot_ends_the_leadership_before_it_is_on_disk()
    {
        await using var log = await LeadAsync();
        var leadership = log.Log.Leadership!;
        await log.Log.UpdateVotedForAsync(Adapter.MemberIds.Of("a"));
        Assert.False(leadership.HasEnded);

        var writing = log.Log.UpdateTermAsync(Term + 1, resetLastVote: true);

        Assert.True(leadership.HasEnded);
        Assert.Null(log.Log.Leadership);
        await writing;
    }

    [Fact]
    public async Task An_earlier_leadership_can_do_nothing_in_a_later_one()
    {
        await using var log = await LeadAsync();
        var earlier = log.Log.Leadership!;
        await log.BeginTermAsync(Term + 2);
        await log.Log.FlushOf(2);
        log.Owner.Flushed = 2;

        Assert.Throws<NotLeaderException>(() => log.Log.Append(earlier, new byte[10]));
        Assert.Throws<NotLeaderException>(() => log.Log.AppendConfiguration(earlier, TestLog.Bootstrap, log.Configuration));
        Assert.Throws<NotLeaderException>(() => log.Log.PauseAppends(earlier));
        Assert.Null(log.Log.ReadAsLeader(earlier, "b", first: 1));
        Assert.False(log.Log.HasFlushedAsLeader(earlier, index: 1));
        Assert.False(log.Log.StepDown(earlier));
        await log.Log.CommitAsync(earlier);
        Assert.Equal(0, log.Log.LastCommittedEntryIndex);
        Assert.Equal(3, log.AppendAlone(Term + 2));
    }

    [Fact]
    public async Task A_step_down_ends_the_leadership_within_its_term()
    {
        await using var log = await LeadAsync();
        var leadership = log.Log.Leadership!;

        Assert.True(log.Log.StepDown(leadership));

        Assert.True(leadership.Ended.IsCancellationRequested);
        Assert.Throws<NotLeaderException>(() => log.Log.Append(leadership, new byte[10]));
    }

    [Fact]
    public async Task A_candidate_does_not_lead_after_a_higher_ballot()
    {
        await using var log = await TestLog.OpenAsync(term: Term + 1);

        await Assert.ThrowsAsync<NotLeaderException>(
            async () => await log.State.AppendAsync(new EmptyLogEntry { Term = Term }));

        Assert.Null(log.Log.Leadership);
    }

    private static async Task<TestLog> LeadAsync()
    {
        var log = await TestLog.OpenAsync(term: 1);
        await log.BeginTermAsync(Term);
        return log;
    }
}
