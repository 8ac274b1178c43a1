using System.Buffers;

namespace Orleans.Replication.Cli;

/// <summary>
/// Turns JSON Lines, indented objects and arrays of objects into one line for each object. Holds only the longest one in
/// memory. Empty lines keep each object at the number of its first line, unless several objects share a line.
/// </summary>
internal sealed class LineReader(Stream source)
{
    /// <summary>The largest state has 32 MiB, and a line may have it twice. On its way, a line is in memory several times.</summary>
    public static readonly int MaxLineBytes = (int)Math.Min(129 << 20, GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 10);

    private static readonly SearchValues<byte> InText = SearchValues.Create("\"\\\n"u8);
    private static readonly SearchValues<byte> InObject = SearchValues.Create("\"{}"u8);
    private static readonly byte[] EmptyLine = [(byte)'\n'];

    private byte[] _buffer = new byte[256 << 10];
    private int _start;
    private int _end;

    /// <summary>The line ends that were read, minus the lines that were returned.</summary>
    private long _owedLines;
    private bool _isInArray;
    private bool _hasLooseObjects;

    private Span<byte> Unread => _buffer.AsSpan(_start, _end - _start);

    public static FormatException TooLong() => new(
        $"It has more than {MaxLineBytes >> 20} MiB. The limit is 129 MiB, or a tenth of the tool's memory. "
        + "Write one object for each entry.");

    /// <summary>Returns the next object, or a line end for an empty line. The memory is valid until the next call.</summary>
    /// <returns>Empty at the end of the stream.</returns>
    /// <exception cref="FormatException">The line is too long, or an array is cut off.</exception>
    public async ValueTask<ReadOnlyMemory<byte>> ReadAsync(CancellationToken cancellationToken)
    {
        while (_owedLines <= 0)
        {
            if (Unread.Length < 3 && await FillAsync(cancellationToken).ConfigureAwait(false))
                continue;
            if (Unread.IsEmpty)
                return _isInArray ? throw new FormatException("The array has no end, so the input is cut off.") : default;
            if (!SkipSeparator())
                return await ReadObjectAsync(cancellationToken).ConfigureAwait(false);
        }

        _owedLines--;
        return EmptyLine;
    }

    /// <summary>Removes the line ends and the indentation, in place. A text in valid JSON has no line end.</summary>
    private static int Join(Span<byte> text)
    {
        var length = 0;
        foreach (var range in ((ReadOnlySpan<byte>)text).Split((byte)'\n'))
        {
            var line = text[range].Trim(" \t\r"u8);

            // Two numbers without a comma must not become one.
            if (length > 0 && line is [not ((byte)'}' or (byte)']'), ..] && !"{[,:"u8.Contains(text[length - 1]))
                text[length++] = (byte)' ';
            line.CopyTo(text[length..]);
            length += line.Length;
        }

        return length;
    }

    private bool SkipSeparator()
    {
        switch ((char)Unread[0])
        {
            case '\n':
                _owedLines++;
                break;
            case '[' when !_isInArray && !_hasLooseObjects:
            case ']' when _isInArray:
                _isInArray = !_isInArray;
                break;
            case ' ' or '\t' or '\r' or ',':
                break;
            case '\xEF' when Unread is [_, 0xBB, 0xBF, ..]:
                // Each of several files that were joined may start with a byte order mark.
                _start += 2;
                break;
            default:
                return false;
        }

        _start++;
        return true;
    }

    private async ValueTask<ReadOnlyMemory<byte>> ReadObjectAsync(CancellationToken cancellationToken)
    {
        (_owedLines, _hasLooseObjects) = (_owedLines - 1, !_isInArray);
        if (Unread[0] != '{')
            throw new FormatException("It is not a JSON object. Write one object for each entry, or one array of them.");

        // Most files have an object on each line. The caller checks the rest.
        if (!_isInArray && Unread.IndexOf((byte)'\n') is > 0 and var end && Unread[..end].TrimEnd((byte)'\r') is [.., (byte)'}'])
            return AsciiJson.Restore(Take(end));
        var text = Take(await FindEndAsync(cancellationToken).ConfigureAwait(false));
        var lineEnds = text.Span.Count((byte)'\n');
        _owedLines += lineEnds;
        return lineEnds == 0 ? AsciiJson.Restore(text) : text[..Join(text.Span)];
    }

    /// <summary>Returns the length of the object. An invalid one ends with the input, or with a line end in a text.</summary>
    private async ValueTask<int> FindEndAsync(CancellationToken cancellationToken)
    {
        for (var (length, depth, isInText) = (0, 0, false); ;)
        {
            var found = length < Unread.Length ? Unread[length..].IndexOfAny(isInText ? InText : InObject) : -1;
            if (found < 0)
            {
                length = Math.Max(length, Unread.Length);
                if (!await FillAsync(cancellationToken).ConfigureAwait(false))
                    return Unread.Length;
                continue;
            }

            var sign = (char)Unread[length + found];
            length += found + (sign == '\\' ? 2 : 1);
            isInText ^= sign == '"';
            depth += sign switch { '{' => 1, '}' => -1, _ => 0 };
            if (depth == 0 || sign == '\n')
                return length;
        }
    }

    private Memory<byte> Take(int bytes) => _buffer.AsMemory((_start += bytes) - bytes, bytes);

    /// <returns>False at the end of the stream.</returns>
    private async ValueTask<bool> FillAsync(CancellationToken cancellationToken)
    {
        if (_end == _buffer.Length)
        {
            var kept = Unread.Length < MaxLineBytes ? Unread.Length : throw TooLong();
            var size = kept <= _buffer.Length / 2 ? _buffer.Length
                : 3L * _buffer.Length < MaxLineBytes ? 2 * _buffer.Length : MaxLineBytes;
            var next = size > _buffer.Length ? new byte[size] : _buffer;
            Unread.CopyTo(next);
            (_buffer, _start, _end) = (next, 0, kept);
        }

        var read = await source.ReadAsync(_buffer.AsMemory(_end), cancellationToken).ConfigureAwait(false);
        _end += read;
        return read > 0;
    }
}
