namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Tests the phases of sending the log to one member.</summary>
public sealed class PeerProgressTests
{
    private readonly PeerProgress _progress = new(() => 10, TimeProvider.System);

    public PeerProgressTests() => _progress.TryBegin(new(term: 1, firstIndex: 1));

    [Fact]
    public void One_caller_sends_and_takes_the_reasons_of_the_others()
    {
        Assert.True(_progress.Want(SendReason.Entries, isRetry: false));
        Assert.False(_progress.Want(SendReason.Heartbeat, isRetry: true));
        Assert.True(_progress.TryTake(out var message));
        Assert.Equal((SendReason.Heartbeat, 10), (message.Reason, message.Next));
        Assert.False(_progress.TryTake(out _));
        Assert.Throws<InvariantException>(() => _progress.TryTake(out _));
    }

    [Fact]
    public void After_a_failure_only_a_retry_sends()
    {
        _progress.Want(SendReason.Entries, isRetry: false);
        _progress.Fail();
        Assert.False(_progress.Want(SendReason.Entries, isRetry: false));
        Assert.True(_progress.Want(SendReason.Entries, isRetry: true));
    }

    [Fact]
    public void An_answer_of_an_earlier_term_changes_nothing()
    {
        _progress.TryBegin(new(term: 2, firstIndex: 10));
        Assert.True(_progress.Acknowledge(term: 2, index: 5, toldCommit: 0));
        Assert.False(_progress.Acknowledge(term: 1, index: 10, toldCommit: 0));
        _progress.TakeBack(term: 1, index: 0);
        Assert.Equal(5, _progress.FlushedIndexIn(2));
    }

    [Fact]
    public void After_a_refusal_the_sender_waits_for_all_answers_and_then_for_each()
    {
        GoAheadTwice();
        _progress.TakeBack(term: 1, index: 10);
        _progress.EndAhead(bytes: 1, hasFailed: false);
        Assert.Null(Take());

        _progress.Acknowledge(term: 1, index: 11, toldCommit: 0);
        _progress.EndAhead(bytes: 1, hasFailed: false);
        Assert.True(Take() is { Next: 12, IsBehind: false });
        Assert.False(_progress.TryGoAhead(last: 12, commit: 0, bytes: 1, maxMessages: 8));
    }

    [Fact]
    public void Messages_that_fail_together_are_one_failure()
    {
        GoAheadTwice();
        _progress.EndAhead(bytes: 1, hasFailed: true);
        _progress.EndAhead(bytes: 1, hasFailed: true);
        Assert.Null(Take());
        Assert.False(_progress.IsFlowing(term: 1));
        Assert.False(_progress.IsStalled(term: 1, TimeSpan.Zero));
        Assert.True(Take() is { Next: 11, IsBehind: false });
    }

    [Theory]
    [InlineData(1, 3)]
    [InlineData(2 << 20, 8)]
    public void The_messages_under_way_are_limited(int bytes, int maxMessages)
    {
        GoAheadTwice();
        Assert.True(Take() is { Next: 13, IsBehind: true });
        Assert.False(_progress.TryGoAhead(last: 13, commit: 0, bytes, maxMessages));
    }

    private NextMessage? Take()
    {
        _progress.Want(SendReason.Entries, isRetry: true);
        return _progress.TryTake(out var message) ? message : null;
    }

    private void GoAheadTwice()
    {
        _progress.Acknowledge(term: 1, index: 10, toldCommit: 0);
        for (var last = 11; last <= 12; last++)
        {
            Assert.Equal(last, Take()?.Next);
            Assert.True(_progress.TryGoAhead(last, commit: 0, bytes: 1, maxMessages: 8));
        }
    }
}
