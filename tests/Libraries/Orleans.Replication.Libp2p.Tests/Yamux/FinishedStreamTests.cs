using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p.Tests.Yamux;

/// <summary>A stream that has ended in both directions and has left its session, while the application still holds it.</summary>
public sealed class FinishedStreamTests
{
    private readonly CancellationToken _cancellation = Deadline.Token();

    [Theory]
    [InlineData("reset", true)]
    [InlineData("reset", false)]
    [InlineData("dispose", true)]
    [InlineData("dispose", false)]
    [InlineData("end of the session", true)]
    [InlineData("end of the session", false)]
    [InlineData("end of the peer", true)]
    [InlineData("end of the peer", false)]
    public async Task Each_later_end_cancels_the_token_of_the_stream(string end, bool takesTokenFirst)
    {
        await using var pair = SessionPair.Start();
        var (dialled, accepted) = await pair.OpenAsync(_cancellation);
        CancellationToken? first = takesTokenFirst ? accepted.Closed : null;
        await FinishAsync(pair, dialled, accepted);
        var closed = first ?? accepted.Closed;
        Assert.False(closed.IsCancellationRequested);

        if (end == "reset")
            accepted.Reset();
        else if (end == "dispose")
            await accepted.DisposeAsync();
        else
            await (end == "end of the session" ? pair.Listener : pair.Dialler).CloseAsync();

        await Deadline.Until(() => closed.IsCancellationRequested, "the stream to be closed");
    }

    [Fact]
    public async Task The_token_is_cancelled_when_it_is_first_taken_after_the_end_of_the_session()
    {
        await using var pair = SessionPair.Start();
        var (dialled, accepted) = await pair.OpenAsync(_cancellation);
        await FinishAsync(pair, dialled, accepted);

        await pair.Listener.CloseAsync();

        Assert.True(accepted.Closed.IsCancellationRequested);
    }

    [Fact]
    public async Task A_reset_does_not_turn_the_normal_end_into_an_error()
    {
        await using var pair = SessionPair.Start();
        var (dialled, accepted) = await pair.OpenAsync(_cancellation);
        await accepted.Output.WriteAsync("answer"u8.ToArray(), _cancellation);
        await FinishAsync(pair, dialled, accepted);

        accepted.Reset();

        Assert.Empty(await accepted.ReadToEndAsync(_cancellation));
        Assert.Equal("answer"u8.ToArray(), await dialled.ReadToEndAsync(_cancellation));
    }

    private async Task FinishAsync(SessionPair pair, YamuxStream dialled, YamuxStream accepted)
    {
        await accepted.CloseWriteAsync(_cancellation);
        await dialled.CloseWriteAsync(_cancellation);
        await Deadline.Until(() => pair.Listener.StreamCount == 0, "the stream to leave its session");
    }
}
