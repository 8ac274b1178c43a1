using System.IO.Pipelines;
using Google.Protobuf;
using Orleans.Replication.Libp2p;
using Orleans.Replication.Libp2p.Security;
using Orleans.Replication.Network.Rpc;

namespace Orleans.Replication.Providers.Clustering.Connections;

/// <summary>The identity of a process on Orleans' ports. Thread-safe.</summary>
internal sealed class PortIdentity(PeerIdentity identity) : IDisposable
{
    private readonly NoiseTransport _noise = new(identity, []);

    public string PeerId { get; } = identity.PeerId.ToString();

    /// <summary>Creates an identity for a process that proves its rights with a secret.</summary>
    public static PortIdentity Generate()
    {
        using var identity = PeerIdentity.Generate();
        return new(identity);
    }

    /// <summary>Runs the Noise handshake. The peer has no rights yet.</summary>
    /// <param name="raw">The connection.</param>
    /// <param name="dials">True on the end that has opened the connection.</param>
    /// <param name="cancellationToken">Gives up.</param>
    public async Task<SecuredPipe> SecureAsync(IDuplexPipe raw, bool dials, CancellationToken cancellationToken)
    {
        var securing = dials ? _noise.SecureOutboundAsync(raw, null, cancellationToken) : _noise.SecureInboundAsync(raw, cancellationToken);
        return new(raw, await securing.ConfigureAwait(false), PeerId);
    }

    public void Dispose() => _noise.Dispose();
}

/// <summary>
/// One of Orleans' connections, encrypted with Noise. A flush becomes one Noise frame and one flush of the connection, on the
/// thread of the caller. Dispose of it after Orleans has finished with the connection.
/// </summary>
/// <remarks>
/// Orleans may complete a pipe while it still reads from it. The buffers of Noise are pooled, so only the disposal releases them.
/// </remarks>
internal sealed class SecuredPipe(IDuplexPipe raw, SecureConnection noise, string self) : IDuplexPipe, IDisposable
{
    private const int MaxMessageBytes = 4 << 10;

    /// <summary>The peer id of this end.</summary>
    public string Self => self;

    /// <summary>The peer id that the other end has proven.</summary>
    public string Peer { get; } = noise.RemotePublicKey.PeerId.ToString();

    public PipeReader Input { get; } = new Reader(noise.Input);

    public PipeWriter Output { get; } = new Writer(noise.Output, raw.Output);

    /// <summary>Sends a message of the proof.</summary>
    public async Task SendAsync(IMessage message, CancellationToken cancellationToken) =>
        await Output.WriteAsync(RpcStream.Frame(message), cancellationToken).ConfigureAwait(false);

    /// <summary>Receives a message of the proof.</summary>
    public async Task<T> ReceiveAsync<T>(CancellationToken cancellationToken)
        where T : class, IMessage<T>, new() =>
        await new RpcStream(this).ReadAsync<T>(MaxMessageBytes, cancellationToken).ConfigureAwait(false)
            ?? throw new EndOfStreamException("The peer closed the connection before it had authenticated.");

    /// <summary>Sends the reason for a refusal, and waits until the peer has read it.</summary>
    public async Task RefuseAsync(FailureKind kind, string reason, CancellationToken cancellationToken)
    {
        await SendAsync(new PortReply { Failure = new() { Kind = kind, Message = reason } }, cancellationToken).ConfigureAwait(false);
        await PortFrames.WaitForEndAsync(raw.Input, cancellationToken).ConfigureAwait(false);
    }

    public void Dispose()
    {
        noise.Dispose();
        raw.Input.Complete();
        raw.Output.Complete();
    }

    private sealed class Reader(PipeReader noise) : PipeReader
    {
        public override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default) =>
            noise.ReadAsync(cancellationToken);

        public override bool TryRead(out ReadResult result) => noise.TryRead(out result);

        public override void AdvanceTo(SequencePosition consumed) => noise.AdvanceTo(consumed);

        public override void AdvanceTo(SequencePosition consumed, SequencePosition examined) => noise.AdvanceTo(consumed, examined);

        public override void CancelPendingRead() => noise.CancelPendingRead();

        public override void Complete(Exception? exception = null)
        {
        }
    }

    private sealed class Writer(PipeWriter noise, PipeWriter raw) : PipeWriter
    {
        public override Memory<byte> GetMemory(int sizeHint = 0) => noise.GetMemory(sizeHint);

        public override Span<byte> GetSpan(int sizeHint = 0) => noise.GetSpan(sizeHint);

        public override void Advance(int bytes) => noise.Advance(bytes);

        public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default) =>
            noise.FlushAsync(cancellationToken);

        public override void CancelPendingFlush() => raw.CancelPendingFlush();

        public override void Complete(Exception? exception = null)
        {
        }
    }
}
