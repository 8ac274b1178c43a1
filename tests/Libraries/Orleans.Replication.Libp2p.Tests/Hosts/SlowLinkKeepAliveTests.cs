using Orleans.Replication.Libp2p.Tests.Support;

namespace Orleans.Replication.Libp2p.Tests.Hosts;

/// <summary>The keep-alive measures silence, also on a link that a large message fills.</summary>
public sealed class SlowLinkKeepAliveTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Fact]
    [Trait("Takes", "medium")]
    public async Task A_connection_stays_open_when_one_frame_and_the_pings_behind_it_need_longer_than_the_time_limit()
    {
        var protocol = new ProtocolId("/slow/1.0.0");
        var message = new byte[60_000];
        var received = new TaskCompletionSource();
        await using var receiver = new Libp2pHost(Options());
        await using var sender = new Libp2pHost(Options());
        receiver.SetStreamHandler(protocol, async (stream, stopping) =>
        {
            await stream.Input.ReadAtLeastAsync(message.Length, stopping);
            received.SetResult();
        });
        await receiver.StartAsync(Cancelled);
        await sender.StartAsync(Cancelled);
        await using var link = FaultProxy.Start(receiver.ListenAddresses[0]);
        link.Forth.PieceBytes = 500;
        var connection = await sender.ConnectAsync(link.Address.WithPeerId(receiver.PeerId), Cancelled);
        await using var sending = await sender.NewStreamAsync(receiver.PeerId, protocol, Cancelled);
        await sending.WaitForNegotiationAsync(Cancelled);

        link.Forth.Delay = TimeSpan.FromMilliseconds(40);
        await sending.Output.WriteAsync(message, Cancelled);

        await received.Task.WaitAsync(connection.Closed);
        Assert.False(connection.Closed.IsCancellationRequested);
    }

    private static Libp2pOptions Options() => new()
    {
        ListenAddresses = { Multiaddr.Parse("/ip4/127.0.0.1/tcp/0") },
        IdentifyOnConnect = false,
        Yamux = { KeepAliveInterval = TimeSpan.FromMilliseconds(100), KeepAliveTimeout = TimeSpan.FromSeconds(1.5) },
    };
}
