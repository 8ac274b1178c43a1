using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using Orleans.Replication.Libp2p.Diagnostics;
using Orleans.Replication.Libp2p.Multistream;
using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p.Swarm;

/// <summary>The inbound streams of one connection: negotiates their protocols, checks permissions and limits, and runs the handlers.</summary>
internal sealed class InboundStreams(Libp2pConnection connection, SwarmContext swarm)
{
    /// <summary>
    /// After a refused protocol, the initiator may send this many bytes before its stream is reset. It may not have read the refusal yet.
    /// </summary>
    private const long MaxDiscardedBytes = 1024 * 1024;

    private readonly Lock _lock = new();
    private readonly Dictionary<Libp2pStream, RegisteredHandler> _served = [];

    /// <summary>Serves one stream until it ends. Handles all errors of the stream.</summary>
    internal async Task ServeAsync(YamuxStream stream, CancellationToken cancellationToken)
    {
        try
        {
            var (protocol, handler) = await NegotiateAsync(stream, cancellationToken).ConfigureAwait(false);
            var served = new Libp2pStream(stream, connection, protocol, ConnectionDirection.Inbound);
            await ServeAsync(served, handler, cancellationToken).ConfigureAwait(false);
            await served.DisposeAsync().ConfigureAwait(false); // After the stream no longer counts: when the peer sees its end, it may open the next one.
        }
        catch (NegotiationFailedException error)
        {
            Log.InboundStreamNotNegotiated(swarm.Logger, connection.RemotePeer.ToShortString(), error);
            await LingerAsync(stream, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is IOException or OperationCanceledException)
        {
            Log.InboundStreamNotNegotiated(swarm.Logger, connection.RemotePeer.ToShortString(), error);
            stream.Reset((uint)YamuxErrorCode.NegotiationFailed);
        }
        finally
        {
            stream.Dispose();
        }
    }

    /// <summary>Resets the streams whose protocol the peer may no longer use.</summary>
    internal void EnforcePermissions()
    {
        List<Libp2pStream> refused;
        lock (_lock)
            refused = [.. _served.Where(pair => !pair.Value.IsAllowed(connection.RemotePeer)).Select(pair => pair.Key)];
        foreach (var stream in refused)
            stream.Reset((uint)YamuxErrorCode.Gated);
    }

    private async Task<(ProtocolId Protocol, RegisteredHandler Handler)> NegotiateAsync(YamuxStream stream, CancellationToken cancellationToken)
    {
        using var timeout = new CancellationTokenSource(swarm.Options.NegotiationTimeout, swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        RegisteredHandler? handler = null;
        var protocol = await MultistreamSelect
            .AnswerAsync(stream, proposal => swarm.Handlers.TryGet(proposal, connection.RemotePeer, out handler), linked.Token).ConfigureAwait(false);
        return (protocol, handler!);
    }

    /// <summary>
    /// Waits until the initiator has read the refusal. An initiator that did not wait for the answer has already sent data, which is not a valid
    /// proposal. A reset now could arrive before the "na", and the initiator would not learn the reason.
    /// </summary>
    private async Task LingerAsync(YamuxStream stream, CancellationToken cancellationToken)
    {
        using var timeout = new CancellationTokenSource(swarm.Options.NegotiationTimeout, swarm.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellationToken);
        try
        {
            stream.Output.Complete();
            for (var discarded = 0L; discarded <= MaxDiscardedBytes;)
            {
                var result = await stream.Input.ReadAsync(linked.Token).ConfigureAwait(false);
                discarded += result.Buffer.Length;
                stream.Input.AdvanceTo(result.Buffer.End);
                if (result.IsCompleted)
                    return;
            }
        }
        catch (Exception error) when (error is IOException or OperationCanceledException)
        {
            // The initiator has reset the stream, or it does not read the refusal in time.
        }

        stream.Reset((uint)YamuxErrorCode.NegotiationFailed);
    }

    private async Task ServeAsync(Libp2pStream stream, RegisteredHandler handler, CancellationToken cancellationToken)
    {
        if (!TryEnter(stream, handler))
        {
            swarm.Refusals.Add(swarm.Logger, RefusalReason.Stream, stream.ToString());
            stream.Reset((uint)YamuxErrorCode.ResourceLimitExceeded);
            return;
        }

        try
        {
            swarm.Metrics.StreamOpened(ConnectionDirection.Inbound, stream.Protocol);
            await handler.Handler(stream, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is IOException or OperationCanceledException)
        {
            Log.StreamEnded(swarm.Logger, stream.Protocol, connection.RemotePeer.ToShortString(), error);
            stream.Reset((uint)YamuxErrorCode.Normal);
        }
#pragma warning disable CA1031 // A handler is user code. When it fails, only its stream must end.
        catch (Exception error)
#pragma warning restore CA1031
        {
            Log.StreamHandlerFailed(swarm.Logger, stream.Protocol, connection.RemotePeer.ToShortString(), error);
            stream.Reset((uint)YamuxErrorCode.InternalError);
        }
        finally
        {
            Leave(stream, handler);
        }
    }

    private bool TryEnter(Libp2pStream stream, RegisteredHandler handler)
    {
        lock (_lock)
        {
            var here = handler.MaxStreamsPerConnection is null ? 0 : _served.Count(pair => pair.Value == handler);
            if (here >= (handler.MaxStreamsPerConnection ?? int.MaxValue) || !handler.TryEnter())
                return false;
            _served.Add(stream, handler);
        }

        // Check again: the permission may have been withdrawn after the negotiation, before the stream was in the table.
        if (handler.IsAllowed(connection.RemotePeer))
            return true;
        Leave(stream, handler);
        return false;
    }

    private void Leave(Libp2pStream stream, RegisteredHandler handler)
    {
        lock (_lock)
            _served.Remove(stream);
        handler.Leave();
    }
}

/// <summary>The protocols that a host supports, by their exact ids.</summary>
internal sealed class StreamHandlers(Libp2pLimits limits)
{
    private readonly ConcurrentDictionary<ProtocolId, RegisteredHandler> _handlers = new();

    internal void Set(ProtocolId protocol, Func<Libp2pStream, CancellationToken, Task> handler, StreamHandlerOptions options) =>
        _handlers[protocol] = new RegisteredHandler(handler, options, options.MaxStreams ?? limits.MaxInboundStreamsPerProtocol);

    internal bool Remove(ProtocolId protocol) => _handlers.TryRemove(protocol, out _);

    /// <summary>Gets the handler of a protocol, if the peer may use this protocol.</summary>
    internal bool TryGet(ProtocolId protocol, PeerId peer, [NotNullWhen(true)] out RegisteredHandler? handler) =>
        _handlers.TryGetValue(protocol, out handler) && handler.IsAllowed(peer);

    /// <summary>The protocols that the peer may use. Identify sends only these.</summary>
    internal IEnumerable<ProtocolId> ServedTo(PeerId peer) => _handlers.Where(pair => pair.Value.IsAllowed(peer)).Select(pair => pair.Key);
}

/// <summary>A stream handler with its permissions, its limit and the number of its open streams.</summary>
internal sealed class RegisteredHandler(Func<Libp2pStream, CancellationToken, Task> handler, StreamHandlerOptions options, int maxStreams)
{
    private int _streams;

    internal Func<Libp2pStream, CancellationToken, Task> Handler { get; } = handler;

    internal int? MaxStreamsPerConnection { get; } = options.MaxStreamsPerConnection;

    internal bool IsAllowed(PeerId peer) => options.AllowPeer?.Invoke(peer) ?? true;

    /// <summary>Counts a new stream. Returns false when the limit is reached. Call <see cref="Leave"/> when a counted stream ends.</summary>
    internal bool TryEnter()
    {
        if (Interlocked.Increment(ref _streams) <= maxStreams)
            return true;

        Leave();
        return false;
    }

    internal void Leave() => Interlocked.Decrement(ref _streams);
}
