using CsCheck;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Log;

/// <summary>Tests the log of a group through the interface that the engine uses.</summary>
public sealed class GroupLogTests
{
    [Fact]
    public async Task A_leader_can_commit_during_an_append()
    {
        const int Entries = 500;
        await using var log = await TestLog.OpenAsync(term: 1);
        await log.BeginTermAsync(1);
        var appending = Task.Run(async () =>
        {
            for (var i = 0; i < Entries; i++)
                log.AppendAlone(1);
        });
        while (log.State.LastCommittedEntryIndex < Entries)
            await log.CommitAsLeaderAsync(log.State.LastEntryIndex);
        await appending;
    }

    [Fact]
    [Trait("Takes", "long")]
    public async Task Entries_that_the_old_leader_has_committed_are_committed_while_this_member_becomes_the_leader()
    {
        const int Entries = 500;
        await using var log = await TestLog.OpenAsync(term: 1);
        await log.BeginTermAsync(1);
        var leading = Task.Run(async () =>
        {
            for (var i = 0; i < Entries; i++)
            {
                log.AppendAlone(1);
                await log.CommitAsLeaderAsync(log.State.LastEntryIndex);
            }
        });
        var following = Task.Run(async () =>
        {
            while (log.State.LastCommittedEntryIndex < Entries)
                log.CommitKnown(log.State.LastEntryIndex);
        });
        await Task.WhenAll(leading, following);
    }

    [Fact]
    public async Task A_reported_commit_also_commits_all_earlier_entries()
    {
        await using var log = await TestLog.OpenAsync();
        await log.AppendAsync(1, 1, 1, 2, 2);
        log.LearnCommit(3, term: 2);
        Assert.Equal(3, log.State.LastCommittedEntryIndex);
    }

    [Fact]
    public async Task An_entry_that_was_reported_as_committed_is_committed_when_it_arrives()
    {
        await using var log = await TestLog.OpenAsync();
        await log.AppendAsync(1, 1, 1, 1);
        log.LearnCommit(5, term: 2);
        Assert.Equal(0, log.State.LastCommittedEntryIndex);
        await log.AppendAsync(4, 2, 2, 2);
        log.CommitKnown(0);
        Assert.Equal(5, log.State.LastCommittedEntryIndex);
    }

    /// <summary>The entry in this log comes from an old leader. The committed entry will replace it.</summary>
    [Fact]
    public async Task An_entry_with_another_term_is_not_committed_by_a_reported_commit()
    {
        await using var log = await TestLog.OpenAsync();
        await log.AppendAsync(1, 1, 1, 1);
        log.LearnCommit(3, term: 2);
        log.CommitKnown(0);
        Assert.Equal(0, log.State.LastCommittedEntryIndex);
        await log.AppendAsync(3, 2);
        log.CommitKnown(0);
        Assert.Equal(3, log.State.LastCommittedEntryIndex);
    }

    [Theory]
    [InlineData(3, 2, 2, 3)]
    [InlineData(9, 2, 2, 4)]
    [InlineData(2, 2, 2, 0)]
    [InlineData(3, 2, 3, 0)]
    [InlineData(3, 3, 3, 0)]
    public async Task An_offer_commits_only_entries_of_its_term_and_only_in_that_term(long index, long term, long ownTerm, long committed)
    {
        await using var log = await TestLog.OpenAsync(term: 2);
        await log.AppendAsync(1, 1, 1, 2, 2);
        await log.State.UpdateTermAsync(ownTerm, resetLastVote: true);
        ((GroupLog)log.State).LearnOffer(new(index, term));
        Assert.Equal(committed, log.State.LastCommittedEntryIndex);
    }

    [Fact]
    public async Task An_old_leader_appends_no_entry_after_entries_of_a_newer_term()
    {
        await using var log = await TestLog.OpenAsync();
        await log.AppendAsync(1, 1, 2);
        Assert.Throws<NotLeaderException>(() => log.AppendAlone(1));
        Assert.Equal("1, 2", string.Join(", ", log.Terms()));
    }

    /// <summary>
    /// If two different entries have the same index and term, the other members treat them as equal, and the states differ without an error. This can happen when a leader was
    /// paused, and then finds waiting commands and a message of the next term at the same time.
    /// </summary>
    [Fact]
    public async Task A_command_enters_the_log_only_in_a_term_in_which_this_member_was_elected()
    {
        await using var log = await TestLog.OpenAsync(term: 1);
        Assert.Throws<NotLeaderException>(() => log.AppendAlone(1));
        await log.BeginTermAsync(2);
        log.AppendAlone(2);
        Assert.Throws<NotLeaderException>(() => log.AppendAlone(3));
        await log.AppendAsync(3, 3);
        Assert.Throws<NotLeaderException>(() => log.AppendAlone(3));
        Assert.Equal("2, 2, 3", string.Join(", ", log.Terms()));
        await log.BeginTermAsync(4);
        log.AppendAlone(4);
        Assert.Equal("2, 2, 3, 4, 4", string.Join(", ", log.Terms()));
    }

    /// <summary>
    /// Otherwise, the member could acknowledge an entry to the old leader after it has compared its log with the candidate's. The entry would be committed, and the new leader would
    /// not have it (Raft §5.4.1).
    /// </summary>
    [Fact]
    public async Task A_member_refuses_entries_of_the_old_leader_as_soon_as_it_writes_a_later_term()
    {
        await using var log = await TestLog.OpenAsync();
        var term = log.State.Term;
        log.Disk.Hang();
        var voting = log.State.UpdateTermAsync(term + 1, resetLastVote: true).AsTask();
        Assert.Equal(term, log.State.Term);
        var appending = log.Log.AppendAsync(term, default, [new ReceivedEntry(term, new byte[10])], committed: 0, CancellationToken.None).AsTask();
        log.Disk.Continue();
        await voting;
        Assert.False(await appending);
        Assert.Equal(0, log.State.LastEntryIndex);
        Assert.True(await log.Log.AppendAsync(term + 1, default, [new ReceivedEntry(term + 1, new byte[10])], committed: 0, CancellationToken.None));
    }

    /// <summary>Otherwise, a group whose leader's disk hangs would accept no writes, and elect no other leader.</summary>
    [Fact]
    public async Task The_log_reports_that_a_write_does_not_end()
    {
        await using var log = await TestLog.OpenAsync();
        Assert.Equal(TimeSpan.Zero, log.Log.WriteTime);
        log.Disk.Hang();
        var writing = log.AppendAsync(1, 1);
        await Eventually.TrueAsync("the time to pass", () => log.Log.WriteTime > TimeSpan.FromMilliseconds(50));
        log.Disk.Continue();
        await writing;
        Assert.Equal(TimeSpan.Zero, log.Log.WriteTime);
    }

    /// <summary>After any sequence of appends, the log must follow Raft's rule (§5.3), and all entries must be on disk.</summary>
    [Fact]
    public void Random_appends_leave_the_log_that_Raft_requires()
    {
        var message = Gen.Select(Gen.Long[1, 12], Gen.Long[1, 4].Array[0, 5], (start, terms) => (start, terms: terms.Order().ToArray()));
        message.List[1, 12].Sample(
            messages => RunAsync(messages).GetAwaiter().GetResult(),
            iter: 30);

        static async Task<bool> RunAsync(List<(long Start, long[] Terms)> messages)
        {
            await using var log = await TestLog.OpenAsync();
            var model = new List<long>();
            foreach (var (start, terms) in messages.Where(m => m.Start <= model.Count + 1 && (m.Start == 1 || m.Terms.Length == 0 || model[(int)m.Start - 2] <= m.Terms[0])))
            {
                await log.AppendAsync(start, terms);
                for (var i = 0; i < terms.Length; i++)
                {
                    var index = (int)start - 1 + i;
                    if (index < model.Count && model[index] == terms[i])
                        continue;
                    model.RemoveRange(index, model.Count - index);
                    model.AddRange(terms[i..]);
                    break;
                }
            }

            if (!model.SequenceEqual(log.Terms()))
                return false;
            await using var survivor = await TestLog.OpenAsync(log.CopyAsAfterKill());
            return model.SequenceEqual(survivor.Terms());
        }
    }
}
