using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Libp2p.Connections;

namespace Orleans.Replication.Libp2p;

/// <summary>
/// Opens streams of one protocol to peers, as ASP.NET Core connections. When a connection with the peer exists, opening a stream needs no round trip.
/// Streams can therefore be closed and opened again at low cost.
/// </summary>
/// <param name="host">The host that opens the streams.</param>
/// <param name="protocol">The protocol of the streams.</param>
public sealed class Libp2pConnectionFactory(Libp2pHost host, ProtocolId protocol) : IConnectionFactory
{
    /// <inheritdoc cref="Libp2pStream.ReadsInline"/>
    public bool ReadsInline { get; init; }

    /// <summary>Opens a stream to the peer of a <see cref="PeerEndPoint"/>.</summary>
    /// <param name="endpoint">The peer.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <returns>
    /// The stream. When the peer does not support the protocol, the first read throws an <see cref="UnsupportedProtocolException"/>.
    /// </returns>
    /// <exception cref="Libp2pException">
    /// The peer is kept with <see cref="Libp2pHost.KeepConnected"/> and is not connected now, which is thrown without waiting. Or dialling a peer that is
    /// not kept failed. Nothing was sent.
    /// </exception>
    /// <exception cref="ArgumentException"><paramref name="endpoint"/> is not a <see cref="PeerEndPoint"/>.</exception>
    public async ValueTask<ConnectionContext> ConnectAsync(EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        if (endpoint is not PeerEndPoint { Peer: var peer })
            throw new ArgumentException($"Expected a {nameof(PeerEndPoint)}, got '{endpoint}'.", nameof(endpoint));
        var stream = await host.NewStreamWithoutWaitingAsync(peer, protocol, cancellationToken).ConfigureAwait(false);
        stream.ReadsInline = ReadsInline;
        return new Libp2pConnectionContext(stream, host.PeerId);
    }
}

/// <summary>
/// An endpoint that is a peer id, without an address. Two endpoints are equal when their peer ids are equal. The <see cref="AddressBook"/> has the
/// addresses, so the endpoint stays valid when the peer gets another address.
/// </summary>
/// <param name="peer">The peer.</param>
public sealed class PeerEndPoint(PeerId peer) : EndPoint, IEquatable<PeerEndPoint>
{
    private const int FamilyBytes = 2;

    /// <summary>The peer.</summary>
    public PeerId Peer { get; } = peer.IsEmpty ? throw new ArgumentException("The peer id is empty.", nameof(peer)) : peer;

    /// <summary>Unspecified, because a peer id has no address family.</summary>
    public override AddressFamily AddressFamily => AddressFamily.Unspecified;

    /// <summary>Serializes the address family, followed by the multihash of the peer id.</summary>
    public override SocketAddress Serialize()
    {
        var multihash = Peer.Multihash.Span;
        var address = new SocketAddress(AddressFamily.Unspecified, FamilyBytes + multihash.Length);
        multihash.CopyTo(address.Buffer.Span[FamilyBytes..]);
        return address;
    }

    /// <summary>Deserializes the result of <see cref="Serialize"/>.</summary>
    /// <param name="socketAddress">The result of <see cref="Serialize"/>.</param>
    /// <exception cref="ArgumentException">The socket address does not contain a peer id.</exception>
    public override EndPoint Create(SocketAddress socketAddress)
    {
        ArgumentNullException.ThrowIfNull(socketAddress);
        return socketAddress.Size > FamilyBytes && PeerId.TryFromMultihash(socketAddress.Buffer.Span[FamilyBytes..socketAddress.Size], out var peer)
            ? new PeerEndPoint(peer)
            : throw new ArgumentException("The socket address does not contain a peer id.", nameof(socketAddress));
    }

    /// <inheritdoc/>
    public bool Equals(PeerEndPoint? other) => other is not null && Peer == other.Peer;

    /// <inheritdoc/>
    public override bool Equals(object? obj) => Equals(obj as PeerEndPoint);

    /// <inheritdoc/>
    public override int GetHashCode() => Peer.GetHashCode();

    /// <summary>The peer id.</summary>
    public override string ToString() => Peer.ToString();
}
