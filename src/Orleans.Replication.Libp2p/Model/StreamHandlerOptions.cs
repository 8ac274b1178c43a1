namespace Orleans.Replication.Libp2p;

/// <summary>Permissions and limits of a protocol.</summary>
public sealed class StreamHandlerOptions
{
    /// <summary>
    /// Returns whether a peer may use the protocol. To other peers, the host answers that it does not support the protocol. Default: all connected
    /// peers. Called when a stream is opened. After a change, call <see cref="Libp2pHost.EnforcePermissions"/> to reset streams that are no longer
    /// allowed.
    /// </summary>
    public Func<PeerId, bool>? AllowPeer { get; init; }

    /// <inheritdoc cref="Libp2pStream.ReadsInline"/>
    public bool ReadsInline { get; init; }

    /// <summary>Maximum number of inbound streams on all connections. Default: <see cref="Libp2pLimits.MaxInboundStreamsPerProtocol"/>.</summary>
    public int? MaxStreams { get; init; }

    /// <summary>Maximum number of inbound streams on one connection. Default: null; only the limits of the connection apply.</summary>
    public int? MaxStreamsPerConnection { get; init; }
}
