using System.Net;
using Orleans.Replication.Libp2p.Tests.Support;

namespace Orleans.Replication.Libp2p.Tests.Hosts;

public sealed class NamingTests : IAsyncLifetime
{
    private readonly NameServer _names = new();
    private Libp2pHost _server = null!;
    private Libp2pHost _client = null!;

    public NamingTests() => Assert.SkipWhen(OperatingSystem.IsWindows(), "Windows asks DNS servers only on port 53.");

    public async ValueTask InitializeAsync()
    {
        _server = await TestHost.StartAsync();
        _client = await TestHost.StartAsync(options => options.NameServers.Add(_names.EndPoint));
    }

    public async ValueTask DisposeAsync()
    {
        await _client.DisposeAsync();
        await _server.DisposeAsync();
        await _names.DisposeAsync();
    }

    [Theory]
    [InlineData("dns")]
    [InlineData("dns4")]
    public async Task A_name_is_resolved_to_its_addresses(string kind)
    {
        _names.SetAddresses("peer.test", IPAddress.Loopback);

        var connection = await ConnectAsync($"/{kind}/peer.test/tcp/{Port(_server)}");

        Assert.Equal(_server.ListenAddresses[0], connection.RemoteAddress);
    }

    [Fact]
    public async Task A_dnsaddr_is_resolved_also_through_other_names()
    {
        using var other = PeerIdentity.Generate();
        _names.SetAddresses("peer.test", IPAddress.Loopback);
        _names.SetTexts("_dnsaddr.cluster.test", "v=spf1 -all", "dnsaddr=/dnsaddr/first.test", $"dnsaddr=/ip4/127.0.0.1/tcp/1/p2p/{other.PeerId}", "dnsaddr=nonsense");
        _names.SetTexts("_dnsaddr.first.test", $"dnsaddr=/dns4/peer.test/tcp/{Port(_server)}/p2p/{_server.PeerId}");

        var connection = await ConnectAsync("/dnsaddr/cluster.test");

        Assert.Equal(_server.ListenAddresses[0], connection.RemoteAddress);
    }

    [Fact]
    public async Task A_dial_waits_for_a_name_that_takes_longer_than_the_dial_timeout()
    {
        var time = new Microsoft.Extensions.Time.Testing.FakeTimeProvider();
        var answering = new TaskCompletionSource();
        _names.SetAddresses("peer.test", IPAddress.Loopback);
        _names.Delay = answering.Task;
        await using var client = await TestHost.StartAsync(options => options.NameServers.Add(_names.EndPoint), time: time);

        var dial = client.ConnectAsync(Multiaddr.Parse($"/dns4/peer.test/tcp/{Port(_server)}/p2p/{_server.PeerId}"));
        await _names.FirstQuery.InTimeAsync("the query arrives");
        time.Advance(TimeSpan.FromSeconds(30));
        answering.SetResult();

        Assert.Equal(_server.PeerId, (await dial.InTimeAsync("the dial ends")).RemotePeer);
    }

    [Fact]
    public async Task A_name_is_resolved_again_for_every_dial()
    {
        _names.SetTexts("_dnsaddr.cluster.test", "dnsaddr=/ip4/127.0.0.1/tcp/1");
        await Assert.ThrowsAsync<DialFailedException>(() => ConnectAsync("/dnsaddr/cluster.test"));

        _names.SetTexts("_dnsaddr.cluster.test", $"dnsaddr={_server.AddressOf()}");

        Assert.Equal(_server.PeerId, (await ConnectAsync("/dnsaddr/cluster.test")).RemotePeer);
    }

    [Fact]
    public async Task A_name_without_an_address_or_with_a_loop_fails_with_a_typed_error()
    {
        _names.SetTexts("_dnsaddr.circle.test", "dnsaddr=/dnsaddr/circle.test", "dnsaddr=/dnsaddr/circle.test");

        var circle = await Assert.ThrowsAsync<DialFailedException>(() => ConnectAsync("/dnsaddr/circle.test"));
        Assert.Contains("/dnsaddr/circle.test", circle.Message, StringComparison.Ordinal);
        Assert.InRange(_names.Queries, 1, 32);

        _client.AddressBook.Remove(_server.PeerId);
        var nowhere = await Assert.ThrowsAsync<DialFailedException>(() => ConnectAsync("/dns4/nobody.test/tcp/1"));
        Assert.Contains("/dns4/nobody.test", nowhere.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_name_that_cannot_be_resolved_does_not_prevent_a_dial_to_another_address()
    {
        _client.AddressBook.Set(_server.PeerId, Multiaddr.Parse("/dns4/nobody.test/tcp/1"), _server.ListenAddresses[0]);

        Assert.Equal(_server.PeerId, (await _client.ConnectAsync(_server.PeerId).InTimeAsync("the dial ends")).RemotePeer);
    }

    private static int Port(Libp2pHost host) =>
        host.ListenAddresses[0].TryGetTcpEndPoint(out var endPoint) ? ((IPEndPoint)endPoint).Port : throw new InvalidOperationException("The host does not listen.");

    private Task<Libp2pConnection> ConnectAsync(string address) =>
        _client.ConnectAsync(Multiaddr.Parse($"{address}/p2p/{_server.PeerId}")).InTimeAsync("the dial ends");
}
