using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using Google.Protobuf;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Data;
using Orleans.Runtime;

namespace Orleans.Replication.Cli;

/// <summary>
/// Grain ids and names as <c>state list</c> prints them, and as the other commands take them. <c>\u001b</c> is a character
/// that a terminal would act on, and <c>\xff</c> a byte that is not UTF-8. Other backslashes are text.
/// </summary>
internal static partial class ListedText
{
    /// <summary>A slash in the type is escaped, so the first slash always ends the type.</summary>
    public static string Of(GrainId grain) =>
        $"{Of(grain.Type.AsSpan()).Replace("/", @"\u002f", StringComparison.Ordinal)}/{Of(grain.Key.AsSpan())}";

    public static string Of(string text) => DataFiles.Printable(Escapes().Replace(text, match => $@"\u005c{match.Value[1..]}"));

    public static string Parse(string text) => Encoding.UTF8.GetString(BytesOf(text).Span);

    /// <returns>Null for an id without escapes. The silo splits that one, because it knows the types with a slash.</returns>
    public static ExactGrain? ParseGrain(string text) => Escapes().IsMatch(text) && text.Split('/', 2) is [[_, ..] type, var key]
        ? new() { Type = BytesOf(type), Key = BytesOf(key) }
        : null;

    /// <summary>Parses an id for a backup, whose catalog knows the types with a slash.</summary>
    public static GrainId ParseGrain(string text, DataMap map) => GrainKeys.Of(ParseGrain(text)) ?? map.ParseGrain(Parse(text));

    private static string Of(ReadOnlySpan<byte> bytes)
    {
        var (text, characters) = ("", new char[bytes.Length]);
        while (true)
        {
            var status = System.Text.Unicode.Utf8.ToUtf16(bytes, characters, out var read, out var written, replaceInvalidSequences: false);
            text += Of(new string(characters, 0, written));
            if (status == OperationStatus.Done)
                return text;
            text += $@"\x{bytes[read]:x2}";
            bytes = bytes[(read + 1)..];
        }
    }

    private static ByteString BytesOf(string text) => ByteString.CopyFrom(
        Escapes().Split(text).SelectMany((piece, number) => number % 2 == 0 ? Encoding.UTF8.GetBytes(piece)
            : piece[1] == 'x' ? Convert.FromHexString(piece[2..])
            : Encoding.UTF8.GetBytes($"{(char)int.Parse(piece[2..], NumberStyles.HexNumber, CultureInfo.InvariantCulture)}")).ToArray());

    [GeneratedRegex(@"(\\u00(?:[0189][0-9a-f]|2f|5c|7f)|\\u20(?:2[89a-e]|6[6-9])|\\x[89a-f][0-9a-f])")]
    private static partial Regex Escapes();
}
