using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.DotNextFaults;

/// <summary>A leader commits only entries that a majority has on disk (SAFETY S3).</summary>
public sealed class CommitFaultsTests
{
    /// <summary>The engine would commit here: it uses the median of the first three answers, and the third voter has fewer entries.</summary>
    [Fact]
    public async Task S3_An_entry_on_two_of_five_disks_is_not_acknowledged()
    {
        await using var group = await ScriptedGroup.StartAsync();
        var committed = group.CommitIndex;
        group.Third.Become(request => request.Append is { } append && append.PreviousIndex + append.Entries.Count > committed
            ? new RaftResponse { Term = append.Term, LastIndex = committed }
            : ScriptedVoter.Accept(request));
        group.Fourth.Become(ScriptedVoter.Ignore);
        group.Fifth.Become(ScriptedVoter.Ignore);
        var proposal = group.Leader.Group.ProposeAsync(KeyValueTable.Put("key", new string('x', ScriptedGroup.MaxBatchBytes))).AsTask();
        await Eventually.TrueAsync("the entry to be in the leader's log", () => group.LastIndex > committed);
        await group.SomeRoundsAsync();
        Assert.Equal(committed, group.CommitIndex);
        Assert.False(proposal.IsCompleted);

        group.Third.Become(ScriptedVoter.Accept);
        Assert.Equal(CommandStatus.Ok, (await proposal).Status);
    }

    /// <summary>
    /// Raft §5.4.2, figure 8: an entry is on the disks of a majority, but another leader can still replace it. DotNext 6.12.2 handles this correctly, but the commit rule does not
    /// rely on that.
    /// </summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task S3_An_entry_of_an_earlier_term_is_not_committed_only_because_a_majority_has_it()
    {
        await using var group = await ScriptedGroup.StartAsync();
        var committed = group.CommitIndex;
        var term = group.Leader.Group.GetStatus().Term;
        var thirdHasIt = new TaskCompletionSource();
        group.Second.Become(request => request.Append?.Term == term ? null : ScriptedVoter.Accept(request));
        group.Third.Become(TakeTheOldEntryOnly);
        group.Fourth.Become(request => request.Append?.Term == term ? null : ScriptedVoter.LackAllButSnapshots(request));
        group.Fifth.Become(ScriptedVoter.Ignore);
        var proposal = group.Leader.Group.ProposeAsync(KeyValueTable.Put("key", new string('x', ScriptedGroup.MaxBatchBytes))).AsTask();
        await thirdHasIt.Task.WaitAsync(TimeSpan.FromSeconds(30));
        await group.SomeRoundsAsync();
        Assert.True(group.Leader.Group.GetStatus().Term > term);
        Assert.Equal(committed, group.CommitIndex);

        group.Third.Become(ScriptedVoter.Accept);
        Assert.Equal(CommandStatus.Ok, (await proposal).Status);

        RaftResponse? TakeTheOldEntryOnly(RaftRequest request)
        {
            if (request.Append is not { } append || append.Term == term)
                return null;
            if (append.Entries.Count == 0)
                return ScriptedVoter.Accept(request);
            if (append.PreviousIndex > committed && !thirdHasIt.Task.IsCompleted)
                return new RaftResponse { Term = append.Term, LastIndex = committed };
            if (append.Entries[^1].Term > term)
                return null;
            thirdHasIt.TrySetResult();
            return ScriptedVoter.Accept(request);
        }
    }
}
