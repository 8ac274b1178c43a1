using System.Net;
using System.Net.Sockets;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Libp2p.Swarm;
using Orleans.Replication.Libp2p.Tests.Support;

namespace Orleans.Replication.Libp2p.Tests.Hosts;

/// <summary>More peers than a host has room for: those that do nothing give way, and kept peers always have a place.</summary>
public sealed class CrowdTests
{
    [Fact]
    public async Task Idle_sockets_that_reconnect_immediately_do_not_keep_other_peers_out()
    {
        await using var server = await TestHost.StartEchoAsync(options =>
        {
            options.Limits.MaxPendingHandshakes = 16;
            options.HandshakeTimeout = TimeSpan.FromMinutes(5); // No place becomes free by itself.
        });
        server.ListenAddresses[0].TryGetTcpEndPoint(out var target);
        using var leave = new CancellationTokenSource();
        using var arrived = new CountdownEvent(64);
        var flood = Enumerable.Range(0, 64).Select(_ => Task.Run(() => StayAsync(target!, arrived, leave.Token))).ToArray();
        await Eventually.HoldsAsync(() => arrived.IsSet, "all idle sockets were connected once");

        for (var i = 0; i < 3; i++)
        {
            await using var client = await TestHost.StartAsync(options => (options.InitialReconnectDelay, options.MaxReconnectDelay) = (TimeSpan.FromMilliseconds(20), TimeSpan.FromMilliseconds(20)));
            client.KeepConnected(server.PeerId, server.ListenAddresses);
            await Eventually.HoldsAsync(() => client.IsConnected(server.PeerId), "a peer with a key connects");
            await client.PingAsync(server.PeerId).InTimeAsync("it is served");
        }

        await leave.CancelAsync();
        await Task.WhenAll(flood).InTimeAsync("the idle sockets are gone");
    }

    [Fact]
    public async Task A_full_host_closes_the_connection_that_was_idle_longest_and_none_that_is_in_use()
    {
        var time = new FakeTimeProvider();
        await using var server = await StartAsync(time, options => options.Limits.MaxConnections = 2);
        await using var silent = await TestHost.StartAsync();
        await using var busy = await TestHost.StartAsync();
        await using var newcomer = await TestHost.StartAsync();
        foreach (var client in new[] { silent, busy, newcomer })
            client.Knows(server);

        // It opens a stream and says nothing on it: that alone is no use.
        await using var opened = await silent.NewStreamAsync(server.PeerId, TestHost.Echo).InTimeAsync("a stream opens");
        await opened.WaitForNegotiationAsync().InTimeAsync("it is served");
        await busy.PingAsync(server.PeerId).InTimeAsync("another peer is served");
        await Assert.ThrowsAnyAsync<Libp2pException>(() => newcomer.ConnectAsync(server.PeerId).InTimeAsync("a third peer is refused while both were just in use"));

        time.Advance(ConnectionTable.IdleAfter);
        await busy.PingAsync(server.PeerId).InTimeAsync("the other peer is served again");

        await newcomer.PingAsync(server.PeerId).InTimeAsync("the third peer takes the place of the silent one");
        await Eventually.HoldsAsync(
            () => !silent.IsConnected(server.PeerId) && server.Connections.All(connection => connection.RemotePeer != silent.PeerId),
            "the silent peer is disconnected at both ends");
        Assert.True(busy.IsConnected(server.PeerId));
        Assert.Equal(new[] { busy.PeerId, newcomer.PeerId }.Order(), server.Connections.Select(connection => connection.RemotePeer).Order());
    }

    [Fact]
    public async Task A_peer_with_too_many_connections_loses_its_own_connection_that_was_idle_longest()
    {
        using var identity = PeerIdentity.Generate();
        var time = new FakeTimeProvider();
        await using var server = await StartAsync(time, options => options.Limits.MaxConnectionsPerPeer = 2);
        await using var other = await TestHost.StartAsync();
        var clients = new List<Libp2pHost>();
        foreach (var client in new[] { other }.Concat([.. await Task.WhenAll(Enumerable.Range(0, 3).Select(_ => TestHost.StartAsync(options => options.Identity = identity)))]))
        {
            clients.Add(client);
            client.Knows(server);
            await client.PingAsync(server.PeerId).InTimeAsync("it connects");
            time.Advance(ConnectionTable.IdleAfter);
        }

        await Eventually.HoldsAsync(() => !clients[1].IsConnected(server.PeerId), "the oldest connection of the peer is closed");
        Assert.All([clients[0], clients[2], clients[3]], client => Assert.True(client.IsConnected(server.PeerId)));
        foreach (var client in clients)
            await client.DisposeAsync();
    }

    [Fact]
    public async Task The_loss_of_a_kept_peer_is_detected_within_KeptPeerTimeout()
    {
        await using var server = await TestHost.StartEchoAsync();
        await using var other = await TestHost.StartEchoAsync();
        await using var client = await TestHost.StartAsync(options => options.KeptPeerTimeout = TimeSpan.FromMilliseconds(500));
        await using var proxy = FaultProxy.Start(server.ListenAddresses[0]);
        await using var otherProxy = FaultProxy.Start(other.ListenAddresses[0]);
        client.AddressBook.Set(other.PeerId, otherProxy.Address);
        await client.PingAsync(other.PeerId).InTimeAsync("a peer that is not kept is connected");
        client.KeepConnected(server.PeerId, proxy.Address);
        await Eventually.HoldsAsync(() => client.IsConnected(server.PeerId), "a kept peer is connected");
        await using var stream = await client.NewStreamAsync(server.PeerId, TestHost.Echo);
        await stream.WaitForNegotiationAsync().InTimeAsync("it serves a stream");
        var waiting = stream.Input.ReadAsync().AsTask();

        foreach (var link in new[] { proxy, otherProxy })
            (link.Forth.Fault, link.Back.Fault) = (LinkFault.Hold, LinkFault.Hold);

        await Assert.ThrowsAnyAsync<IOException>(() => waiting.InTimeAsync("what waits for the kept peer fails"));
        await Eventually.HoldsAsync(() => !client.IsConnected(server.PeerId), "its connection is forgotten, just after its streams have failed");
        Assert.True(client.IsConnected(other.PeerId), "The other peer has the time that all peers have.");
    }

    private static async Task<Libp2pHost> StartAsync(TimeProvider time, Action<Libp2pOptions> configure)
    {
        var options = new Libp2pOptions { IdentifyOnConnect = false, ListenAddresses = { Multiaddr.Parse("/ip4/127.0.0.1/tcp/0") } };
        configure(options);
        var host = new Libp2pHost(options, time: time);
        host.SetStreamHandler(TestHost.Echo, TestHost.EchoAsync);
        await host.StartAsync();
        return host;
    }

    /// <summary>Connects, sends nothing, and connects again whenever it is cut off.</summary>
    private static async Task StayAsync(EndPoint target, CountdownEvent arrived, CancellationToken leave)
    {
        for (var isFirst = true; !leave.IsCancellationRequested; isFirst = false)
        {
            try
            {
                using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
                await socket.ConnectAsync(target, leave);
                if (isFirst)
                    arrived.Signal();
                await socket.ReceiveAsync(new byte[1], leave);
            }
            catch (Exception error) when (error is SocketException or OperationCanceledException)
            {
                // Cut off, or the test is over.
            }
        }
    }
}
