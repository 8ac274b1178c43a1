using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Libp2p.Tests.Support;

namespace Orleans.Replication.Libp2p.Tests.Hosts;

public sealed class RefusalTests
{
    [Fact]
    public async Task A_peer_that_is_not_allowed_is_disconnected_before_it_can_use_any_protocol()
    {
        var served = 0;
        await using var server = await TestHost.StartAsync(options => options.Gater = new PeerAllowList());
        server.SetStreamHandler(TestHost.Echo, (_, _) =>
        {
            Interlocked.Increment(ref served);
            return Task.CompletedTask;
        });
        await using var stranger = await TestHost.StartAsync();
        stranger.Knows(server);

        await Assert.ThrowsAnyAsync<Libp2pException>(
            () => stranger.NewStreamAsync(server.PeerId, TestHost.Echo).InTimeAsync("the stranger is refused"));
        Assert.Empty(server.Connections);
        Assert.Equal(0, served);
    }

    [Fact]
    public async Task A_peer_that_is_not_allowed_is_not_dialled()
    {
        await using var server = await TestHost.StartAsync();
        await using var client = await TestHost.StartAsync(options => options.Gater = new PeerAllowList());
        client.Knows(server);

        await Assert.ThrowsAsync<PeerNotAllowedException>(() => client.ConnectAsync(server.PeerId).InTimeAsync("the dial is refused"));
        Assert.Empty(server.Connections);
    }

    [Fact]
    public async Task A_peer_can_connect_after_it_is_added_to_the_list_and_is_disconnected_when_it_is_removed()
    {
        var members = new PeerAllowList();
        await using var server = await TestHost.StartEchoAsync(options => options.Gater = members);
        await using var client = await TestHost.StartAsync();
        client.Knows(server);
        await Assert.ThrowsAnyAsync<Libp2pException>(() => client.ConnectAsync(server.PeerId).InTimeAsync("the stranger is refused"));

        members.Add(client.PeerId);
        await using var stream = await client.NewStreamAsync(server.PeerId, TestHost.Echo).InTimeAsync("the member connects");
        await stream.WaitForNegotiationAsync().InTimeAsync("the member is served");

        members.Remove(client.PeerId);
        await Eventually.HoldsAsync(() => !client.IsConnected(server.PeerId) && server.Connections.Count == 0, "the former member is disconnected");
        await Assert.ThrowsAnyAsync<ConnectionResetException>(() => stream.Input.ReadAsync().InTimeAsync("its stream ends"));
    }

    [Fact]
    public async Task Connections_beyond_the_limit_are_refused_except_those_of_kept_peers()
    {
        await using var server = await TestHost.StartEchoAsync(options => options.Limits.MaxConnections = 1);
        await using var first = await TestHost.StartAsync();
        await using var second = await TestHost.StartAsync();
        await using var member = await TestHost.StartAsync();
        foreach (var client in new[] { first, second, member })
            client.Knows(server);
        server.KeepConnected(member.PeerId, Multiaddr.Parse("/ip4/127.0.0.1/tcp/1")); // Kept, and not found there.

        await first.PingAsync(server.PeerId).InTimeAsync("the first connects");
        await Assert.ThrowsAnyAsync<Libp2pException>(() => second.ConnectAsync(server.PeerId).InTimeAsync("the second is refused"));
        await member.PingAsync(server.PeerId).InTimeAsync("the kept peer connects");

        await first.DisposeAsync();
        await Eventually.HoldsAsync(() => server.Connections.Count == 1, "the first is gone");
        await second.PingAsync(server.PeerId).InTimeAsync("the second takes its place");
    }

    [Fact]
    public async Task Active_handshakes_are_not_displaced_and_stalled_handshakes_time_out()
    {
        await using var server = await TestHost.StartAsync(options =>
        {
            options.Limits.MaxPendingHandshakes = 2;
            options.HandshakeTimeout = TimeSpan.FromSeconds(2);
        });
        server.ListenAddresses[0].TryGetTcpEndPoint(out var address);
        using var first = await ConnectAsync(address!);
        using var second = await ConnectAsync(address!);
        foreach (var socket in new[] { first, second })
        {
            // The server's answer shows that it has read the beginning.
            await socket.SendAsync("\u0013/multistream/1.0.0\n\u0006/none\n"u8.ToArray());
            await socket.ReceiveAsync(new byte[1]).InTimeAsync("the server answers");
        }

        using var third = await ConnectAsync(address!);

        Assert.Empty(await ReadToEndAsync(third)); // Refused: closed without a byte.
        await ReadToEndAsync(first); // Timed out.
        await ReadToEndAsync(second);
    }

    [Fact]
    public async Task A_dial_to_a_silent_endpoint_times_out()
    {
        using var silent = new TcpListener(IPAddress.Loopback, 0);
        silent.Start();
        await using var client = await TestHost.StartAsync(options => options.HandshakeTimeout = TimeSpan.FromMilliseconds(300));
        using var peer = PeerIdentity.Generate();
        client.AddressBook.Set(peer.PeerId, Multiaddr.FromTcp((IPEndPoint)silent.LocalEndpoint));

        var error = await Assert.ThrowsAsync<DialFailedException>(() => client.ConnectAsync(peer.PeerId).InTimeAsync("the dial times out"));

        Assert.IsType<HandshakeFailedException>(error.InnerException);
    }

    [Theory]
    [InlineData("GET / HTTP/1.1\r\nHost: a\r\n\r\n")]
    [InlineData("\u0013/multistream/1.0.0\n\u0007/noise\nGARBAGE-GARBAGE-GARBAGE-GARBAGE")]
    [InlineData("\u0013/multistream/1.0.0\n\u000b/plaintext\n")]
    [Trait("Takes", "medium")]
    public async Task A_remote_end_with_another_protocol_is_disconnected(string greeting)
    {
        await using var server = await TestHost.StartAsync(options => options.HandshakeTimeout = TimeSpan.FromSeconds(1));
        server.ListenAddresses[0].TryGetTcpEndPoint(out var address);
        using var socket = await ConnectAsync(address!);
        await socket.SendAsync(System.Text.Encoding.ASCII.GetBytes(greeting));

        await ReadToEndAsync(socket);
        Assert.Empty(server.Connections);
    }

    [Fact]
    public async Task Streams_beyond_the_limit_of_a_connection_are_reset()
    {
        await using var server = await TestHost.StartEchoAsync(options => options.Limits.MaxInboundStreamsPerConnection = 3);
        await using var client = await TestHost.StartAsync();
        client.Knows(server);
        var streams = new List<Libp2pStream>();
        for (var i = 0; i < 3; i++)
        {
            streams.Add(await client.NewStreamAsync(server.PeerId, TestHost.Echo));
            await streams[i].WaitForNegotiationAsync().InTimeAsync("the stream is served");
        }

        await using var refused = await client.NewStreamAsync(server.PeerId, TestHost.Echo);
        await Assert.ThrowsAsync<StreamResetException>(() => refused.Input.ReadAsync().InTimeAsync("the stream beyond the limit is reset"));
        foreach (var stream in streams)
            await stream.DisposeAsync();
    }

    [Fact]
    public async Task A_stream_without_a_protocol_proposal_is_reset()
    {
        await using var server = await TestHost.StartAsync(options => options.NegotiationTimeout = TimeSpan.FromMilliseconds(300));
        await using var client = await TestHost.StartAsync();
        client.Knows(server);
        await client.ConnectAsync(server.PeerId);

        // Half a proposal, and then nothing.
        var stream = await RawStream.OpenAsync(client, server.PeerId);
        await stream.Output.WriteAsync(new byte[] { 0x13, 0x2f });

        await Eventually.CancelledAsync("the server gives the stream up", stream.Closed);
        stream.Dispose();
    }

    private static async Task<Socket> ConnectAsync(EndPoint address)
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        await socket.ConnectAsync(address);
        return socket;
    }

    private static async Task<byte[]> ReadToEndAsync(Socket socket)
    {
        using var stream = new NetworkStream(socket);
        using var bytes = new MemoryStream();
        try
        {
            await stream.CopyToAsync(bytes).InTimeAsync("the server closes the connection");
        }
        catch (IOException)
        {
            // A reset is an end as well.
        }

        return bytes.ToArray();
    }
}
