using System.ComponentModel;
using System.Runtime.CompilerServices;

namespace Orleans.Replication.Libp2p;

/// <summary>Serves one inbound stream. New code passes a <see cref="Func{T1, T2, TResult}"/>.</summary>
/// <param name="stream">The stream. It is disposed when the returned task completes, and reset when the task fails.</param>
/// <param name="cancellationToken">Cancelled when the connection is lost or the host stops.</param>
[EditorBrowsable(EditorBrowsableState.Never)]
public delegate Task StreamHandler(Libp2pStream stream, CancellationToken cancellationToken);

/// <content>Accepts a <see cref="StreamHandler"/>.</content>
public sealed partial class Libp2pHost
{
    /// <inheritdoc cref="SetStreamHandler(ProtocolId, Func{Libp2pStream, CancellationToken, Task}, StreamHandlerOptions?)"/>
    [EditorBrowsable(EditorBrowsableState.Never)]
    [OverloadResolutionPriority(-1)] // A lambda or a method fits both overloads.
    public void SetStreamHandler(ProtocolId protocol, StreamHandler handler, StreamHandlerOptions? options = null)
    {
        ArgumentNullException.ThrowIfNull(handler);
        SetStreamHandler(protocol, new Func<Libp2pStream, CancellationToken, Task>(handler), options);
    }
}
