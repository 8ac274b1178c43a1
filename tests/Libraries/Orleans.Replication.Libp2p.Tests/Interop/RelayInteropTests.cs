using System.Text.Json.Nodes;
using Orleans.Replication.Libp2p.Tests.Support;

namespace Orleans.Replication.Libp2p.Tests.Interop;

/// <summary>Circuit relay v2 with js-libp2p: as the relay of two of our hosts, and as the peers behind our relay.</summary>
[Collection(JsLibp2pCollection.Name)]
public sealed class RelayInteropTests(JsPeer js) : IAsyncLifetime
{
    private static readonly Multiaddr Circuit = Multiaddr.Parse("/p2p-circuit");
    private readonly List<Libp2pHost> _hosts = [];

    public ValueTask InitializeAsync()
    {
        js.Require();
        return ValueTask.CompletedTask;
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var host in _hosts)
            await host.DisposeAsync();
    }

    [Fact]
    public async Task Js_relays_for_two_of_our_hosts()
    {
        var relay = await js.StartAsync("relay-unlimited", new JsonObject { ["relay"] = "unlimited" });
        var target = await StartBehindAsync(relay);
        var client = await StartBehindAsync(relay);

        var connection = await client.ConnectAsync(target.AddressOf()).InTimeAsync("js connects the two hosts");
        await EchoAsync(client, target.PeerId, 1_000_000);
        await EchoAsync(target, client.PeerId, 1_000_000);

        Assert.True(connection.IsRelayed);
        Assert.Null(connection.RelayLimits);
    }

    [Fact]
    public async Task The_limits_of_js_as_a_relay_are_known_to_both_hosts_and_a_new_connection_follows()
    {
        var relay = await js.StartAsync("relay-limited", new JsonObject { ["relay"] = "limited" });
        var target = await StartBehindAsync(relay);
        var client = await StartBehindAsync(relay);

        var connection = await client.ConnectAsync(target.AddressOf()).InTimeAsync("js connects the two hosts");
        Assert.Equal(128 * 1024, connection.RelayLimits?.Bytes);
        await Eventually.HoldsAsync(() => target.IsConnected(client.PeerId), "the target has accepted the connection");
        Assert.Equal(128 * 1024, target.Connections.Single(c => c.RemotePeer == client.PeerId).RelayLimits?.Bytes);
        await Assert.ThrowsAnyAsync<IOException>(() => EchoAsync(client, target.PeerId, 1_000_000));
        await Eventually.CancelledAsync("js ends the connection at its limit", connection.Closed);

        await EchoAsync(client, target.PeerId, 1_000);
    }

    [Fact]
    public async Task Our_host_relays_for_two_js_peers()
    {
        var relay = await StartAsync(options => options.RelayServer = new());
        var address = relay.AddressOf().Encapsulate(Circuit);
        var target = await js.StartAsync($"target-{relay.PeerId}", new JsonObject { ["listen"] = address.ToString() });
        await js.StartAsync($"client-{relay.PeerId}", []);

        var echoed = await js.DoAsync("echo", target, new() { ["node"] = $"client-{relay.PeerId}", ["bytes"] = 1_000_000, ["streams"] = 3 });

        Assert.Equal(0, echoed["mismatches"]!.GetValue<int>());
        Assert.Equal(address, target.WithoutPeerId());
        Assert.Equal(2, relay.Connections.Count);
    }

    [Fact]
    public async Task A_js_peer_and_our_host_reach_each_other_through_our_relay()
    {
        var relay = await StartAsync(options => options.RelayServer = new());
        var target = await js.StartAsync($"target-{relay.PeerId}", new JsonObject { ["listen"] = relay.AddressOf().Encapsulate(Circuit).ToString() });
        var host = await StartBehindAsync(relay.AddressOf());

        var echoed = await js.DoAsync("echo", host.AddressOf(), new() { ["node"] = $"target-{relay.PeerId}", ["bytes"] = 1_000_000 });
        Assert.Equal(0, echoed["mismatches"]!.GetValue<int>());
        await host.DisconnectAsync(target.PeerId!.Value).InTimeAsync("the connection ends");
        await host.ConnectAsync(target).InTimeAsync("js is dialled through the relay");
        await EchoAsync(host, target.PeerId!.Value, 1_000_000);
    }

    private static async Task EchoAsync(Libp2pHost from, PeerId to, int bytes)
    {
        var sent = new byte[bytes];
        Random.Shared.NextBytes(sent);
        await using var stream = await from.NewStreamAsync(to, TestHost.Echo).InTimeAsync("a stream opens");
        var reading = stream.Input.ReadToEndAsync();
        await stream.Output.WriteAsync(sent).InTimeAsync("everything is sent");
        await stream.CloseWriteAsync().InTimeAsync("the end is sent");
        Assert.Equal(sent, await reading);
    }

    private async Task<Libp2pHost> StartBehindAsync(Multiaddr relay)
    {
        var address = relay.Encapsulate(Circuit);
        var host = await StartAsync(options => options.ListenAddresses.Add(address));
        await Eventually.HoldsAsync(() => host.ListenAddresses.Contains(address), "the relay has a reservation");
        return host;
    }

    private async Task<Libp2pHost> StartAsync(Action<Libp2pOptions> configure)
    {
        var host = await TestHost.StartEchoAsync(configure);
        _hosts.Add(host);
        return host;
    }
}
