using System.Collections.Concurrent;
using Orleans.Replication.Libp2p.Records;
using Orleans.Replication.Libp2p.Tests.Support;

namespace Orleans.Replication.Libp2p.Tests.Hosts;

public sealed class IdentifyTests
{
    private static readonly ProtocolId Late = new("/late/1.0.0");

    [Fact]
    public async Task Both_ends_of_a_new_connection_send_an_identify_request()
    {
        await using var server = await TestHost.StartEchoAsync(Asking);
        await using var client = await TestHost.StartAsync(options =>
        {
            Asking(options);
            (options.AgentVersion, options.ProtocolVersion) = ("test/1.2", "family/3");
        });
        await ConnectAsync(client, server);

        var (clients, servers) = (client.Connections.Single().RemoteInformation!, server.Connections.Single().RemoteInformation!);
        Assert.Contains(TestHost.Echo, clients.Protocols);
        Assert.Equal(("test/1.2", "family/3"), (servers.AgentVersion, servers.ProtocolVersion));
        Assert.Equal(client.PublicKey, servers.PublicKey);
    }

    [Fact]
    public async Task Identify_sends_a_signed_record_of_the_addresses()
    {
        await using var server = await TestHost.StartAsync(Asking);
        await using var client = await TestHost.StartAsync(Asking);
        await ConnectAsync(client, server);

        var record = client.Connections.Single().RemoteInformation!.PeerRecord!;
        Assert.Equal(server.PublicKey, record.PublicKey);
        Assert.Equal(server.ListenAddresses, record.Addresses);
        Assert.Equal(server.PeerRecord.Envelope.ToArray(), record.Envelope.ToArray());
        Assert.True(SignedPeerRecord.TryParse(record.Envelope.Span, out _));
    }

    [Fact]
    public async Task Each_end_learns_its_observed_address()
    {
        await using var server = await TestHost.StartAsync(Asking);
        await using var client = await TestHost.StartAsync(Asking);
        await ConnectAsync(client, server);

        Assert.Equal([server.Connections.Single().RemoteAddress], client.ObservedAddresses);
        Assert.Equal(server.ListenAddresses, server.ObservedAddresses);
    }

    [Fact]
    public async Task A_peer_that_has_dialled_this_host_can_be_dialled_back_while_it_is_connected()
    {
        await using var server = await TestHost.StartAsync(Asking);
        await using var client = await TestHost.StartAsync(Asking);
        await ConnectAsync(client, server);

        Assert.Equal(client.ListenAddresses, server.AddressBook.Get(client.PeerId));

        await client.DisposeAsync();
        await Eventually.HoldsAsync(() => server.AddressBook.Get(client.PeerId).Count == 0, "nothing is left behind by a stranger");
    }

    [Fact]
    public async Task A_kept_peer_that_has_moved_is_found_at_the_addresses_that_it_reported()
    {
        using var identity = PeerIdentity.Generate();
        await using var server = await TestHost.StartAsync(options =>
        {
            Asking(options);
            options.InitialReconnectDelay = options.MaxReconnectDelay = TimeSpan.FromMilliseconds(50);
        });
        server.KeepConnected(identity.PeerId, Multiaddr.Parse("/ip4/127.0.0.1/tcp/1")); // Where it was.

        await using var moved = await TestHost.StartAsync(options => options.Identity = identity);
        moved.Knows(server);
        await moved.ConnectAsync(server.PeerId).InTimeAsync("the peer announces itself from its new address");
        await Eventually.HoldsAsync(() => server.AddressBook.Get(identity.PeerId).Count == 2, "its new address is learned");
        await moved.DisconnectAsync(server.PeerId).InTimeAsync("the connection is closed");

        await Eventually.HoldsAsync(
            () => server.Connections is [{ Direction: ConnectionDirection.Outbound }], "the server has dialled the new address");
    }

    [Fact]
    public async Task Peers_are_informed_when_a_protocol_is_added_or_removed()
    {
        await using var server = await TestHost.StartEchoAsync(Asking);
        await using var client = await TestHost.StartAsync(Asking);
        await ConnectAsync(client, server);
        var told = client.Connections.Single();
        Assert.DoesNotContain(Late, told.RemoteInformation!.Protocols);

        server.SetStreamHandler(Late, TestHost.EchoAsync);
        await Eventually.HoldsAsync(() => told.RemoteInformation!.Protocols.Contains(Late), "the client is told of the new protocol");

        Assert.True(server.RemoveStreamHandler(TestHost.Echo));
        await Eventually.HoldsAsync(() => !told.RemoteInformation!.Protocols.Contains(TestHost.Echo), "the client is told of the end of the other");
        Assert.Equal("orleans-replication", told.RemoteInformation!.AgentVersion);
    }

    [Fact]
    public async Task Each_peer_is_informed_only_of_the_protocols_that_it_may_use()
    {
        await using var server = await TestHost.StartAsync(Asking);
        await using var member = await TestHost.StartAsync(Asking);
        await using var stranger = await TestHost.StartAsync(Asking);
        await ConnectAsync(member, server);
        await ConnectAsync(stranger, server);
        var strangersPushes = 0;
        stranger.PeerIdentified += _ => Interlocked.Increment(ref strangersPushes);

        server.SetStreamHandler(Late, TestHost.EchoAsync, new StreamHandlerOptions { AllowPeer = peer => peer == member.PeerId });

        await Eventually.HoldsAsync(() => member.Connections.Single().RemoteInformation!.Protocols.Contains(Late), "the member is told");
        await Eventually.HoldsAsync(() => Volatile.Read(ref strangersPushes) > 0, "the stranger is told something");
        Assert.DoesNotContain(Late, stranger.Connections.Single().RemoteInformation!.Protocols);
    }

    [Fact]
    public async Task A_peer_that_does_not_accept_pushes_does_not_delay_the_others()
    {
        await using var server = await TestHost.StartAsync(Asking);
        await using var deaf = await TestHost.StartAsync();
        await using var client = await TestHost.StartAsync(Asking);
        var taken = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        deaf.SetStreamHandler(new("/ipfs/id/push/1.0.0"), async (_, stop) =>
        {
            taken.TrySetResult();
            await Task.Delay(Timeout.InfiniteTimeSpan, stop); // Neither reads nor ends.
        });
        deaf.Knows(server);
        await deaf.ConnectAsync(server.PeerId).InTimeAsync("the deaf peer connects");
        await ConnectAsync(client, server);

        server.SetStreamHandler(Late, TestHost.EchoAsync);

        await taken.Task.InTimeAsync("the deaf peer has the push");
        await Eventually.HoldsAsync(() => client.Connections.Single().RemoteInformation!.Protocols.Contains(Late), "the other is told all the same");
    }

    [Fact]
    public async Task An_unspecified_listen_address_is_announced_as_the_addresses_of_the_machine()
    {
        await using var server = await TestHost.StartAsync(options => options.ListenAddresses.Add(Multiaddr.Parse("/ip4/0.0.0.0/tcp/0")));

        server.ListenAddresses[0].TryGetTcpEndPoint(out var endPoint);
        var port = ((System.Net.IPEndPoint)endPoint!).Port;
        Assert.Contains(Multiaddr.Parse($"/ip4/127.0.0.1/tcp/{port}"), server.AnnouncedAddresses);
        Assert.DoesNotContain(server.AnnouncedAddresses, address => address.ToString().Contains("0.0.0.0", StringComparison.Ordinal));
    }

    private static void Asking(Libp2pOptions options) => options.IdentifyOnConnect = true;

    /// <summary>Connects, and waits until those of the two that ask have been told.</summary>
    private static async Task ConnectAsync(Libp2pHost client, Libp2pHost server)
    {
        // The event comes last: a connection has the information before the address book has the addresses.
        var identified = new ConcurrentQueue<PeerId>();
        client.PeerIdentified += identified.Enqueue;
        server.PeerIdentified += identified.Enqueue;
        client.Knows(server);
        await client.ConnectAsync(server.PeerId).InTimeAsync("the client connects");
        await Eventually.HoldsAsync(
            () => identified.Contains(client.PeerId) && identified.Contains(server.PeerId), "both ends have described themselves");
    }
}
