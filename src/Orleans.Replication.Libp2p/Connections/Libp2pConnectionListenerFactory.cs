using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Libp2p.Connections;

namespace Orleans.Replication.Libp2p;

/// <summary>Accepts inbound streams of a protocol as ASP.NET Core connections.</summary>
/// <param name="host">The host that receives the streams.</param>
/// <param name="options">Permissions and limits of the protocol. Default: all peers, within the host's limits.</param>
/// <param name="acceptQueueLength">Maximum number of streams that wait to be accepted. Further streams are reset. Default: 64.</param>
public sealed class Libp2pConnectionListenerFactory(Libp2pHost host, StreamHandlerOptions? options = null, int acceptQueueLength = 64)
    : IConnectionListenerFactory
{
    /// <summary>Starts serving the protocol of a <see cref="ProtocolEndPoint"/>. The listener ends when it is unbound or the host stops.</summary>
    /// <param name="endpoint">The protocol.</param>
    /// <param name="cancellationToken">Not used: this method does not wait.</param>
    /// <exception cref="ArgumentException"><paramref name="endpoint"/> is not a <see cref="ProtocolEndPoint"/>.</exception>
    public ValueTask<IConnectionListener> BindAsync(EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        if (endpoint is not ProtocolEndPoint protocol)
            throw new ArgumentException($"Expected a {nameof(ProtocolEndPoint)}, got '{endpoint}'.", nameof(endpoint));
        return new ValueTask<IConnectionListener>(new Libp2pConnectionListener(host, protocol, options, acceptQueueLength));
    }
}

/// <summary>An endpoint that is a protocol. A listener on it accepts streams of this protocol from every peer and address.</summary>
/// <param name="protocol">The protocol.</param>
public sealed class ProtocolEndPoint(ProtocolId protocol) : EndPoint, IEquatable<ProtocolEndPoint>
{
    /// <summary>The protocol.</summary>
    public ProtocolId Protocol { get; } = protocol == default ? throw new ArgumentException("The protocol id is empty.", nameof(protocol)) : protocol;

    /// <summary>Unspecified, because a protocol has no address family.</summary>
    public override AddressFamily AddressFamily => AddressFamily.Unspecified;

    /// <inheritdoc/>
    public bool Equals(ProtocolEndPoint? other) => other is not null && Protocol == other.Protocol;

    /// <inheritdoc/>
    public override bool Equals(object? obj) => Equals(obj as ProtocolEndPoint);

    /// <inheritdoc/>
    public override int GetHashCode() => Protocol.GetHashCode();

    /// <summary>The protocol id.</summary>
    public override string ToString() => Protocol.Value;
}
