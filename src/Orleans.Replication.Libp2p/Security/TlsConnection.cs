using System.Buffers;
using System.IO.Pipelines;
using System.Net.Security;
using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Connections;
using Orleans.Replication.Libp2p.Identity;
using Orleans.Replication.Libp2p.Transport;

namespace Orleans.Replication.Libp2p.Security;

/// <summary>A connection secured by TLS. Written data is buffered; a flush encrypts all of it into records and sends them at once.</summary>
internal sealed class TlsConnection : SecureConnection
{
    private const int PlaintextBufferBytes = 64 * 1024;

    /// <summary>Maximum plaintext of one record (RFC 8446 §5.1). Each read has room for a whole record.</summary>
    private const int MaxRecordBytes = 16 * 1024;

    private readonly SslStream _ssl;

    internal TlsConnection(SslStream ssl, PipeStream below, PublicKey remotePublicKey, ProtocolId? earlyMuxer)
        : base(remotePublicKey, earlyMuxer)
    {
        _ssl = ssl;
        Input = new Reader(ssl);
        Output = new Writer(ssl, below);
    }

    public override PipeReader Input { get; }

    public override PipeWriter Output { get; }

    public override void Dispose()
    {
        Input.Complete();
        Output.Complete();
        _ssl.Dispose();
    }

    /// <summary>
    /// Converts an error of <see cref="SslStream"/>, which does not distinguish between an invalid record, an alert and a lost connection.
    /// </summary>
    private static ConnectionResetException Broken(IOException error) => new($"The TLS connection was lost: {error.Message}", error);

    private sealed class Reader(SslStream ssl) : ContiguousPipeReader<int>(PlaintextBufferBytes)
    {
        protected override ValueTask<int> ReceiveAsync(CancellationToken cancellationToken) =>
            ssl.ReadAsync(GetFree(MaxRecordBytes), cancellationToken);

        protected override bool Take(int received)
        {
            Commit(received);
            return received > 0;
        }

        protected override Exception? Translate(Exception error) =>
            error is IOException broken and not ConnectionResetException ? Broken(broken) : null;
    }

    private sealed class Writer(SslStream ssl, PipeStream below) : ContiguousPipeWriter(PlaintextBufferBytes)
    {
        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
        protected override async ValueTask SendAsync(ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
        {
            try
            {
                await ssl.WriteAsync(bytes, cancellationToken).ConfigureAwait(false);
                await below.FlushGatheredAsync(cancellationToken).ConfigureAwait(false);
            }
            catch (IOException error) when (error is not ConnectionResetException)
            {
                throw Broken(error);
            }
        }
    }
}

/// <summary>
/// Adapts the underlying connection to <see cref="SslStream"/>. During the handshake, each write is sent at once. Afterwards, writes are buffered
/// until a flush, so that all records of a large write are sent together.
/// </summary>
internal sealed class PipeStream(IDuplexPipe pipe) : Stream
{
    public override bool CanRead => true;

    public override bool CanSeek => false;

    public override bool CanWrite => true;

    public override long Length => throw new NotSupportedException();

    public override long Position { get => throw new NotSupportedException(); set => throw new NotSupportedException(); }

    /// <summary>Whether writes wait for the next flush. Only the writer may change it.</summary>
    internal bool GathersWrites { get; set; }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public override async ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default)
    {
        var result = await pipe.Input.ReadAsync(cancellationToken).ConfigureAwait(false);
        if (result.IsCanceled)
            throw new OperationCanceledException("The read of the underlying connection was cancelled.");

        var count = (int)Math.Min(result.Buffer.Length, buffer.Length);
        var taken = result.Buffer.Slice(0, count);
        taken.CopyTo(buffer.Span);
        pipe.Input.AdvanceTo(taken.End);
        return count;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder))]
    public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        pipe.Output.Write(buffer.Span);
        if (!GathersWrites)
            await pipe.Output.FlushAsync(cancellationToken).ConfigureAwait(false);
    }

    public override async Task FlushAsync(CancellationToken cancellationToken) =>
        await pipe.Output.FlushAsync(cancellationToken).ConfigureAwait(false);

    /// <summary>Sends the buffered writes. Unlike <see cref="FlushAsync(CancellationToken)"/>, it allocates no memory.</summary>
    internal ValueTask<FlushResult> FlushGatheredAsync(CancellationToken cancellationToken) => pipe.Output.FlushAsync(cancellationToken);

    public override Task<int> ReadAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        ReadAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    public override Task WriteAsync(byte[] buffer, int offset, int count, CancellationToken cancellationToken) =>
        WriteAsync(buffer.AsMemory(offset, count), cancellationToken).AsTask();

    /// <summary>Does nothing. Only the disposal of <see cref="SslStream"/> calls it, and data that was not flushed before must not be sent.</summary>
    public override void Flush()
    {
    }

    public override int Read(byte[] buffer, int offset, int count) => throw AsyncOnly();

    public override void Write(byte[] buffer, int offset, int count) => throw AsyncOnly();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    private static NotSupportedException AsyncOnly() => new("Synchronous calls are not supported. Use the asynchronous methods.");
}
