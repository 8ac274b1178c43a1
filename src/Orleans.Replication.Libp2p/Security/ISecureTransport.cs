using System.IO.Pipelines;
using Orleans.Replication.Libp2p.Identity;

namespace Orleans.Replication.Libp2p.Security;

/// <summary>Secures connections with this peer's identity. A host has one instance for each security protocol. Thread-safe.</summary>
internal interface ISecureTransport : IDisposable
{
    /// <summary>The protocol id for multistream-select.</summary>
    ProtocolId Id { get; }

    /// <summary>Secures a connection that this side dialled.</summary>
    /// <param name="raw">The connection to secure. The caller still owns it.</param>
    /// <param name="expected">The dialled peer; null when it is not known.</param>
    /// <param name="cancellationToken">Cancels the handshake. The connection cannot be used afterwards.</param>
    /// <exception cref="PeerIdMismatchException">Another peer answered.</exception>
    /// <exception cref="HandshakeFailedException">The handshake failed.</exception>
    ValueTask<SecureConnection> SecureOutboundAsync(IDuplexPipe raw, PeerId? expected, CancellationToken cancellationToken);

    /// <summary>Secures a connection that the remote peer dialled.</summary>
    /// <param name="raw">The connection to secure. The caller still owns it.</param>
    /// <param name="cancellationToken">Cancels the handshake. The connection cannot be used afterwards.</param>
    /// <exception cref="HandshakeFailedException">The handshake failed.</exception>
    ValueTask<SecureConnection> SecureInboundAsync(IDuplexPipe raw, CancellationToken cancellationToken);
}

/// <summary>
/// A secured connection with a peer that has proven its identity. Written data is buffered; a flush encrypts and sends all of it.
/// </summary>
/// <remarks>
/// Each direction must have only one user at a time. Dispose the connection when both directions have ended. The caller still owns the raw
/// connection.
/// </remarks>
/// <param name="remotePublicKey">The public key of the remote peer, which the handshake has proven.</param>
/// <param name="earlyMuxer">The multiplexer that the handshake negotiated; null when multistream-select must negotiate it.</param>
internal abstract class SecureConnection(PublicKey remotePublicKey, ProtocolId? earlyMuxer) : IDuplexPipe, IDisposable
{
    public abstract PipeReader Input { get; }

    public abstract PipeWriter Output { get; }

    /// <summary>The public key of the remote peer, which the handshake has proven.</summary>
    internal PublicKey RemotePublicKey { get; } = remotePublicKey;

    /// <summary>The multiplexer that the handshake negotiated; null when multistream-select must negotiate it.</summary>
    internal ProtocolId? EarlyMuxer { get; } = earlyMuxer;

    public abstract void Dispose();
}

/// <summary>
/// Chooses the multiplexer within the security handshake. This saves the round trip of multistream-select (libp2p specs,
/// connections/inlined-muxer-negotiation.md).
/// </summary>
internal static class EarlyMuxer
{
    /// <summary>
    /// Returns the first multiplexer of the initiator that the responder also has; null when one of them has sent no list, and multistream-select
    /// must negotiate it.
    /// </summary>
    /// <exception cref="HandshakeFailedException">
    /// Both have sent a list, and no multiplexer is in both. The specs require the handshake to fail.
    /// </exception>
    internal static ProtocolId? Choose(IReadOnlyList<ProtocolId> initiator, IReadOnlyList<ProtocolId> responder)
    {
        if (initiator.Count == 0 || responder.Count == 0)
            return null;

        foreach (var candidate in initiator)
        {
            if (responder.Contains(candidate))
                return candidate;
        }

        throw new HandshakeFailedException(
            $"The two peers have no common multiplexer: one has {string.Join(", ", initiator)}, the other {string.Join(", ", responder)}.");
    }
}
