using Orleans.Replication.Libp2p.Identity;
using Orleans.Replication.Libp2p.Records;

namespace Orleans.Replication.Libp2p;

/// <summary>The information that a peer sends about itself by identify. Only the public key is proven.</summary>
public sealed record PeerInformation
{
    internal PeerInformation(PublicKey publicKey) => PublicKey = publicKey;

    /// <summary>The public key of the peer, which the handshake has proven.</summary>
    internal PublicKey PublicKey { get; }

    /// <summary>The addresses of the peer, from its signed record if it has sent one. Addresses with unknown protocols are left out.</summary>
    public IReadOnlyList<Multiaddr> ListenAddresses { get; init; } = [];

    /// <summary>The latest address record that the peer has signed; null when it has sent none. The record can be forwarded to other peers.</summary>
    internal SignedPeerRecord? PeerRecord { get; init; }

    /// <summary>The protocols that the peer supports.</summary>
    public IReadOnlyList<ProtocolId> Protocols { get; init; } = [];

    /// <summary>The address of this host as the peer sees it.</summary>
    public Multiaddr? ObservedAddress { get; init; }

    /// <summary>The protocol family of the peer's program, such as <c>ipfs/0.1.0</c>.</summary>
    public string ProtocolVersion { get; init; } = string.Empty;

    /// <summary>The name and version of the peer's program.</summary>
    public string AgentVersion { get; init; } = string.Empty;
}
