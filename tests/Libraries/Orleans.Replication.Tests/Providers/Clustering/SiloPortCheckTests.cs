using System.Net;
using System.Net.Sockets;
using Orleans.Replication.Testing.Silos;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Providers.Clustering;

public sealed class SiloPortCheckTests
{
    private static CancellationToken Cancelled => TestContext.Current.CancellationToken;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Takes", "medium")]
    public async Task A_silo_refuses_the_port_of_another_before_it_writes_to_its_folder(bool listensEverywhere)
    {
        using var folder = new TestFolder();
        var (port, data) = (FreePorts.Take(1)[0], Path.Combine(folder.Sub("silo"), "data"));

        // Orleans opens its port like this.
        using var other = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        other.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.ReuseAddress, true);
        other.Bind(new IPEndPoint(IPAddress.Loopback, port));
        other.Listen();

        // Other silos can join this one. The later call of UseRaftClustering replaces the development clustering.
        using var host = TestHosts.Silo(silo => silo
            .FoundFreely()
            .UseLocalhostClustering()
            .ConfigureEndpoints(IPAddress.Loopback, port, gatewayPort: 0, listensEverywhere)
            .AddRaftReplication(options =>
            {
                options.DataDirectory = data;
                options.ListenAddresses.Add("/ip4/127.0.0.1/tcp/0");
            })
            .UseRaftClustering());

        var refusal = await Assert.ThrowsAsync<ReplicationConfigurationException>(() => host.StartAsync(Cancelled));

        Assert.Contains($":{port}, the silo port of this silo", refusal.Message, StringComparison.Ordinal);
        Assert.False(Directory.Exists(Path.Combine(data, "groups")));
    }
}
