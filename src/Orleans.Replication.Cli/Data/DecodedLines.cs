using Google.Protobuf;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary>
/// Passes the lines of a backup on, and lets a silo add the JSON of binary values, since only it has their classes. Without an
/// answer, the lines stay as they are. Each write must have whole lines. A flush passes the last ones on.
/// </summary>
/// <param name="connect">Is called at the first value without JSON. The caller disposes the result.</param>
/// <param name="failed">Receives a note for the operator, once, if no silo answers.</param>
internal sealed class DecodedLines(Stream destination, Func<Task<AdminClient>> connect, Action<string> failed) : MemoryStream
{
    private const int BatchBytes = 512 << 10;

    private bool _hasFailed;

    public override async ValueTask WriteAsync(ReadOnlyMemory<byte> buffer, CancellationToken cancellationToken = default)
    {
        if (Length + buffer.Length > BatchBytes)
            await FlushAsync(cancellationToken).ConfigureAwait(false);
        if (buffer.Length > BatchBytes)
            await PassAsync(buffer, cancellationToken).ConfigureAwait(false);
        else
            Write(buffer.Span);
    }

    public override async Task FlushAsync(CancellationToken cancellationToken)
    {
        await PassAsync(GetBuffer().AsMemory(0, (int)Length), cancellationToken).ConfigureAwait(false);
        SetLength(0);
    }

    /// <summary>Leaves out the first and the last line of an export, which a silo would not return as they are.</summary>
    /// <returns>The lines from the first to the last one without JSON; null if there is none.</returns>
    private static Range? FindBinary(ReadOnlyMemory<byte> lines)
    {
        Range? found = null;
        foreach (var line in lines.Span.Split((byte)'\n'))
        {
            if (DataLine.Parse(lines[line]) is RecordLine { Json.IsEmpty: true, Bytes: not null })
                found = (found ?? line).Start..(line.End.Value + 1);
        }

        return found;
    }

    private async Task PassAsync(ReadOnlyMemory<byte> lines, CancellationToken cancellationToken)
    {
        if (!_hasFailed && FindBinary(lines) is { } binary)
        {
            var decoded = await DecodeAsync(lines[binary], cancellationToken).ConfigureAwait(false);
            await destination.WriteAsync(lines[..binary.Start], cancellationToken).ConfigureAwait(false);
            await destination.WriteAsync(decoded, cancellationToken).ConfigureAwait(false);
            lines = lines[binary.End..];
        }

        await destination.WriteAsync(lines, cancellationToken).ConfigureAwait(false);
    }

    private async Task<ReadOnlyMemory<byte>> DecodeAsync(ReadOnlyMemory<byte> lines, CancellationToken cancellationToken)
    {
        try
        {
            using var decoded = new MemoryStream();
            var request = new ReadDataRequest { Lines = UnsafeByteOperations.UnsafeWrap(lines), KnowsChecks = true };
            var client = await connect().ConfigureAwait(false);
            await client.AskDataAsync(new() { Decode = request }, decoded, cancellationToken).ConfigureAwait(false);
            return decoded.ToArray();
        }
        catch (Exception error) when (error is AdminException or ArgumentException or IOException or UnauthorizedAccessException)
        {
            _hasFailed = true;
            failed($"Binary values are shown only as base64, because no silo decodes them. {error.Message}");
            return lines;
        }
    }
}
