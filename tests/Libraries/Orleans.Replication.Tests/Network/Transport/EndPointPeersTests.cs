using System.Net;
using System.Net.Sockets;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Network.Transport;

namespace Orleans.Replication.Tests.Network.Transport;

/// <summary>The searches for a silo stay below the limit of connections with one peer.</summary>
public sealed class EndPointPeersTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Many_searches_at_one_endpoint_use_one_connection(bool wasDialledById)
    {
        await using var server = new Libp2pHost(new Libp2pOptions { ListenAddresses = { Multiaddr.Parse("/ip4/127.0.0.1/tcp/0") } });
        await server.StartAsync(Cancelled);
        Assert.True(server.ListenAddresses[0].TryGetTcpEndPoint(out var endPoint));
        var host = new Libp2pHost(new Libp2pOptions());
        await using var transport = new Libp2pTransport(host);
        await transport.StartClientAsync(Cancelled);
        if (wasDialledById)
            await host.ConnectAsync(server.ListenAddresses[0].WithPeerId(server.PeerId), Cancelled);

        var found = await Task.WhenAll(Enumerable.Range(0, 6).Select(_ => transport.FindPeerAsync((IPEndPoint)endPoint, Cancelled).AsTask()));

        Assert.All(found, peer => Assert.Equal(server.PeerId.ToString(), peer));
        Assert.Single(host.Connections);
    }

    [Fact]
    public async Task A_cancelled_search_does_not_cancel_the_next_one()
    {
        using var silent = new TcpListener(IPAddress.Loopback, 0);
        silent.Start();
        var endPoint = (IPEndPoint)silent.LocalEndpoint;
        await using var host = new Libp2pHost(new Libp2pOptions());
        await host.StartAsync(Cancelled);
        var peers = new EndPointPeers();
        using var impatient = new CancellationTokenSource();
        var first = peers.FindAsync(host, endPoint, impatient.Token);
        var second = peers.FindAsync(host, endPoint, Cancelled);
        using var firstSocket = await silent.AcceptSocketAsync(Cancelled);

        await impatient.CancelAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => first);
        (await silent.AcceptSocketAsync(Cancelled)).Dispose();
        await Assert.ThrowsAnyAsync<IOException>(() => second);
    }
}
