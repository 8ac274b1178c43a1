namespace Orleans.Replication.Raft.Tests.Members;

/// <summary>Tests the phases of sending the log to one member.</summary>
public sealed class PeerProgressTests
{
    private readonly PeerProgress _progress = new(() => 10, TimeProvider.System);

    public PeerProgressTests() => _progress.TryBegin(term: 1);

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
        _progress.TryBegin(term: 2);
        Assert.True(_progress.Acknowledge(term: 2, index: 5, toldCommit: 0));
        Assert.False(_progress.Acknowledge(term: 1, index: 10, toldCommit: 0));
        _progress.TakeBack(term: 1, index: 0);
        Assert.Equal(5, _progress.FlushedIndexIn(2));
    }
}
