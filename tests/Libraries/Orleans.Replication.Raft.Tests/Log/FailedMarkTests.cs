namespace Orleans.Replication.Raft.Tests.Log;

/// <summary>
/// Before its first answer, a member saves that its log has begun. Otherwise it would take a lost log for a new one.
/// </summary>
public sealed class FailedMarkTests
{
    [Fact]
    public async Task After_a_failed_mark_of_the_first_vote_no_other_vote_is_written()
    {
        await using var log = await TestLog.OpenAsync(term: 0, begin: BeginOnAFullDisk);
        await Assert.ThrowsAsync<IOException>(() => log.Log.UpdateTermAsync(1, resetLastVote: true).AsTask());

        await Assert.ThrowsAsync<IOException>(() => log.Log.UpdateTermAsync(2, resetLastVote: true).AsTask());

        Assert.Equal(1, log.Log.WrittenTerm);
    }

    [Fact]
    public async Task After_a_failed_mark_of_the_first_entry_no_entry_is_acknowledged()
    {
        var marks = 0;
        await using var log = await TestLog.OpenAsync(begin: () =>
        {
            if (++marks == 2)
                BeginOnAFullDisk();
        });
        await Assert.ThrowsAsync<IOException>(() => log.AppendAsync(1, 100));

        await Assert.ThrowsAsync<IOException>(() => log.AppendAsync(2, 100));
    }

    private static void BeginOnAFullDisk() => throw new IOException("No space left on device");
}
