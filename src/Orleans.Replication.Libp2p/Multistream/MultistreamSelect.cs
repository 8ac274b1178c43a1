using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using Orleans.Replication.Libp2p.Multiformats;

namespace Orleans.Replication.Libp2p.Multistream;

/// <summary>
/// multistream-select 1.0: negotiates the protocol of a connection or a stream. Reads only the bytes of the negotiation. All later bytes stay in the
/// pipe.
/// </summary>
internal static class MultistreamSelect
{
    /// <summary>Maximum number of proposals before the negotiation fails.</summary>
    private const int MaxProposals = 64;

    /// <summary>Proposes protocols in order until the remote peer accepts one.</summary>
    /// <exception cref="UnsupportedProtocolException">The remote peer accepted none.</exception>
    /// <exception cref="NegotiationFailedException">The remote peer violated the protocol or closed the connection.</exception>
    internal static async ValueTask<ProtocolId> ProposeAsync(
        IDuplexPipe pipe, IReadOnlyList<ProtocolId> candidates, CancellationToken cancellationToken)
    {
        MultistreamLine.Header.WriteTo(pipe.Output);
        var headerPending = true;
        foreach (var candidate in candidates)
        {
            MultistreamLine.Of(candidate).WriteTo(pipe.Output);
            await FlushAsync(pipe.Output, cancellationToken).ConfigureAwait(false);
            if (headerPending)
                await ReadHeaderAsync(pipe.Input, cancellationToken).ConfigureAwait(false);

            headerPending = false;
            if (await ReadVerdictAsync(pipe.Input, candidate, cancellationToken).ConfigureAwait(false))
                return candidate;
        }

        throw new UnsupportedProtocolException(candidates);
    }

    /// <summary>
    /// Proposes one protocol without waiting for the answer, so that the first data can be sent with the proposal. The caller must read the answer
    /// with <see cref="ReadOptimisticAnswerAsync"/>, even when it only writes.
    /// </summary>
    internal static ValueTask ProposeOptimisticallyAsync(PipeWriter output, ProtocolId candidate, CancellationToken cancellationToken)
    {
        MultistreamLine.Header.WriteTo(output);
        MultistreamLine.Of(candidate).WriteTo(output);
        return FlushAsync(output, cancellationToken);
    }

    /// <summary>Reads the answer to <see cref="ProposeOptimisticallyAsync"/>.</summary>
    /// <exception cref="UnsupportedProtocolException">The remote peer did not accept the protocol.</exception>
    /// <exception cref="NegotiationFailedException">The remote peer violated the protocol or closed the connection.</exception>
    internal static async ValueTask ReadOptimisticAnswerAsync(PipeReader input, ProtocolId candidate, CancellationToken cancellationToken)
    {
        await ReadHeaderAsync(input, cancellationToken).ConfigureAwait(false);
        if (!await ReadVerdictAsync(input, candidate, cancellationToken).ConfigureAwait(false))
            throw new UnsupportedProtocolException([candidate]);
    }

    /// <summary>Answers proposals until one is supported.</summary>
    /// <exception cref="NegotiationFailedException">
    /// The remote peer violated the protocol, closed the connection, or sent too many proposals.
    /// </exception>
    internal static async ValueTask<ProtocolId> AnswerAsync(IDuplexPipe pipe, Func<ProtocolId, bool> isServed, CancellationToken cancellationToken)
    {
        await ReadHeaderAsync(pipe.Input, cancellationToken).ConfigureAwait(false);
        MultistreamLine.Header.WriteTo(pipe.Output);
        for (var proposals = 0; proposals < MaxProposals; proposals++)
        {
            // When a proposal has already arrived, send the header together with the answer. Otherwise send it now: the initiator may wait for it
            // before it proposes.
            if (!TryReadLine(pipe.Input, out var line))
            {
                await FlushAsync(pipe.Output, cancellationToken).ConfigureAwait(false);
                line = await ReadLineAsync(pipe.Input, cancellationToken).ConfigureAwait(false);
            }

            var served = line.Kind == MultistreamLineKind.Protocol && isServed(line.Protocol);
            (served ? line : MultistreamLine.NotAvailable).WriteTo(pipe.Output);
            if (served)
            {
                await FlushAsync(pipe.Output, cancellationToken).ConfigureAwait(false);
                return line.Protocol;
            }
        }

        await FlushAsync(pipe.Output, cancellationToken).ConfigureAwait(false);
        throw new NegotiationFailedException($"The remote peer proposed {MaxProposals} protocols, and this host supports none of them.");
    }

    private static async ValueTask ReadHeaderAsync(PipeReader input, CancellationToken cancellationToken)
    {
        var line = await ReadLineAsync(input, cancellationToken).ConfigureAwait(false);
        if (line.Kind != MultistreamLineKind.Header)
            throw new NegotiationFailedException($"The remote peer does not support multistream-select 1.0: its first line was '{line}'.");
    }

    private static async ValueTask<bool> ReadVerdictAsync(PipeReader input, ProtocolId candidate, CancellationToken cancellationToken)
    {
        var line = await ReadLineAsync(input, cancellationToken).ConfigureAwait(false);
        if (line.Kind == MultistreamLineKind.NotAvailable)
            return false;
        return line == MultistreamLine.Of(candidate)
            ? true
            : throw new NegotiationFailedException($"The remote peer answered the proposal '{candidate}' with '{line}'.");
    }

    private static async ValueTask<MultistreamLine> ReadLineAsync(PipeReader input, CancellationToken cancellationToken)
    {
        while (true)
        {
            var result = await input.ReadAsync(cancellationToken).ConfigureAwait(false);
            if (TryTakeLine(input, result, out var line))
                return line;
            if (result.IsCompleted)
                throw new NegotiationFailedException("The remote peer closed the connection before a protocol was negotiated.");
            if (result.IsCanceled)
                throw new OperationCanceledException("The negotiation was cancelled.");
        }
    }

    private static bool TryReadLine(PipeReader input, out MultistreamLine line)
    {
        line = default;
        return input.TryRead(out var result) && TryTakeLine(input, result, out line);
    }

    private static bool TryTakeLine(PipeReader input, in ReadResult result, out MultistreamLine line)
    {
        var buffer = result.Buffer;
        var complete = false;
        try
        {
            complete = MultistreamLine.TryRead(ref buffer, out line);
        }
        finally
        {
            // After a complete line, mark the bytes behind it as not examined: they belong to the negotiated protocol.
            input.AdvanceTo(buffer.Start, complete ? buffer.Start : buffer.End);
        }

        return complete;
    }

    private static async ValueTask FlushAsync(PipeWriter output, CancellationToken cancellationToken)
    {
        var result = await output.FlushAsync(cancellationToken).ConfigureAwait(false);
        if (result.IsCompleted)
            throw new NegotiationFailedException("The remote peer closed the connection before a protocol was negotiated.");
    }
}

/// <summary>A line of multistream-select 1.0: its length as a varint, the text, and a newline. The length includes the newline.</summary>
/// <param name="Kind">The kind of line.</param>
/// <param name="Protocol">The protocol; empty for lines of other kinds.</param>
internal readonly record struct MultistreamLine(MultistreamLineKind Kind, ProtocolId Protocol)
{
    /// <summary>Maximum length of a line, newline included. go-libp2p and js-libp2p have the same limit.</summary>
    internal const int MaxLineBytes = 1_024;

    private const int MaxPrefixBytes = 2;

    internal static readonly MultistreamLine Header = new(MultistreamLineKind.Header, default);
    internal static readonly MultistreamLine NotAvailable = new(MultistreamLineKind.NotAvailable, default);
    internal static readonly MultistreamLine List = new(MultistreamLineKind.List, default);

    internal static MultistreamLine Of(ProtocolId protocol) => new(MultistreamLineKind.Protocol, protocol);

    /// <summary>Reads one line from the start of <paramref name="buffer"/> and removes it. Returns false when the line is not complete yet.</summary>
    /// <exception cref="NegotiationFailedException">The bytes are not a valid line.</exception>
    internal static bool TryRead(ref ReadOnlySequence<byte> buffer, out MultistreamLine line)
    {
        line = default;
        var window = buffer.Slice(0, Math.Min(buffer.Length, MaxPrefixBytes + MaxLineBytes));
        Span<byte> scratch = stackalloc byte[MaxPrefixBytes + MaxLineBytes];
        window.CopyTo(scratch);
        var bytes = scratch[..(int)window.Length];

        var status = Varint.TryRead(bytes, out var length, out var prefix);
        var tooLong = status == OperationStatus.Done ? length is 0 or > MaxLineBytes : bytes.Length >= MaxPrefixBytes;
        if (tooLong || status == OperationStatus.InvalidData)
            throw new NegotiationFailedException($"A multistream-select line must have 1 to {MaxLineBytes} bytes.");
        if (status == OperationStatus.NeedMoreData || bytes.Length < prefix + (int)length)
            return false;

        line = Interpret(bytes.Slice(prefix, (int)length));
        buffer = buffer.Slice(prefix + (int)length);
        return true;
    }

    /// <summary>Appends the line without flushing it.</summary>
    internal void WriteTo(IBufferWriter<byte> writer)
    {
        var text = Text;
        var length = Encoding.UTF8.GetByteCount(text) + 1;
        var span = writer.GetSpan(MaxPrefixBytes + length);
        var count = Varint.Write(span, (ulong)length);
        count += Encoding.UTF8.GetBytes(text, span[count..]);
        span[count++] = (byte)'\n';
        writer.Advance(count);
    }

    public override string ToString() => Text;

    private string Text => Kind switch
    {
        MultistreamLineKind.Header => "/multistream/1.0.0",
        MultistreamLineKind.NotAvailable => "na",
        MultistreamLineKind.List => "ls",
        _ => Protocol.Value,
    };

    private static MultistreamLine Interpret(ReadOnlySpan<byte> line)
    {
        if (line[^1] != (byte)'\n')
            throw new NegotiationFailedException("A multistream-select line must end with a newline.");

        var text = line[..^1];
        if (text.SequenceEqual("/multistream/1.0.0"u8))
            return Header;
        if (text.SequenceEqual("na"u8))
            return NotAvailable;
        if (text.SequenceEqual("ls"u8))
            return List;
        return ProtocolId.TryParseUtf8(text, out var protocol)
            ? Of(protocol)
            : throw new NegotiationFailedException("A multistream-select line does not contain a valid protocol id.");
    }
}

/// <summary>The kinds of lines in multistream-select.</summary>
internal enum MultistreamLineKind
{
    /// <summary>The version of multistream-select. Each side sends it as its first line.</summary>
    Header,

    /// <summary>The proposed protocol is not available.</summary>
    NotAvailable,

    /// <summary>A request for the list of protocols.</summary>
    List,

    /// <summary>A proposal, or the same line as the answer that accepts it.</summary>
    Protocol,
}
