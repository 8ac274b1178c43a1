using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Nethermind.Library;
using Orleans.Replication.Testing.Silos;
using Orleans.Replication.Tests.Network.Transport;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Nethermind.Tests;

public sealed class ToDefaultTransportTests : SiloTransportContract
{
    protected override ISiloTransport Create(RaftReplicationOptions options, bool isClient) =>
        isClient ? TransportTests.CreateNethermind(options) : CreateDefault(options);
}

public sealed class FromDefaultTransportTests : SiloTransportContract
{
    protected override ISiloTransport Create(RaftReplicationOptions options, bool isClient) =>
        isClient ? CreateDefault(options) : TransportTests.CreateNethermind(options);
}

/// <summary>The contract between two peers over the library, and what the package adds to the library.</summary>
public sealed class TransportTests : SiloTransportContract
{
    public static ISiloTransport CreateNethermind(RaftReplicationOptions options) => new NethermindTransport(
        Options.Create(options), Options.Create(new NethermindLibp2pOptions { NetworkIsTrusted = true }), NullLoggerFactory.Instance);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_silo_starts_only_if_the_library_verifies_peers_or_the_network_is_trusted(bool isTrusted)
    {
        using var folder = new TestFolder();
        var builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Configuration.AddInMemoryCollection([new("Orleans:NethermindLibp2p:NetworkIsTrusted", $"{isTrusted}")]);
        builder.UseOrleans(silo => silo
            .FoundFreely()
            .AddRaftReplication(options => options.DataDirectory = folder.Path)
            .UseRaftClustering()
            .UseLibp2pTransport()
            .UseNethermindLibp2p());
        using var host = builder.Build();

        if (!isTrusted && Stack.Version!.StartsWith("1.0.0-preview.51", StringComparison.Ordinal))
        {
            var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => host.StartAsync(Cancelled));
            Assert.Matches("1.0.0-preview.51.* does not verify its peers.*NetworkIsTrusted", error.Message);
            return;
        }

        await host.StartAsync(Cancelled);
        await using var other = CreateDefault(new() { DataDirectory = folder.Path });
        Assert.Equal(other.PeerId, Assert.IsType<NethermindTransport>(host.Services.GetRequiredService<ISiloTransport>()).PeerId);
        await host.StopAsync(Cancelled);
    }

    [Fact]
    public async Task A_relay_is_refused()
    {
        var error = await Assert.ThrowsAsync<ReplicationConfigurationException>(
            () => StartAsync("server", null, options => options.RelaysPeers = true));

        Assert.Contains("has no relays", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_silo_that_looks_for_others_at_an_IPv6_address_listens_there_too()
    {
        Assert.SkipUnless(
            NetworkInterface.GetAllNetworkInterfaces().SelectMany(network => network.GetIPProperties().UnicastAddresses)
                .Any(unicast => unicast.Address.Equals(IPAddress.IPv6Loopback)),
            "This machine has no IPv6.");
        var peer = await StartAsync("server", null, options => options.ListenAddresses = []);

        Assert.Equal(peer.Id, await peer.Transport.FindPeerAsync(new(IPAddress.IPv6Loopback, peer.Port), Cancelled));
    }

    [Fact]
    public async Task A_slow_reader_holds_its_writer_back()
    {
        var (client, server) = await ConnectedAsync();
        var (near, far) = await OpenAsync(client, server);
        long written = 0, consumed = 0;
        var writing = Task.Run(async () =>
        {
            for (var block = new byte[32 * 1024]; ; Interlocked.Add(ref written, block.Length))
                await near.Transport.Output.WriteAsync(block, Cancelled);
        });

        while (consumed < 8 << 20)
        {
            await ExchangeAsync(client, server); // Gives the writer time to run ahead.
            var buffer = (await far.Transport.Input.ReadAsync(Cancelled)).Buffer;
            var taken = buffer.Slice(0, Math.Min(buffer.Length, 16 * 1024));
            consumed += taken.Length;
            far.Transport.Input.AdvanceTo(taken.End);
            Assert.InRange(Interlocked.Read(ref written) - consumed, long.MinValue, 17 << 20);
        }

        far.Abort();
        await Assert.ThrowsAnyAsync<IOException>(() => writing);
    }

    [Fact]
    public async Task Streams_beyond_the_limit_are_refused_until_one_ends()
    {
        var (client, server) = await ConnectedAsync(options => options.Limits = new() { MaxInboundStreamsPerConnection = 3 });
        var open = new List<ConnectionContext>();
        await Wait.UntilAsync("three streams are open", async () => await TryOpenAsync() && open.Count == 3);

        Assert.False(await TryOpenAsync());
        open[0].Abort();
        Assert.True(await TryOpenAsync());

        async Task<bool> TryOpenAsync() =>
            await Record.ExceptionAsync(async () => open.Add(await client.Transport.ConnectAsync(server.Id, Protocol, Cancelled))) is null;
    }

    [Fact]
    public async Task The_addresses_that_a_peer_reports_are_known_while_it_is_connected()
    {
        var (client, server) = await ConnectedAsync();
        await UntilAsync("they are known", () => server.Transport.GetAddresses(client.Id).Contains(client.Address));

        await client.DisposeAsync();

        await UntilAsync("they are forgotten", () => server.Transport.GetAddresses(client.Id).Count == 0);
    }

    [Fact]
    public async Task The_connection_of_a_silent_peer_is_closed()
    {
        var server = await StartAsync("server");
        var client = await StartAsync("client", null, options => options.KeepAliveInterval = TimeSpan.FromSeconds(1));
        using var link = new TcpListener(IPAddress.Loopback, FreePorts.Take(1)[0]);
        link.Start();
        var finding = client.Transport.FindPeerAsync((IPEndPoint)link.LocalEndpoint, Cancelled).AsTask();
        using var near = await link.AcceptTcpClientAsync(Cancelled);
        using var far = new TcpClient();
        await far.ConnectAsync(IPAddress.Loopback, server.Port, Cancelled);
        using var cut = new CancellationTokenSource();
        var copying = Task.WhenAll(
            near.GetStream().CopyToAsync(far.GetStream(), cut.Token), far.GetStream().CopyToAsync(near.GetStream(), cut.Token));
        Assert.Equal(server.Id, await finding);

        await cut.CancelAsync();
        await copying.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);

        Assert.True(client.Transport.IsConnected(server.Id));
        await UntilAsync("it is closed", () => !client.Transport.IsConnected(server.Id));
    }

    [Theory]
    [InlineData("474554202F20485454502F312E310D0A486F73743A206C6F63616C686F73740D0A0D0A")]
    [InlineData("FFFFFFFF07")]
    [InlineData("132F6D756C746973747265616D2F312E302E300A072F6E6F6973650AFFFF")]
    [InlineData("132F6D756C746973747265616D2F312E302E300A072F6E6F6973650A0003010203")]
    public async Task A_malformed_handshake_closes_only_its_connection(string hex)
    {
        var (client, server) = await ConnectedAsync();
        using var other = new TcpClient();
        await other.ConnectAsync(IPAddress.Loopback, server.Port, Cancelled);

        await other.GetStream().WriteAsync(Convert.FromHexString(hex), Cancelled);

        Assert.True(await Record.ExceptionAsync(() => other.GetStream().CopyToAsync(Stream.Null, Cancelled)) is null or IOException);
        await ExchangeAsync(client, server);
        Assert.Equal([$"+{client.Id}"], server.Events);
    }

    protected override ISiloTransport Create(RaftReplicationOptions options, bool isClient) => CreateNethermind(options);
}
