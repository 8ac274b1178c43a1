using System.Net;
using Microsoft.AspNetCore.Connections;
using Orleans.Configuration;

namespace Orleans.Replication;

/// <summary>
/// Connects a silo with its peers. The default is the libp2p host of this package. To use another one, register it as a singleton service of the silo:
/// <c>silo.Services.AddSingleton&lt;ISiloTransport, MyTransport&gt;()</c>. All silos of a cluster need compatible transports. Clients and <c>orleans-replication</c> always use libp2p.
/// <para>
/// <b>Peers.</b> A peer id is text, <c>12D3KooW…</c>, and stays the same when the silo restarts. An address is a multiaddr that ends with the peer id: <c>/ip4/10.0.0.2/tcp/4001/p2p/12D3KooW…</c>.
/// </para>
/// <para>
/// <b>Security.</b> The silo trusts the peer ids that it receives from the transport: a peer with the id of a member has the rights of a member. So each peer must prove its id, for example with its
/// private key, before the transport passes the id to the silo. The transport must also encrypt all data, and limit the connections whose peer id is not proven yet. The silo itself limits the peers that
/// have proven their id, but are not members and have no token.
/// </para>
/// <para>
/// <b>Streams.</b> A silo opens many streams with each peer, some for one request and some for days, so they should share a connection. Each stream is a <see cref="ConnectionContext"/>:
/// <list type="bullet">
/// <item>The bytes arrive complete and in order, or the stream fails. A stream that waits must not block others.</item>
/// <item>The silo may leave received data unconsumed until a whole message has arrived. The stream must continue to receive.</item>
/// <item>Completing <c>Transport.Output</c> ends one direction: the peer receives all data and then the end. The other direction stays open.</item>
/// <item><see cref="ConnectionContext.Abort()"/> ends both directions at once and may drop data. The peer's reads and writes then throw an <see cref="IOException"/>.</item>
/// <item>Disposing of a stream ends it too. Data that was written before is still sent, if the peer's data was read to its end.</item>
/// <item><see cref="BaseConnectionContext.ConnectionClosed"/> is cancelled when the stream has ended in both directions, was aborted by either end or disposed of, or has lost its connection.</item>
/// </list>
/// </para>
/// <para>
/// All members are called concurrently. A cancelled call throws an <see cref="OperationCanceledException"/>, and leaves no stream open. The silo disposes of the transport when it stops. This closes all
/// connections. It may happen twice.
/// </para>
/// </summary>
public interface ISiloTransport : IAsyncDisposable
{
    /// <summary>Raised when the first connection with a peer is ready, before its streams are served. Both events are raised in the order of the changes. Handlers do not block.</summary>
    event Action<string>? PeerConnected;

    /// <summary>
    /// Raised when the last connection with a peer is lost or closed. Raise it at once when the peer closes or resets the
    /// connection: the silo then checks whether the peer's process has ended. Close the connection of a silent peer in the
    /// end, but there is no deadline for that. Elections do not wait for it, and a connection that is closed during a pause
    /// loses the grain calls on it. The default transport waits for 20 s.
    /// </summary>
    event Action<string>? PeerDisconnected;

    /// <summary>The peer id of this silo. It is available before <see cref="StartAsync"/>.</summary>
    string PeerId { get; }

    /// <summary>Serves a protocol. Called before <see cref="StartAsync"/>, once for each protocol.</summary>
    /// <param name="protocol">The id of the protocol, for example <c>/orleans-replication/raft/1.0.0</c>.</param>
    /// <param name="allowPeer">Returns whether a peer may use the protocol now. Ask it for each new stream. For other peers, the protocol does not exist.</param>
    /// <param name="serve">Serves a stream that a peer has opened; receives the id that the peer has proven. Dispose of the stream when the task has ended.</param>
    void Serve(string protocol, Func<string, bool> allowPeer, Func<string, ConnectionContext, Task> serve);

    /// <summary>Starts to accept connections. Does not wait for peers.</summary>
    /// <param name="allowPeer">Returns whether a peer may connect with this silo. Ask it for each new connection, when the peer has proven its id, and close the connection if the answer is false.</param>
    /// <param name="cancellationToken">Cancels the start.</param>
    /// <exception cref="ReplicationConfigurationException">The transport cannot start with its settings. The silo stops, and reports the message.</exception>
    Task StartAsync(Func<string, bool> allowPeer, CancellationToken cancellationToken);

    /// <summary>Opens a stream to a peer. Connects first, if necessary. For a peer that is kept connected, it may fail at once while there is no connection.</summary>
    /// <param name="peerId">The peer. It must have proven this id.</param>
    /// <param name="protocol">The id of the protocol.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <exception cref="IOException">
    /// The peer cannot be reached, or does not offer the protocol to this silo. The peer has received no data. The first read may also report that the protocol is not offered.
    /// </exception>
    ValueTask<ConnectionContext> ConnectAsync(string peerId, string protocol, CancellationToken cancellationToken);

    /// <summary>
    /// Connects with the peer at an endpoint when its peer id is not known yet. Any peer may answer. Only <see cref="RaftReplicationOptions.Discovery"/> needs it. The default implementation refuses that
    /// option.
    /// </summary>
    /// <param name="endPoint">The address and the port.</param>
    /// <param name="cancellationToken">Cancels the call.</param>
    /// <returns>The id that the peer has proven; the id of this silo if the endpoint leads to itself.</returns>
    /// <exception cref="IOException">No peer answers at the endpoint.</exception>
    ValueTask<string> FindPeerAsync(IPEndPoint endPoint, CancellationToken cancellationToken) =>
        throw new ReplicationConfigurationException($"{GetType().Name} does not support {nameof(RaftReplicationOptions)}.{nameof(RaftReplicationOptions.Discovery)}. Use {nameof(RaftReplicationOptions.Peers)}.");

    /// <summary>Returns the known addresses of a peer. For this silo, the addresses at which others can reach it.</summary>
    /// <param name="peerId">The peer.</param>
    /// <returns>The addresses, the preferred one first; empty for an unknown peer.</returns>
    IReadOnlyList<string> GetAddresses(string peerId);

    /// <summary>Keeps a connection with a peer, and restores it soon after a loss. Another call for the same peer replaces its addresses.</summary>
    /// <param name="peerId">The peer.</param>
    /// <param name="addresses">Its addresses. When there are none, the known ones stay.</param>
    void KeepConnected(string peerId, IReadOnlyList<string> addresses);

    /// <summary>Ends <see cref="KeepConnected"/> for a peer. Its connections may stay open.</summary>
    /// <param name="peerId">The peer.</param>
    void StopKeepingConnected(string peerId);

    /// <summary>Whether there is a connection with a peer now.</summary>
    /// <param name="peerId">The peer.</param>
    bool IsConnected(string peerId);

    /// <summary>Closes all connections with a peer. The peer may connect again.</summary>
    /// <param name="peerId">The peer.</param>
    Task DisconnectAsync(string peerId);
}
