using Orleans.Configuration;
using Orleans.Replication.Model;

namespace Orleans.Replication.Tests.Network.Transport;

public sealed class Libp2pTransportContractTests : SiloTransportContract
{
    protected override ISiloTransport Create(RaftReplicationOptions options, bool isClient) => CreateDefault(options);
}

[Trait("Takes", "long")]
public sealed class TcpTransportContractTests : SiloTransportContract
{
    protected override bool FindsPeers => false;

    protected override ISiloTransport Create(RaftReplicationOptions options, bool isClient)
    {
        using var identity = DataFolder.LoadIdentity(options.DataDirectory);
        return new TcpTransport($"{options.ListenAddresses[0]}/p2p/{identity.PeerId}");
    }
}
