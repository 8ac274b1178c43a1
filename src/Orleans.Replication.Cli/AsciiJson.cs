using System.Buffers;
using System.Buffers.Text;
using System.Globalization;
using System.Text;

namespace Orleans.Replication.Cli;

/// <summary>
/// JSON without characters outside ASCII, so that it survives any code page. Windows PowerShell, for example, decodes
/// the output of a program with the code page of the console, and passes on only ASCII.
/// </summary>
/// <remarks>
/// The value in a line of an export is the stored text, and an import must store the same bytes. So a line that was
/// escaped has a tab before its last brace, and <see cref="Restore"/> undoes the escapes. JSON readers ignore that tab.
/// </remarks>
internal static class AsciiJson
{
    private const int EscapeBytes = 6;

    public static ReadOnlySpan<byte> MarkedEnd => "\t}"u8;

    /// <remarks>In JSON, such characters occur only in texts, and never after a backslash.</remarks>
    public static string Escape(string json)
    {
        if (Ascii.IsValid(json))
            return json;
        var text = new StringBuilder(2 * json.Length);
        foreach (var character in json)
            _ = char.IsAscii(character)
                ? text.Append(character) : text.Append(CultureInfo.InvariantCulture, $"\\u{(int)character:x4}");
        return text.ToString();
    }

    /// <summary>Returns a line as it was before <see cref="AsciiLines"/>, in place. Other lines stay as they are.</summary>
    public static Memory<byte> Restore(Memory<byte> line)
    {
        var text = line.Span.TrimEnd((byte)'\r');
        if (!text.EndsWith(MarkedEnd))
            return line;
        var length = 0;
        for (var at = 0; at < text.Length - MarkedEnd.Length;)
        {
            if (ReadOwn(text[at..]) is { } rune)
            {
                at += rune.Utf16SequenceLength * EscapeBytes;
                length += rune.EncodeToUtf8(text[length..]);
                continue;
            }

            // An escaped backslash starts no other escape.
            if (text[at..] is [(byte)'\\', (byte)'\\', ..])
                text[length++] = text[at++];
            text[length++] = text[at++];
        }

        text[length++] = (byte)'}';
        return line[..length];
    }

    /// <summary>
    /// Reads an escape that a serializer has probably not written. System.Text.Json writes capital letters, and
    /// Newtonsoft.Json escapes only three line ends. After a wrong guess, the JSON still has the same value.
    /// </summary>
    private static Rune? ReadOwn(ReadOnlySpan<byte> text) => ReadUnit(text) switch
    {
        null or < '\u0080' or '\u0085' or '\u2028' or '\u2029' => null,
        { } unit when Rune.TryCreate(unit, out var rune) => rune,
        { } high => ReadUnit(text[EscapeBytes..]) is { } low && Rune.TryCreate(high, low, out var pair) ? pair : null,
    };

    private static char? ReadUnit(ReadOnlySpan<byte> text) => text is [(byte)'\\', (byte)'u', _, _, _, _, ..]
        && !text[2..EscapeBytes].ContainsAnyInRange((byte)'A', (byte)'F')
        && Utf8Parser.TryParse(text[2..EscapeBytes], out ushort unit, out var digits, 'x') && digits == 4
            ? (char)unit : null;
}

/// <summary>Writes JSON Lines as <see cref="AsciiJson"/>. A write may end within a line, or within a character.</summary>
internal sealed class AsciiLines(Stream destination) : OutputStream
{
    private static readonly byte[] AllAscii = [.. Enumerable.Range(0, 128).Select(code => (byte)code)];
    private static readonly SearchValues<byte> Plain = SearchValues.Create(AllAscii);
    private static readonly SearchValues<byte> PlainInEscapedLine =
        SearchValues.Create([.. AllAscii.Except("}\n"u8.ToArray())]);

    private readonly Decoder _decoder = Encoding.UTF8.GetDecoder();
    private readonly MemoryStream _text = new();
    private bool _isEscaped;

    /// <summary>True if the last byte was a brace. It waits here, because it may be the end of its line.</summary>
    private bool _holdsBrace;

    public override void Write(ReadOnlySpan<byte> buffer)
    {
        Span<char> characters = stackalloc char[2];
        while (!buffer.IsEmpty)
        {
            // Most bytes are copied in runs. Only in a line with escapes does a brace need a look.
            var end = _holdsBrace ? 0 : buffer.IndexOfAnyExcept(_isEscaped ? PlainInEscapedLine : Plain);
            var plain = end < 0 ? buffer : buffer[..end];
            _text.Write(plain);
            buffer = buffer[plain.Length..];
            if (buffer.IsEmpty)
                break;
            foreach (var character in characters[.._decoder.GetChars(buffer[..1], characters, flush: false)])
                Add(character);
            buffer = buffer[1..];
        }

        destination.Write(_text.GetBuffer().AsSpan(0, (int)_text.Length));
        _text.SetLength(0);
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            _text.Dispose();
            destination.Dispose();
        }

        base.Dispose(disposing);
    }

    private void Add(char character)
    {
        if (_holdsBrace)
            _text.Write(character == '\n' && _isEscaped ? AsciiJson.MarkedEnd : "}"u8);
        (_holdsBrace, _isEscaped) = (character == '}', character != '\n' && (_isEscaped || !char.IsAscii(character)));
        if (!char.IsAscii(character))
            _text.Write(Encoding.ASCII.GetBytes(AsciiJson.Escape($"{character}")));
        else if (!_holdsBrace)
            _text.WriteByte((byte)character);
    }
}
