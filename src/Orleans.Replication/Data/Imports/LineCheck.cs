using System.Globalization;
using System.IO.Hashing;
using System.Text;

namespace Orleans.Replication.Data;

/// <summary>
/// Hashes of the fields of a line as they were exported. They show which field was edited, also when the class has changed
/// since, or is unknown.
/// </summary>
/// <param name="Value">Of <c>value</c>.</param>
/// <param name="Bytes">Of <c>base64</c>.</param>
/// <param name="Key">Of <c>key</c> and <c>part</c>; 0 without a key.</param>
internal readonly record struct LineCheck(ulong Value, uint Bytes, uint Key)
{
    public static LineCheck Of(RecordLine line) => new(
        JsonComparison.Hash(line.Json.Span),
        XxHash32.HashToUInt32(line.Bytes.GetValueOrDefault().Span),
        line.Key.IsEmpty
            ? 0
            : XxHash32.HashToUInt32(Encoding.UTF8.GetBytes(line.Part ?? ""), unchecked((int)JsonComparison.Hash(line.Key.Span))));

    /// <exception cref="FormatException">The text is something else.</exception>
    public static LineCheck Parse(string text) => text.Split('-') is [var first, var second, var third]
        && ulong.TryParse(first, NumberStyles.AllowHexSpecifier, null, out var value)
        && uint.TryParse(second, NumberStyles.AllowHexSpecifier, null, out var bytes)
        && uint.TryParse(third, NumberStyles.AllowHexSpecifier, null, out var key)
            ? new(value, bytes, key)
            : throw new FormatException("'check' is damaged. Keep it as it was exported.");

    /// <summary>Returns a line with only the one of <c>value</c> and <c>base64</c> that is meant; with both if that is unknown.</summary>
    /// <exception cref="FormatException">The key was edited.</exception>
    public static RecordLine Resolve(RecordLine line)
    {
        if (line is { Key.IsEmpty: true } and ({ Check: null } or { Bytes: null }))
            return line;
        var now = Of(line);
        if (line.Check is not { } exported || (!line.Key.IsEmpty && now.Key != exported.Key))
            throw new FormatException("'key' only shows the key in 'part', and cannot be edited. Keep it and 'check', or remove it.");
        return line.Bytes is null || line.Json.IsEmpty || now.Bytes != exported.Bytes ? line
            : now.Value == exported.Value ? line with { Json = default }
            : line with { Bytes = null, Original = line.Bytes };
    }

    public override string ToString() => $"{Value:x}-{Bytes:x}-{Key:x}";
}
