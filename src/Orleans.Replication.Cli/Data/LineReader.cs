using System.Text.Json;
using Orleans.Replication.Model;

namespace Orleans.Replication.Cli;

/// <summary>
/// Turns JSON Lines, indented objects and arrays of objects into one line for each object. Holds only the longest one in
/// memory. Empty lines keep each object at the number of its first line, unless several objects share a line.
/// </summary>
internal sealed class LineReader(Stream source)
{
    /// <summary>The largest state has 32 MiB, and a line may have it twice. On its way, a line is in memory several times.</summary>
    public static readonly int MaxLineBytes = (int)Math.Min(129 << 20, GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 10);

    /// <summary>The parser of a line has the limit for the depth.</summary>
    private static readonly JsonReaderOptions AnyDepth = new() { MaxDepth = int.MaxValue };
    private static readonly byte[] EmptyLine = [(byte)'\n'];

    private byte[] _buffer = new byte[256 << 10];
    private int _start;
    private int _end;

    /// <summary>The line ends that were read, minus the lines that were returned.</summary>
    private long _owedLines;
    private bool _isInArray;
    private bool _hasLooseObjects;

    private static ReadOnlySpan<byte> Spaces => " \t\r\n"u8;

    private Span<byte> Unread => _buffer.AsSpan(_start, _end - _start);

    public static FormatException TooLong() => new(
        $"It has more than {MaxLineBytes >> 20} MiB. The limit is 129 MiB, or a tenth of the tool's memory. "
        + "Write one object for each entry.");

    /// <summary>Returns the next object, or a line end for an empty line. The memory is valid until the next call.</summary>
    /// <returns>Empty at the end of the stream.</returns>
    /// <exception cref="FormatException">The object is too long or is not JSON, or the input is cut off.</exception>
    public async ValueTask<ReadOnlyMemory<byte>> ReadAsync(CancellationToken cancellationToken)
    {
        while (_owedLines <= 0)
        {
            if (Unread.Length < 4 && await FillAsync(cancellationToken).ConfigureAwait(false))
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
            var line = text[range].Trim(Spaces);
            line.CopyTo(text[length..]);
            length += line.Length;
        }

        return length;
    }

    /// <param name="text">The input from the start of the object.</param>
    /// <param name="valid">The bytes up to the end of the last valid token.</param>
    /// <param name="error">Has the position within the object.</param>
    private static FormatException Invalid(ReadOnlySpan<byte> text, int valid, JsonException error)
    {
        var position = (int)error.BytePositionInLine.GetValueOrDefault();
        var place = error.LineNumber > 0 ? $"byte {position + 1} of its line {error.LineNumber + 1}" : $"byte {position + 1}";
        var cause = text[valid..].TrimStart(Spaces) switch
        {
            [(byte)',', .. var next] when next.TrimStart(Spaces) is [(byte)'}' or (byte)']', ..] =>
                $"It has a trailing comma before {place}. Remove that comma.",
            _ when error.LineNumber == 0 && text[position..] is [(byte)'\r' or (byte)'\n', ..] =>
                "The line ends within a value. It is cut off, or a closing quote is missing.",
            _ => $"The JSON is invalid at {place}. Check the quotes, commas and brackets there, and remove comments.",
        };
        return new($"It is not one whole JSON object. {cause}", error);
    }

    /// <summary>Skips what may be between two objects. A JSON reader accepts neither a byte order mark nor a comma there.</summary>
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
        if (Unread[..Math.Min(4, Unread.Length)].Contains((byte)0))
            throw new FormatException(SavedText.HasZeroBytes);
        if (Unread[0] != '{')
            throw new FormatException("It is not a JSON object. Write one object for each entry, or one array of them.");

        var text = Take(await FindEndAsync(cancellationToken).ConfigureAwait(false));
        var lineEnds = text.Span.Count((byte)'\n');
        _owedLines += lineEnds;
        return lineEnds == 0 ? AsciiJson.Restore(text) : text[..Join(text.Span)];
    }

    /// <summary>Returns the length of the object.</summary>
    private async ValueTask<int> FindEndAsync(CancellationToken cancellationToken)
    {
        var state = new JsonReaderState(AnyDepth);
        var length = 0;
        while (!TryReadToEnd(ref state, ref length))
        {
            if (!await FillAsync(cancellationToken).ConfigureAwait(false))
                throw new FormatException("It is not one whole JSON object. The input is cut off, or a closing brace is missing.");
        }

        return length;
    }

    /// <summary>Reads the tokens after the first <paramref name="length"/> bytes. False if the object needs more input.</summary>
    private bool TryReadToEnd(ref JsonReaderState state, ref int length)
    {
        var before = length;
        var json = new Utf8JsonReader(Unread[before..], isFinalBlock: false, state);
        try
        {
            while (json.Read())
            {
                length = before + (int)json.BytesConsumed;
                if (json is { TokenType: JsonTokenType.EndObject, CurrentDepth: 0 })
                    return true;
            }
        }
        catch (JsonException error)
        {
            throw Invalid(Unread, length, error);
        }

        length = before + (int)json.BytesConsumed;
        state = json.CurrentState;
        return false;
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

        // The JSON reader starts an unfinished token again after each call, so small reads would take quadratic time.
        var free = _buffer.AsMemory(_end);
        var read = await source.ReadAtLeastAsync(free, free.Length, throwOnEndOfStream: false, cancellationToken).ConfigureAwait(false);
        _end += read;
        return read > 0;
    }
}
