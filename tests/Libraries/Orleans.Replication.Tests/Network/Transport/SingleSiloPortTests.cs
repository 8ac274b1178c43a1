using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Network.Transport;

/// <summary>The tool finds a single silo at port 4001. Other processes may have that port, so no test depends on getting it.</summary>
public sealed class SingleSiloPortTests
{
    private const string Token = "the admin token of a test";

    [Fact]
    public void Only_a_single_silo_with_an_operator_prefers_the_port_of_the_tool()
    {
        Assert.Equal(4001, HostSettings.PreferredPort(new() { AdminToken = Token }));
        Assert.Equal(4001, HostSettings.PreferredPort(new() { Administrators = { "an operator" } }));
        Assert.Null(HostSettings.PreferredPort(new()));
        Assert.Null(HostSettings.PreferredPort(new() { AdminToken = Token, ListenAddresses = ["/ip4/127.0.0.1/tcp/0"] }));
        Assert.Null(HostSettings.PreferredPort(new() { AdminToken = Token, JoinAddresses = { "a member" } }));
    }

    [Fact]
    public async Task Two_such_silos_start_on_different_ports_of_loopback()
    {
        using var folder = new TestFolder();
        await using var first = Create("first");
        await using var second = Create("second");
        string[] addresses = [await ListenAsync(first), await ListenAsync(second)];

        Assert.Distinct(addresses);
        Assert.All(addresses, address => Assert.StartsWith("/ip4/127.0.0.1/tcp/", address, StringComparison.Ordinal));

        Libp2pTransport Create(string name) => new(
            Options.Create(new RaftReplicationOptions { AdminToken = Token, DataDirectory = folder.Sub(name) }),
            NullLoggerFactory.Instance);
    }

    private static async Task<string> ListenAsync(Libp2pTransport transport)
    {
        await transport.StartAsync(_ => false, TestContext.Current.CancellationToken);
        return Assert.Single(transport.GetAddresses(transport.PeerId)).Split("/p2p/")[0];
    }
}
