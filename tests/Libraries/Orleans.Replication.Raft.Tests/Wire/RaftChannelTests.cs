using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Wire;

public sealed class RaftChannelTests
{
    private static readonly TimeSpan Short = TimeSpan.FromMilliseconds(200);
    private static readonly TimeSpan Long = TimeSpan.FromSeconds(20);

    private readonly TestNetwork _network = new();

    [Fact]
    public async Task A_late_answer_is_never_used_for_the_next_request()
    {
        var late = new TaskCompletionSource();
        await using var peer = new ScriptedPeer(_network, async (number, connection) =>
        {
            while (await connection.ReadAsync() is { } request)
            {
                if (number == 1)
                    await late.Task;
                await connection.EchoAsync(request);
            }
        });
        await using var channel = Channel(peer);
        var missed = await Assert.ThrowsAsync<PeerUnavailableException>(() => channel.CallAsync(Request(1), Short, CancellationToken.None).AsTask());
        Assert.Contains("did not answer within", missed.Message, StringComparison.Ordinal);

        var next = channel.CallAsync(Request(2), Long, CancellationToken.None).AsTask();
        late.SetResult();
        Assert.Equal(2, (await next).Term);
        Assert.Equal(3, (await channel.CallAsync(Request(3), Long, CancellationToken.None).AsTask()).Term);

        // On a slow machine, the first connection may be replaced because it was silent for too long.
        Assert.InRange(peer.Connections, 1, 2);
    }

    /// <summary>The engine reports a cancellation with another token as an error.</summary>
    [Fact]
    public async Task A_caller_that_cancels_while_the_peer_is_busy_gets_its_own_token_back()
    {
        await using var peer = new ScriptedPeer(_network, (_, connection) => Task.Delay(Timeout.Infinite, connection.Stopping));
        await using var channel = Channel(peer);
        using var cancel = new CancellationTokenSource();
        var first = channel.CallAsync(Request(1), Long, cancel.Token).AsTask();
        var second = channel.CallAsync(Request(2), Long, cancel.Token).AsTask();
        await cancel.CancelAsync();

        foreach (var call in new[] { first, second })
            Assert.Equal(cancel.Token, (await Assert.ThrowsAnyAsync<OperationCanceledException>(() => call)).CancellationToken);
    }

    /// <summary>A new leader that treated this as a failure of the peer would step down at once.</summary>
    [Fact]
    public async Task A_request_on_a_broken_unused_connection_is_repeated_on_a_new_one()
    {
        await using var peer = new ScriptedPeer(_network, async (number, connection) =>
        {
            var request = await connection.ReadAsync();
            await connection.EchoAsync(request!);
        });
        await using var channel = Channel(peer);
        for (var term = 1; term <= 5; term++)
            Assert.Equal(term, (await channel.CallAsync(Request(term), Long, CancellationToken.None).AsTask()).Term);
        Assert.Equal(5, peer.Connections);
    }

    [Fact]
    public async Task A_failure_of_the_new_connection_is_reported()
    {
        await using var peer = new ScriptedPeer(_network, async (number, connection) =>
        {
            var request = await connection.ReadAsync();
            if (number == 1)
                await connection.EchoAsync(request!);
        });
        await using var channel = Channel(peer);
        await channel.CallAsync(Request(1), Long, CancellationToken.None).AsTask();
        var failure = await Assert.ThrowsAsync<PeerUnavailableException>(() => channel.CallAsync(Request(2), Long, CancellationToken.None).AsTask());
        Assert.Contains("cannot be reached", failure.Message, StringComparison.Ordinal);
        Assert.Equal(2, peer.Connections);
    }

    [Fact]
    public async Task A_refusal_is_reported_with_its_reason()
    {
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            await connection.AnswerAsync((await connection.ReadAsync())!, new() { Raft = new() { Refused = "the moon is full" } });
        });
        await using var channel = Channel(peer);
        var refusal = await Assert.ThrowsAsync<PeerUnavailableException>(() => channel.CallAsync(Request(1), Long, CancellationToken.None).AsTask());
        Assert.Contains("the moon is full", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task An_invalid_answer_means_that_the_peer_is_unavailable()
    {
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            await connection.AnswerAsync((await connection.ReadAsync())!, new() { Group = new() });
        });
        await using var channel = Channel(peer);
        await Assert.ThrowsAsync<PeerUnavailableException>(() => channel.CallAsync(Request(1), Long, CancellationToken.None).AsTask());
    }

    [Fact]
    public async Task A_peer_that_does_not_exist_is_unavailable_at_once()
    {
        await using var channel = new RaftChannel(ScriptedPeer.Channel(_network.Dialler("me", "scripted")));
        await Assert.ThrowsAsync<PeerUnavailableException>(() => channel.CallAsync(Request(1), Long, CancellationToken.None).AsTask());
    }

    [Fact]
    public async Task Only_one_request_is_sent_at_a_time_and_others_wait_until_their_time_limit()
    {
        var answer = new TaskCompletionSource();
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            while (await connection.ReadAsync() is { } request)
            {
                await answer.Task;
                await connection.EchoAsync(request);
            }
        });
        await using var channel = Channel(peer);
        var first = channel.CallAsync(Request(1), Long, CancellationToken.None).AsTask();
        var impatient = await Assert.ThrowsAsync<PeerUnavailableException>(() => channel.CallAsync(Request(2), Short, CancellationToken.None).AsTask());
        Assert.Contains("still busy", impatient.Message, StringComparison.Ordinal);
        var patient = channel.CallAsync(Request(3), Long, CancellationToken.None).AsTask();
        answer.SetResult();
        Assert.Equal(1, (await first).Term);
        Assert.Equal(3, (await patient).Term);
    }

    [Fact]
    public async Task A_cancelled_call_returns_at_once_and_does_not_delay_the_next_one()
    {
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            while (await connection.ReadAsync() is { } request)
            {
                if (request.Raft.Vote.Term > 1)
                    await connection.EchoAsync(request);
            }
        });
        await using var channel = Channel(peer);
        using var patience = new CancellationTokenSource(Short);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => channel.CallAsync(Request(1), Long, patience.Token).AsTask());
        Assert.Equal(2, (await channel.CallAsync(Request(2), Long, CancellationToken.None).AsTask()).Term);
    }

    [Fact]
    public async Task Disposing_the_channel_ends_its_request()
    {
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            await connection.ReadAsync();
            await Task.Delay(Timeout.Infinite, connection.Stopping);
        });
        var channel = Channel(peer);
        var request = channel.CallAsync(Request(1), Long, CancellationToken.None).AsTask();
        await Eventually.TrueAsync("the connection", () => peer.Connections == 1);
        await channel.DisposeAsync().AsTask().WaitAsync(Long);
        await Assert.ThrowsAsync<PeerUnavailableException>(() => request);
    }

    private static RaftChannel Channel(ScriptedPeer peer) => new(ScriptedPeer.Channel(peer.Dialler));

    private static RaftRequest Request(long term) => new() { Vote = new Vote { Term = term } };
}
