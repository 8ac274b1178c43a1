using Orleans.Replication.Libp2p.Swarm;

namespace Orleans.Replication.Libp2p.Protocols;

/// <summary>What the built-in protocols need from their <see cref="Libp2pHost"/>.</summary>
internal interface IProtocolHost
{
    PeerIdentity Identity { get; }

    SwarmContext Swarm { get; }

    /// <inheritdoc cref="Libp2pHost.AnnouncedAddresses"/>
    IReadOnlyList<Multiaddr> AnnouncedAddresses { get; }

    bool IsConnected(PeerId peer);

    void SetStreamHandler(ProtocolId protocol, Func<Libp2pStream, CancellationToken, Task> handler, StreamHandlerOptions? options);

    ValueTask<Libp2pStream> NewStreamAsync(PeerId peer, ProtocolId protocol, CancellationToken cancellationToken);
}
