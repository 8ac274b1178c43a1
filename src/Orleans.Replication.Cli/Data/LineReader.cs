namespace Orleans.Replication.Cli;

/// <summary>Splits a stream into lines, as bytes. Holds only the longest line in memory.</summary>
internal sealed class LineReader(Stream source)
{
    /// <summary>The largest state has 32 MiB, and a line may have it twice.</summary>
    private const int MaxLineBytes = 129 << 20;

    private byte[] _buffer = new byte[256 << 10];
    private int _start;
    private int _end;

    /// <summary>Returns the next line with its line end. The memory is valid until the next call.</summary>
    /// <returns>Empty at the end of the stream.</returns>
    /// <exception cref="FormatException">The line is too long.</exception>
    public async ValueTask<ReadOnlyMemory<byte>> ReadAsync(CancellationToken cancellationToken)
    {
        for (var searched = 0; ;)
        {
            if (_buffer.AsSpan(_start + searched, _end - _start - searched).IndexOf((byte)'\n') is >= 0 and var found)
                return Take(searched + found + 1);
            searched = _end - _start;
            if (_end == _buffer.Length)
                MakeRoom();
            var read = await source.ReadAsync(_buffer.AsMemory(_end), cancellationToken).ConfigureAwait(false);
            if (read == 0)
                return Take(searched);
            _end += read;
        }
    }

    private ReadOnlyMemory<byte> Take(int bytes) => _buffer.AsMemory((_start += bytes) - bytes, bytes);

    private void MakeRoom()
    {
        var kept = _end - _start;
        if (kept >= MaxLineBytes)
            throw new FormatException($"It has more than {MaxLineBytes >> 20} MiB. Write one object on each line.");
        var next = kept > _buffer.Length / 2 ? new byte[Math.Min(2 * _buffer.Length, MaxLineBytes)] : _buffer;
        _buffer.AsSpan(_start, kept).CopyTo(next);
        (_buffer, _start, _end) = (next, 0, kept);
    }
}
