using System.IO.Pipelines;
using Orleans.Replication.Libp2p.Multistream;
using Orleans.Replication.Libp2p.Swarm;
using Orleans.Replication.Libp2p.Yamux;

namespace Orleans.Replication.Libp2p;

/// <summary>
/// A stream of one protocol between two peers. It has two pipes, one for each direction, which end independently.
/// </summary>
/// <remarks>
/// <c>Output.Complete()</c> and <see cref="CloseWriteAsync"/> end the writing direction only. <c>Output.Complete(error)</c> and <see cref="Reset"/>
/// end both directions at once and discard pending data. Disposing a stream that was not read to its end also resets it. Reading from a reset stream
/// throws a <see cref="Microsoft.AspNetCore.Connections.ConnectionResetException"/>. When the remote peer does not support the protocol, reads and
/// flushes throw an <see cref="UnsupportedProtocolException"/>. Each pipe must have only one user at a time.
/// </remarks>
public sealed class Libp2pStream : IDuplexPipe, IDisposable, IAsyncDisposable
{
    private readonly YamuxStream _stream;
    private readonly Task _negotiation;

    /// <summary>Creates a stream whose protocol was negotiated.</summary>
    internal Libp2pStream(YamuxStream stream, Libp2pConnection connection, ProtocolId protocol, ConnectionDirection direction)
    {
        _stream = stream;
        _negotiation = Task.CompletedTask;
        (Connection, Protocol, Direction) = (connection, protocol, direction);
        Input = stream.Input;
        Output = stream.Output;
    }

    /// <summary>Creates a stream whose protocol was proposed, but not accepted yet.</summary>
    internal Libp2pStream(YamuxStream stream, Libp2pConnection connection, ProtocolId protocol, CancellationTokenSource negotiationTimeout)
    {
        _stream = stream;
        (Connection, Protocol, Direction) = (connection, protocol, ConnectionDirection.Outbound);
        _negotiation = ReadAnswerAsync(negotiationTimeout);
        connection.Background.Run(WaitForNegotiationEndAsync);
        Input = new NegotiatedPipeReader(stream.Input, _negotiation, Abandon);
        Output = stream.Output;
    }

    /// <summary>Receives data from the remote peer.</summary>
    public PipeReader Input { get; }

    /// <summary>
    /// Sends data to the remote peer. A flush waits while the remote peer does not accept more data. It throws when the remote peer does not support
    /// the protocol.
    /// </summary>
    public PipeWriter Output { get; }

    /// <summary>
    /// When true, a waiting read of <see cref="Input"/> continues on the thread that receives data for the whole connection. This saves a thread
    /// switch for each message. Use it only for protocols that handle messages quickly, because all streams of the connection wait in the meantime.
    /// Code that blocks until another message arrives would block forever. Default: false.
    /// </summary>
    public bool ReadsInline { set => _stream.ReadsInline = value; }

    /// <summary>The protocol of the stream.</summary>
    public ProtocolId Protocol { get; }

    /// <summary>The connection that carries the stream.</summary>
    public Libp2pConnection Connection { get; }

    /// <summary>The remote peer. The handshake has proven its id.</summary>
    public PeerId RemotePeer => Connection.RemotePeer;

    /// <summary>Outbound when this host opened the stream; inbound when the remote peer did.</summary>
    public ConnectionDirection Direction { get; }

    /// <summary>Cancelled when the stream has ended in both directions, was reset, or its connection was lost.</summary>
    public CancellationToken Closed => _stream.Closed;

    /// <summary>
    /// Waits until the remote peer has accepted the protocol. Returns immediately for inbound streams, and for streams that were opened with several
    /// protocols.
    /// </summary>
    /// <param name="cancellationToken">Cancels the waiting. The stream stays open.</param>
    /// <exception cref="UnsupportedProtocolException">The remote peer does not support the protocol. It has discarded all written data.</exception>
    /// <exception cref="Libp2pException">The remote peer sent an invalid answer, closed the stream, or did not answer in time.</exception>
    public Task WaitForNegotiationAsync(CancellationToken cancellationToken = default) => _negotiation.WaitAsync(cancellationToken);

    /// <summary>
    /// Sends all written data and ends the writing direction. When the protocol is not accepted yet, it also waits for the answer. Callers that only
    /// write therefore learn whether the remote peer supports the protocol.
    /// </summary>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <exception cref="UnsupportedProtocolException">The remote peer does not support the protocol. It has discarded all written data.</exception>
    public async ValueTask CloseWriteAsync(CancellationToken cancellationToken = default)
    {
        try
        {
            await _stream.CloseWriteAsync(cancellationToken).ConfigureAwait(false);
        }
        catch (IOException) when (!_negotiation.IsCompletedSuccessfully)
        {
            await _negotiation.WaitAsync(cancellationToken).ConfigureAwait(false); // When the peer refused the protocol, throw that error and not the reset.
            throw;
        }

        await _negotiation.WaitAsync(cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Ends both directions without waiting. Discards data that was not sent or not read.</summary>
    /// <param name="code">An error code for the remote peer, if it supports error codes.</param>
    public void Reset(uint code = 0) => _stream.Reset(code);

    /// <summary>
    /// Ends the stream without waiting. Like <see cref="DisposeAsync"/>, but resets the stream when the protocol is not accepted yet.
    /// </summary>
    public void Dispose()
    {
        if (!_negotiation.IsCompleted)
            Abandon();
        _stream.Dispose();
    }

    /// <summary>
    /// Ends the writing direction, and resets the stream when the received data was not read to its end. First waits for the answer to the protocol
    /// proposal, so that data from callers that only write is not lost. Call <see cref="Reset"/> before to avoid this wait.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        if (!_negotiation.IsCompleted)
        {
            await Output.CompleteAsync().ConfigureAwait(false);
            await _negotiation.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await _stream.DisposeAsync().ConfigureAwait(false);
    }

    /// <summary>The protocol and the peer.</summary>
    public override string ToString() => $"{Protocol} {(Direction == ConnectionDirection.Inbound ? "from" : "to")} {RemotePeer}";

    private async Task ReadAnswerAsync(CancellationTokenSource timeout)
    {
        try
        {
            await MultistreamSelect.ReadOptimisticAnswerAsync(_stream.Input, Protocol, timeout.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException error)
        {
            var late = new NegotiationFailedException($"The remote peer did not answer the proposal of protocol '{Protocol}' in time.", error);
            _stream.Reset((uint)YamuxErrorCode.NegotiationFailed, late);
            throw late;
        }
        catch (Libp2pException error)
        {
            _stream.Reset((uint)YamuxErrorCode.NegotiationFailed, error);
            throw;
        }
        finally
        {
            timeout.Dispose();
        }
    }

    /// <summary>Waits until the negotiation has ended. Does not throw: the reader and the writer of the stream throw the exception.</summary>
    private async Task WaitForNegotiationEndAsync() => await _negotiation.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    /// <summary>Ends an unfinished negotiation, by resetting the stream that it reads.</summary>
    private void Abandon() => _stream.Reset((uint)YamuxErrorCode.Normal);
}
