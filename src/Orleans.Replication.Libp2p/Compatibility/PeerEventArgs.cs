using System.ComponentModel;

namespace Orleans.Replication.Libp2p;

/// <summary>
/// The peer of an event. The events of <see cref="Libp2pHost"/> pass only the peer id. Subscribe a handler that takes
/// this type with <c>host.PeerConnected += peer => OnConnected(host, new PeerEventArgs(peer))</c>.
/// </summary>
/// <param name="peer">The peer.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public sealed class PeerEventArgs(PeerId peer) : EventArgs
{
    /// <summary>The peer.</summary>
    public PeerId Peer { get; } = peer;
}
