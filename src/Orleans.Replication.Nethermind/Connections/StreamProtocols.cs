using System.Collections.Concurrent;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Libp2p.Connections;
using Orleans.Replication.Nethermind.Library;

namespace Orleans.Replication.Nethermind.Connections;

/// <summary>Agrees on the protocol of each stream, and passes the streams of peers to their handlers.</summary>
/// <param name="stack">The library.</param>
/// <param name="self">This peer.</param>
/// <param name="timeout">Maximum time for the agreement.</param>
internal sealed class StreamProtocols(Stack stack, PeerId self, TimeSpan timeout)
{
    private readonly ConcurrentDictionary<string, (Func<string, bool> AllowPeer, Func<string, ConnectionContext, Task> Serve)> _handlers = new();

    /// <inheritdoc cref="ISiloTransport.Serve"/>
    public void Serve(string protocol, Func<string, bool> allowPeer, Func<string, ConnectionContext, Task> serve) =>
        _handlers[protocol] = (allowPeer, serve);

    /// <exception cref="UnsupportedProtocolException">The peer does not offer the protocol to this one.</exception>
    /// <exception cref="IOException">The peer does not answer.</exception>
    public async Task<MuxedStream> OpenAsync(Connection connection, string protocol, CancellationToken cancellationToken)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        limit.CancelAfter(timeout);
        var stream = connection.Muxer.Open();
        var channel = Prepare(stream, connection, limit.Token);
        if (await stack.ProposeAsync(channel, protocol).ConfigureAwait(false))
            return stream;
        stream.Abort();
        cancellationToken.ThrowIfCancellationRequested();
        throw channel.HasEnded
            ? new Libp2pException($"Peer {connection.Peer} has not accepted a stream of {protocol}: it is lost, silent, or has too many.")
            : new UnsupportedProtocolException([new ProtocolId(protocol)]);
    }

    /// <summary>Serves a stream that the peer has opened. Resets it when its handler fails.</summary>
    public async Task ServeAsync(Connection connection, MuxedStream stream)
    {
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding); // Leaves the library's read loop.
        var (peer, isServed) = (connection.Peer.ToString(), false);
        try
        {
            string? protocol;
            using (var limit = new CancellationTokenSource(timeout))
            {
                var offered = _handlers.Where(handler => handler.Value.AllowPeer(peer)).Select(handler => handler.Key);
                protocol = await stack.AnswerAsync(Prepare(stream, connection, limit.Token), offered).ConfigureAwait(false);
            }

            if (protocol is null)
                return;
            await _handlers[protocol].Serve(peer, stream).ConfigureAwait(false);
            isServed = true;
        }
        catch (IOException)
        {
            // The peer has reset the stream, or is lost.
        }
        finally
        {
            if (!isServed)
                stream.Abort();
            await stream.DisposeAsync().ConfigureAwait(false);
        }
    }

    private PipeChannel Prepare(MuxedStream stream, Connection connection, CancellationToken ended)
    {
        (stream.LocalEndPoint, stream.RemoteEndPoint) = (new PeerEndPoint(self), new PeerEndPoint(connection.Peer));
        return new PipeChannel(stream.Input, stream.Output, ended);
    }
}
