using System.Buffers;
using System.Collections.Concurrent;
using System.Net;
using System.Threading.Channels;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Testing.Silos;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Network.Transport;

/// <summary>The rules of <see cref="ISiloTransport"/>. Each transport derives a class from this one.</summary>
public abstract class SiloTransportContract : IAsyncDisposable
{
    protected const string Protocol = "/contract/1.0.0";

    private readonly TestFolder _folder = new();
    private readonly List<Peer> _peers = [];
    private readonly CancellationTokenSource _limit = new(TimeSpan.FromMinutes(2));

    protected CancellationToken Cancelled => _limit.Token;

    /// <summary>False for a transport that keeps the default <see cref="ISiloTransport.FindPeerAsync"/>.</summary>
    protected virtual bool FindsPeers => true;

    public async ValueTask DisposeAsync()
    {
        foreach (var peer in _peers)
            await peer.DisposeAsync();
        _folder.Dispose();
        _limit.Dispose();
        GC.SuppressFinalize(this);
    }

    [Fact]
    public async Task Each_direction_carries_all_bytes_in_order_and_ends_on_its_own()
    {
        var (client, server) = await ConnectedAsync();
        var (near, far) = await OpenAsync(client, server);
        var (request, response) = (Bytes(700_001), Bytes(600_003));

        var reading = ReadToEndAsync(far);
        await WriteAndEndAsync(near, request);
        AssertSame(request, await reading);
        Assert.False(near.ConnectionClosed.IsCancellationRequested || far.ConnectionClosed.IsCancellationRequested);

        reading = ReadToEndAsync(near);
        await WriteAndEndAsync(far, response);
        AssertSame(response, await reading);
        await near.Transport.Input.CompleteAsync();
        await far.Transport.Input.CompleteAsync();
        await ClosedAsync(near, far);
    }

    [Fact]
    public async Task A_stream_that_is_not_read_does_not_block_others()
    {
        var (client, server) = await ConnectedAsync();
        var (near, far) = await OpenAsync(client, server);
        var bytes = Bytes(1_000_000);
        var writing = WriteAndEndAsync(near, bytes);

        await ExchangeAsync(client, server);

        AssertSame(bytes, await ReadToEndAsync(far));
        await writing;
    }

    [Fact]
    public async Task Concurrent_streams_keep_their_bytes_apart()
    {
        var (client, server) = await ConnectedAsync();

        await Task.WhenAll(Enumerable.Range(1, 24).SelectMany(i => (Task[])[AskAsync(Bytes(i * 100)), EchoAsync()]));

        async Task AskAsync(byte[] bytes)
        {
            await using var stream = await client.Transport.ConnectAsync(server.Id, Protocol, Cancelled);
            await WriteAndEndAsync(stream, bytes);
            AssertSame(bytes, await ReadToEndAsync(stream));
        }

        async Task EchoAsync()
        {
            var served = await server.Streams.Reader.ReadAsync(Cancelled);
            await WriteAndEndAsync(served.Stream, await ReadToEndAsync(served.Stream));
            served.Done.SetResult();
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task After_an_abort_the_reads_and_writes_of_the_peer_throw(bool byOpener)
    {
        var (client, server) = await ConnectedAsync();
        var (near, far) = await OpenAsync(client, server);

        (byOpener ? near : far).Abort();

        await AssertFailedAsync(byOpener ? far : near);
        await ClosedAsync(near, far);
        await ExchangeAsync(client, server);
    }

    [Fact]
    public async Task The_end_of_a_handler_sends_what_it_has_written_and_closes_the_stream()
    {
        var (client, server) = await ConnectedAsync();
        await using var near = await client.Transport.ConnectAsync(server.Id, Protocol, Cancelled);
        await WriteAndEndAsync(near, [1]);
        var served = await server.Streams.Reader.ReadAsync(Cancelled);
        await ReadToEndAsync(served.Stream);
        var (bytes, reading) = (Bytes(500_000), ReadToEndAsync(near));

        await served.Stream.Transport.Output.WriteAsync(bytes, Cancelled);
        served.Done.SetResult();

        AssertSame(bytes, await reading);
        await ClosedAsync(served.Stream);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_closed_connection_fails_its_streams_and_is_reported(bool isDisposed)
    {
        var (client, server) = await ConnectedAsync();
        var (near, far) = await OpenAsync(client, server);
        client.Transport.StopKeepingConnected(server.Id);

        // A transport may wait for its handlers.
        var closing = isDisposed ? server.Transport.DisposeAsync().AsTask() : server.Transport.DisconnectAsync(client.Id);

        await AssertFailedAsync(near);
        await ClosedAsync(near, far);
        await server.DisposeAsync();
        await closing;
        await UntilAsync("the loss is reported", () => client.Events.Count == 2);
        Assert.Equal([$"+{server.Id}", $"-{server.Id}"], client.Events);
        Assert.False(client.Transport.IsConnected(server.Id));
    }

    [Fact]
    public async Task A_protocol_exists_only_while_it_is_served_and_allowed()
    {
        var (client, server) = await ConnectedAsync();
        await AssertRefusedAsync(client, server.Id, "/other/1.0.0");

        server.AllowsStreams = false;
        await AssertRefusedAsync(client, server.Id, Protocol);
        Assert.Equal(0, server.Streams.Reader.Count);

        server.AllowsStreams = true;
        await ExchangeAsync(client, server);
    }

    [Fact]
    public async Task A_refused_peer_is_not_reported_and_connects_when_it_is_allowed()
    {
        var (client, server) = (await StartAsync("client"), await StartAsync("server"));
        server.AllowsPeers = false;
        client.Transport.KeepConnected(server.Id, [server.Address]);

        await AssertRefusedAsync(client, server.Id, Protocol);
        await UntilAsync("it was asked", () => server.Asked.Contains(client.Id));
        Assert.Empty(server.Events);
        Assert.Equal(0, server.Streams.Reader.Count);

        server.AllowsPeers = true;
        await UntilAsync("it is connected", () => server.Transport.IsConnected(client.Id) && client.Transport.IsConnected(server.Id));
        await ExchangeAsync(client, server);
    }

    [Fact]
    public async Task No_stream_opens_to_an_unknown_peer_or_to_another_one_at_its_address()
    {
        var (client, server, absent) = (await StartAsync("client"), await StartAsync("server"), Add("absent", FreePort()));
        Assert.Empty(client.Transport.GetAddresses(absent.Id));
        await AssertRefusedAsync(client, absent.Id, Protocol);

        client.Transport.KeepConnected(absent.Id, [server.Address.Replace(server.Id, absent.Id, StringComparison.Ordinal)]);

        await AssertRefusedAsync(client, absent.Id, Protocol);
        Assert.Empty(client.Events);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_kept_peer_is_connected_again_after_its_restart(bool moves)
    {
        var (client, server) = await ConnectedAsync();
        await server.DisposeAsync();
        await UntilAsync("it is lost", () => !client.Transport.IsConnected(server.Id));
        await AssertRefusedAsync(client, server.Id, Protocol);

        var restarted = await StartAsync("server", moves ? null : server.Port);
        client.Transport.KeepConnected(server.Id, moves ? [restarted.Address] : []);

        Assert.Equal(server.Id, restarted.Id);
        await UntilAsync("it is back", () => client.Transport.IsConnected(server.Id));
        Assert.Equal(restarted.Address, client.Transport.GetAddresses(server.Id)[0]);
        await ExchangeAsync(client, restarted);
    }

    [Fact]
    public async Task A_peer_that_is_no_longer_kept_is_not_dialled_again()
    {
        var (client, server) = await ConnectedAsync();
        var kept = await StartAsync("kept");
        client.Transport.KeepConnected(kept.Id, [kept.Address]);
        client.Transport.StopKeepingConnected(server.Id);
        await server.Transport.DisconnectAsync(client.Id);
        await UntilAsync("the loss is reported", () => server.Events.Count >= 2);

        // The returns of the kept peer take longer than one of the other peer would.
        for (var round = 0; round < 3; round++)
        {
            await UntilAsync("the kept peer returns", () => kept.Events.Count == (2 * round) + 1);
            await kept.Transport.DisconnectAsync(client.Id);
        }

        Assert.Equal([$"+{client.Id}", $"-{client.Id}"], server.Events);
    }

    [Fact]
    public async Task Two_peers_that_dial_each_other_both_open_streams()
    {
        var (one, other) = (await StartAsync("client"), await StartAsync("server"));

        one.Transport.KeepConnected(other.Id, [other.Address]);
        other.Transport.KeepConnected(one.Id, [one.Address]);

        await UntilAsync("they are connected", () => one.Transport.IsConnected(other.Id) && other.Transport.IsConnected(one.Id));
        await ExchangeAsync(one, other);
        await ExchangeAsync(other, one);
    }

    [Fact]
    public async Task An_endpoint_leads_to_the_id_of_its_peer_unless_the_transport_refuses_discovery()
    {
        var (client, server) = (await StartAsync("client"), await StartAsync("server"));
        if (!FindsPeers)
        {
            await Assert.ThrowsAsync<ReplicationConfigurationException>(() => FindAsync(server.Port));
            return;
        }

        Assert.Equal(server.Id, await FindAsync(server.Port));
        await ExchangeAsync(client, server);
        Assert.Equal(client.Id, await FindAsync(client.Port));
        await Assert.ThrowsAnyAsync<IOException>(() => FindAsync(FreePort()));

        async Task<string> FindAsync(int port) => await client.Transport.FindPeerAsync(new(IPAddress.Loopback, port), Cancelled);
    }

    [Fact]
    public async Task A_cancelled_call_opens_no_stream()
    {
        var (client, server) = await ConnectedAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            async () => await client.Transport.ConnectAsync(server.Id, Protocol, new CancellationToken(canceled: true)));

        await ExchangeAsync(client, server);
        Assert.Equal(0, server.Streams.Reader.Count);
    }

    [Fact]
    public async Task A_transport_reports_its_address_and_a_second_one_cannot_start_there()
    {
        var first = await StartAsync("server");

        Assert.Equal([first.Address], first.Transport.GetAddresses(first.Id));
        await Assert.ThrowsAsync<ReplicationConfigurationException>(() => StartAsync("client", first.Port));
    }

    /// <summary>Creates a transport with the <c>identity.key</c> of the data folder, and the one listen address.</summary>
    /// <param name="options">The options of its silo.</param>
    /// <param name="isClient">True for the peer that dials and opens the streams in most tests.</param>
    protected abstract ISiloTransport Create(RaftReplicationOptions options, bool isClient);

    protected static ISiloTransport CreateDefault(RaftReplicationOptions options) =>
        new Libp2pTransport(Options.Create(options), NullLoggerFactory.Instance);

    protected static Task UntilAsync(string what, Func<bool> condition) => Wait.UntilAsync(what, () => Task.FromResult(condition()));

    protected async Task<Peer> StartAsync(string name, int? port = null, Action<RaftReplicationOptions>? configure = null)
    {
        var peer = Add(name, port ?? FreePort(), configure);
        await peer.StartAsync(Cancelled);
        return peer;
    }

    protected async Task<(Peer Client, Peer Server)> ConnectedAsync(Action<RaftReplicationOptions>? configure = null)
    {
        var (client, server) = (await StartAsync("client", null, configure), await StartAsync("server", null, configure));
        client.Transport.KeepConnected(server.Id, [server.Address]);
        await UntilAsync("they are connected", () => !client.Events.IsEmpty && !server.Events.IsEmpty);
        return (client, server);
    }

    /// <summary>Opens a stream and sends a byte over it, because a transport may announce a stream only with its data.</summary>
    protected async Task<(ConnectionContext Near, ConnectionContext Far)> OpenAsync(Peer from, Peer to)
    {
        var near = await from.Transport.ConnectAsync(to.Id, Protocol, Cancelled);
        await near.Transport.Output.WriteAsync(new byte[1], Cancelled);
        var served = await to.Streams.Reader.ReadAsync(Cancelled);
        Assert.Equal((from.Id, true), (served.Peer, served.WasReported));
        served.Stream.Transport.Input.AdvanceTo((await served.Stream.Transport.Input.ReadAsync(Cancelled)).Buffer.End);
        return (near, served.Stream);
    }

    protected async Task ExchangeAsync(Peer from, Peer to)
    {
        var (near, far) = await OpenAsync(from, to);
        await WriteAndEndAsync(far, [1, 2, 3]);
        Assert.Equal([1, 2, 3], await ReadToEndAsync(near));
        await near.DisposeAsync();
    }

    /// <summary>The first read may report the refusal.</summary>
    protected Task AssertRefusedAsync(Peer from, string peer, string protocol) => Assert.ThrowsAnyAsync<IOException>(async () =>
    {
        await using var stream = await from.Transport.ConnectAsync(peer, protocol, Cancelled);
        await stream.Transport.Output.WriteAsync(new byte[1], Cancelled);
        await stream.Transport.Input.ReadAsync(Cancelled);
    });

    protected async Task AssertFailedAsync(ConnectionContext stream)
    {
        await Assert.ThrowsAnyAsync<IOException>(() => ReadToEndAsync(stream));
        await ClosedAsync(stream);
        await Assert.ThrowsAnyAsync<IOException>(async () => await stream.Transport.Output.WriteAsync(new byte[1], Cancelled));
    }

    private static int FreePort() => FreePorts.Take(1)[0];

    private static byte[] Bytes(int count)
    {
        var bytes = new byte[count];
        new Random(count).NextBytes(bytes);
        return bytes;
    }

    private static void AssertSame(byte[] sent, byte[] received) =>
        Assert.True(sent.AsSpan().SequenceEqual(received), $"{received.Length} bytes arrived, and are not the {sent.Length} that were sent.");

    private static Task ClosedAsync(params ConnectionContext[] streams) =>
        UntilAsync("the stream is closed", () => streams.All(stream => stream.ConnectionClosed.IsCancellationRequested));

    private Peer Add(string name, int port, Action<RaftReplicationOptions>? configure = null)
    {
        // Only a silo with Discovery dials peers that it does not know.
        var options = new RaftReplicationOptions
        {
            DataDirectory = _folder.Sub(name),
            ListenAddresses = [$"/ip4/127.0.0.1/tcp/{port}"],
            Discovery = [$"127.0.0.1:{port}"],
        };
        configure?.Invoke(options);
        _peers.Add(new Peer(Create(options, name == "client"), port));
        return _peers[^1];
    }

    private async Task WriteAndEndAsync(ConnectionContext stream, byte[] bytes)
    {
        await stream.Transport.Output.WriteAsync(bytes, Cancelled);
        await stream.Transport.Output.CompleteAsync();
    }

    /// <summary>Consumes nothing before the end, as a silo does with a large message.</summary>
    private async Task<byte[]> ReadToEndAsync(ConnectionContext stream)
    {
        while (true)
        {
            var read = await stream.Transport.Input.ReadAsync(Cancelled);
            var bytes = read.IsCompleted ? read.Buffer.ToArray() : null;
            stream.Transport.Input.AdvanceTo(read.IsCompleted ? read.Buffer.End : read.Buffer.Start, read.Buffer.End);
            if (bytes is not null)
                return bytes;
        }
    }

    /// <summary>A stream whose handler runs until <see cref="Done"/> is set, or its peer is disposed of.</summary>
    protected sealed record Served(string Peer, ConnectionContext Stream, bool WasReported, TaskCompletionSource Done);

    /// <summary>A transport, and what it has reported.</summary>
    protected sealed class Peer(ISiloTransport transport, int port) : IAsyncDisposable
    {
        private readonly TaskCompletionSource _disposed = new(TaskCreationOptions.RunContinuationsAsynchronously);

        public ISiloTransport Transport => transport;

        public int Port => port;

        public string Id { get; } = transport.PeerId;

        public string Address => $"/ip4/127.0.0.1/tcp/{port}/p2p/{Id}";

        public bool AllowsPeers { get; set; } = true;

        public bool AllowsStreams { get; set; } = true;

        public ConcurrentQueue<string> Events { get; } = new();

        public ConcurrentQueue<string> Asked { get; } = new();

        public Channel<Served> Streams { get; } = Channel.CreateUnbounded<Served>();

        public Task StartAsync(CancellationToken cancellationToken)
        {
            transport.PeerConnected += peer => Events.Enqueue($"+{peer}");
            transport.PeerDisconnected += peer => Events.Enqueue($"-{peer}");
            transport.Serve(Protocol, _ => AllowsStreams, ServeAsync);
            return transport.StartAsync(Allow, cancellationToken);
        }

        public ValueTask DisposeAsync()
        {
            _disposed.TrySetResult();
            return transport.DisposeAsync();
        }

        private bool Allow(string peer)
        {
            var isAllowed = AllowsPeers;
            Asked.Enqueue(peer);
            return isAllowed;
        }

        private async Task ServeAsync(string peer, ConnectionContext stream)
        {
            var served = new Served(peer, stream, Events.Contains($"+{peer}"), new(TaskCreationOptions.RunContinuationsAsynchronously));
            Streams.Writer.TryWrite(served);
            await Task.WhenAny(served.Done.Task, _disposed.Task);
        }
    }
}
