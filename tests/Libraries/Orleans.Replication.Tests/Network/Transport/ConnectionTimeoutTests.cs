using Microsoft.Extensions.DependencyInjection;
using Orleans.Hosting;
using Orleans.Replication.Network.Transport;
using Orleans.Replication.Tests.Providers.Clustering;
using Orleans.Replication.Tests.Silos;

namespace Orleans.Replication.Tests.Network.Transport;

/// <summary>The time limits of the connections between silos.</summary>
public sealed class ConnectionTimeoutTests
{
    [Fact]
    [Trait("Takes", "long")]
    public async Task The_limits_follow_the_settings_of_a_running_group()
    {
        await using var cluster = await SiloCluster.CreateAsync(1, silo => silo.AddRaftReplication());
        var limits = ((Libp2pTransport)cluster.Services(0).GetRequiredService<ISiloTransport>()).Settings!;
        Assert.Equal(TimeSpan.FromSeconds(20), limits.NegotiationTimeout);

        await cluster.Services(0).GetRequiredService<IReplicationHost>().GetGroup(ReplicationGroups.Default).ChangeSettingsAsync(
            settings => settings with { MaxElectionTimeout = TimeSpan.FromSeconds(30) }, TestContext.Current.CancellationToken);

        await Wait.UntilAsync("the limits have risen", () => Task.FromResult(limits.HandshakeTimeout == TimeSpan.FromSeconds(50)));
        Assert.Equal((TimeSpan.FromMinutes(2), TimeSpan.FromSeconds(10)), (limits.KeptPeerTimeout, limits.DialTimeout));
    }
}
