using System.Net;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Time.Testing;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Swarm;

namespace Orleans.Replication.Libp2p.Tests.Swarm;

public sealed class PendingHandshakesTests : IDisposable
{
    private readonly FakeTimeProvider _time = new();
    private readonly Libp2pMetrics _metrics = new(null);
    private readonly PendingHandshakes _handshakes;

    public PendingHandshakesTests() => _handshakes = new PendingHandshakes(new SwarmContext(
        new Libp2pOptions { Limits = { MaxPendingHandshakes = 4, MaxPendingHandshakesPerAddress = 2 } }, NullLoggerFactory.Instance, _time, _metrics));

    public void Dispose() => _metrics.Dispose();

    [Fact]
    public void An_address_at_its_limit_displaces_its_own_oldest_connection()
    {
        var other = Enter("192.0.2.1");
        var first = Enter("192.0.2.2");
        var second = Enter("192.0.2.2");
        var third = Enter("192.0.2.2");

        Assert.Equal([false, true, false, false], Gone(other, first, second, third));
    }

    [Fact]
    public void Addresses_with_the_same_IPv6_prefix_share_a_limit()
    {
        var (first, second, third) = (Enter("2001:db8::1"), Enter("2001:db8::2"), Enter("2001:db8::3:4"));

        Assert.Equal([true, false, false], Gone(first, second, third));
    }

    [Fact]
    public void At_the_total_limit_the_oldest_silent_connection_is_displaced_whatever_its_address()
    {
        var talking = Enter("192.0.2.1");
        talking!.HasSent = true;
        var others = Enumerable.Range(2, 4).Select(i => Enter($"192.0.2.{i}")).ToArray();

        Assert.Equal([false, true, false, false, false], Gone([talking, .. others]));
    }

    [Fact]
    public void An_active_handshake_is_not_displaced_before_it_is_slow()
    {
        var (first, second) = (Enter("192.0.2.1"), Enter("192.0.2.1"));
        (first!.HasSent, second!.HasSent) = (true, true);

        Assert.Null(Enter("192.0.2.1"));
        _time.Advance(PendingHandshakes.SlowAfter);
        Assert.NotNull(Enter("192.0.2.1"));

        Assert.Equal([true, false], Gone(first, second));
    }

    [Fact]
    public void Connections_from_addresses_of_kept_peers_are_counted_separately()
    {
        var member = _handshakes.TryEnter(IPAddress.Parse("192.0.2.1"), isKept: true);
        for (var i = 0; i < 100; i++)
            Enter($"198.51.100.{i}");

        Assert.Equal([false], Gone(member));
    }

    [Fact]
    public void A_handshake_that_has_ended_no_longer_counts()
    {
        var first = Enter("192.0.2.1");
        Enter("192.0.2.1")!.Dispose();
        var third = Enter("192.0.2.1");

        Assert.Equal([false, false], Gone(first, third));
    }

    [Theory]
    [InlineData("192.0.2.7", "192.0.2.7")]
    [InlineData("::ffff:192.0.2.7", "192.0.2.7")]
    [InlineData("2001:db8:1:2:3:4:5:6", "2001:db8:1:2::")]
    [InlineData("127.0.0.1", null)]
    [InlineData("::1", null)]
    public void Limits_apply_to_an_IPv4_address_or_an_IPv6_prefix(string address, string? network) =>
        Assert.Equal(network, RemoteNetwork.Of(IPAddress.Parse(address))?.ToString());

    private static IEnumerable<bool> Gone(params PendingHandshake?[] handshakes) => handshakes.Select(handshake => handshake!.GaveWay.IsCancellationRequested);

    private PendingHandshake? Enter(string address) => _handshakes.TryEnter(IPAddress.Parse(address), isKept: false);
}
