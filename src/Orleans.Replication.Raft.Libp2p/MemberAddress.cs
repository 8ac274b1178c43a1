using System.Net;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Libp2p;

namespace Orleans.Replication.Raft;

/// <summary>
/// A multiaddr with a peer id. The log stores all of it, because two added members know each other only from there.
/// </summary>
internal sealed class MemberAddress(Multiaddr address, PeerId id) : EndPoint
{
    public Multiaddr Address => address;

    public PeerId Id => id;

    public PeerId? RelayId => address.Relay?.PeerId;

    /// <exception cref="FormatException">The address is malformed, or cannot be dialled.</exception>
    public static MemberAddress Parse(string text)
    {
        ArgumentNullException.ThrowIfNull(text);
        var parsed = Multiaddr.Parse(text);
        if (parsed.PeerId is not { } peer)
            throw new FormatException($"'{text}' has no peer id. Append /p2p/ and the Libp2pRaftPeer.IdOf of that peer.");
        return RequirePort(new(parsed, peer));
    }

    /// <summary>Adds this peer's id to its listen address, which may have it already.</summary>
    public static MemberAddress OfListener(Multiaddr listen, PeerId self)
    {
        if (listen.PeerId is { } named && named != self)
            throw new ArgumentException($"'{listen}' is another peer's address. The folder has the key of {self}.", nameof(listen));
        return RequirePort(new(listen.PeerId is null ? listen.WithPeerId(self) : listen, self));
    }

    public static MemberAddress Of(EndPoint endPoint) => endPoint as MemberAddress
        ?? throw new ArgumentException("Create the member with Libp2pRaftPeer.Member. Nothing was changed.", nameof(endPoint));

    public RaftPeer ToPeer() => new(id.ToString(), this);

    public override bool Equals(object? obj) => obj is MemberAddress other && address.Equals(other.Address);

    public override int GetHashCode() => address.GetHashCode();

    public override string ToString() => address.ToString();

    private static MemberAddress RequirePort(MemberAddress member)
    {
        var dialled = (member.Address.Relay ?? member.Address).WithoutPeerId();
        if (dialled is null || !dialled.TryGetTcpEndPoint(out _))
            throw new FormatException($"'{member}' has no host with a TCP port. Begin it like /ip4/192.0.2.1/tcp/4001.");
        return member;
    }
}

/// <summary>Opens streams by a member's id. The host may know a newer address than the log, or be connected already.</summary>
internal sealed class MemberDialer(Libp2pConnectionFactory streams) : IConnectionFactory
{
    public ValueTask<ConnectionContext> ConnectAsync(EndPoint endpoint, CancellationToken cancellationToken = default) =>
        streams.ConnectAsync(new PeerEndPoint(MemberAddress.Of(endpoint).Id), cancellationToken);
}
