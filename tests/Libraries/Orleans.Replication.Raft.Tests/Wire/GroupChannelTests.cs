using Google.Protobuf;
using Orleans.Replication.Raft.Tests.Cluster;

namespace Orleans.Replication.Raft.Tests.Wire;

public sealed class GroupChannelTests
{
    private static readonly TimeSpan Long = TimeSpan.FromSeconds(20);

    private readonly TestNetwork _network = new();

    [Fact]
    public async Task Answers_in_any_order_are_matched_to_their_requests()
    {
        const int Questions = 100;
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            var all = new List<ChannelRequest>();
            while (all.Count < Questions)
                all.Add((await connection.ReadAsync())!);
            foreach (var request in all.AsEnumerable().Reverse())
                await connection.EchoAsync(request);
            await connection.ReadAsync();
        });
        await using var channel = Channel(peer);
        var answers = await Task.WhenAll(Enumerable.Range(0, Questions).Select(i => channel.CallAsync(Question(i.ToString()), Long, CancellationToken.None)));
        Assert.Equal(Enumerable.Range(0, Questions).Select(i => i.ToString()), answers.Select(answer => answer.Reason));
        Assert.Equal(1, peer.Connections);
    }

    [Fact]
    public async Task NothingSent_is_true_if_the_peer_cannot_be_reached()
    {
        await using var channel = new GroupChannel(ScriptedPeer.Channel(_network.Dialler("me", "scripted")));
        var failure = await Assert.ThrowsAsync<PeerUnavailableException>(() => channel.CallAsync(Question("?"), Long, CancellationToken.None));
        Assert.True(failure.NothingSent);
    }

    [Fact]
    public async Task NothingSent_is_false_if_the_peer_does_not_answer()
    {
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            await connection.EchoAsync((await connection.ReadAsync())!);
            while (await connection.ReadAsync() is not null)
            {
            }
        });
        await using var channel = Channel(peer);

        // Connect first. On a busy machine, that alone can take longer than the time limit.
        await channel.CallAsync(Question("?"), Long, CancellationToken.None);
        var failure = await Assert.ThrowsAsync<PeerUnavailableException>(() => channel.CallAsync(Question("?"), TimeSpan.FromMilliseconds(200), CancellationToken.None));
        Assert.False(failure.NothingSent);
        Assert.Contains("did not answer within", failure.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task All_requests_fail_with_a_lost_connection_and_the_next_request_reconnects()
    {
        const int Questions = 20;
        await using var peer = new ScriptedPeer(_network, async (number, connection) =>
        {
            for (var i = 0; number == 1 ? i < Questions : true; i++)
            {
                if (await connection.ReadAsync() is not { } request)
                    return;
                if (number > 1)
                    await connection.EchoAsync(request);
            }
        });
        await using var channel = Channel(peer);
        var lost = Enumerable.Range(0, Questions).Select(i => channel.CallAsync(Question("?"), Long, CancellationToken.None)).ToList();
        foreach (var question in lost)
        {
            var failure = await Assert.ThrowsAsync<PeerUnavailableException>(() => question);
            Assert.False(failure.NothingSent);
        }

        await channel.CallAsync(Question("?"), Long, CancellationToken.None);
        Assert.Equal(2, peer.Connections);
    }

    [Fact]
    public async Task A_cancelled_request_does_not_affect_other_requests()
    {
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            while (await connection.ReadAsync() is { } request)
            {
                if (request.Group.Transfer.To != "ignore me")
                    await connection.EchoAsync(request);
            }
        });
        await using var channel = Channel(peer);
        using var patience = new CancellationTokenSource();
        var ignored = channel.CallAsync(Question("ignore me"), Long, patience.Token);
        await channel.CallAsync(Question("?"), Long, CancellationToken.None);
        await patience.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => ignored);
        await channel.CallAsync(Question("?"), Long, CancellationToken.None);
        Assert.Equal(1, peer.Connections);
    }

    /// <summary>
    /// If a message is sent only in part, the peer reads the next message as its rest. Regression: the next message was the same request again, so the peer read a command with
    /// wrong bytes.
    /// </summary>
    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_request_that_was_cancelled_during_sending_never_arrives_changed()
    {
        var received = new List<byte[]>();
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            while (await connection.ReadAsync() is { } request)
            {
                lock (received)
                    received.AddRange(request.Group.Propose.Commands.Select(command => command.ToByteArray()));
                await connection.EchoAsync(request);
            }
        });
        var connections = new StickingConnections(peer.Dialler);
        await using var channel = new GroupChannel(ScriptedPeer.Channel(connections));
        var random = new Random(1);
        var sent = new List<byte[]>();
        for (var round = 0; round < 2; round++)
        {
            await channel.CallAsync(Proposal(1000), Long, CancellationToken.None);
            connections.Sticking = true;
            using var patience = new CancellationTokenSource(TimeSpan.FromMilliseconds(100));
            await Assert.ThrowsAnyAsync<OperationCanceledException>(() =>
                channel.CallAsync(Proposal(1000), SharedConnection.ProbeTimeout, patience.Token));
            connections.Sticking = false;

            // This request waits behind the incomplete one, until the connection is replaced.
            await Record.ExceptionAsync(() => channel.CallAsync(Proposal(1000), Long, CancellationToken.None));
        }

        await channel.CallAsync(Proposal(1000), Long, CancellationToken.None);
        lock (received)
            Assert.All(received, command => Assert.Contains(sent, known => known.AsSpan().SequenceEqual(command)));

        GroupRequest Proposal(int bytes)
        {
            var command = new byte[bytes];
            random.NextBytes(command);
            sent.Add(command);
            return new GroupRequest { Propose = new Propose { Commands = { ByteString.CopyFrom(command) } } };
        }
    }

    [Fact]
    public async Task Disposing_the_channel_ends_its_requests()
    {
        await using var peer = new ScriptedPeer(_network, async (_, connection) =>
        {
            while (await connection.ReadAsync() is not null)
            {
            }
        });
        var channel = Channel(peer);
        var question = channel.CallAsync(Question("?"), Long, CancellationToken.None);
        await Eventually.TrueAsync("the connection", () => peer.Connections == 1);
        await channel.DisposeAsync().AsTask().WaitAsync(Long);
        await Assert.ThrowsAsync<PeerUnavailableException>(() => question);
    }

    private static GroupChannel Channel(ScriptedPeer peer) => new(ScriptedPeer.Channel(peer.Dialler));

    private static GroupRequest Question(string name) => new() { Transfer = new Transfer { To = name } };
}
