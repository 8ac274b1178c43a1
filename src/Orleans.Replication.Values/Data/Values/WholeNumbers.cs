using System.Globalization;
using System.Text.Json;
using Orleans.Replication.Serialization.Records;

namespace Orleans.Replication.Data;

/// <summary>
/// Writes <c>1500.0</c> and <c>1.5e3</c> as <c>1500</c> where the serializer reads only that, as for an <c>int</c>. Other
/// members keep their text, because a <c>decimal</c> stores its digits. It finds the members by trying to read the
/// value, so any serializer works. Lives for one request.
/// </summary>
/// <param name="canRead">Returns true if the grain can read a value.</param>
internal sealed class WholeNumbers(Func<ReadOnlyMemory<byte>, CancellationToken, ValueTask<bool>> canRead)
{
    /// <summary>Each probe reads the whole value again. Further members get integers.</summary>
    private const int MaxProbes = 64;

    /// <summary>A <c>decimal</c> holds each number of this length exactly.</summary>
    private const int MaxNumberBytes = 28;

    /// <summary>Whether a member needs an integer, by its path.</summary>
    private readonly Dictionary<string, bool> _needsInteger = [];

    /// <returns>The value that the grain can read. If there is none, one in which only other faults are left.</returns>
    public async ValueTask<ReadOnlyMemory<byte>> RewriteAsync(ReadOnlyMemory<byte> json, CancellationToken cancellationToken)
    {
        if (!HasAny(json.Span))
            return json;
        var root = JsonNodes.Read(json);
        Dictionary<RecordNode, Number> numbers = [];
        Find(root, "", numbers);
        var unknown = numbers.Values.Select(number => number.Member).Where(member => !_needsInteger.ContainsKey(member)).Distinct().ToList();
        if (unknown.Count > 0 && await canRead(json, cancellationToken).ConfigureAwait(false))
        {
            unknown.ForEach(member => _needsInteger[member] = false);
            return json;
        }

        if (unknown.Count > 0 && await CanReadAsync(except: null).ConfigureAwait(false))
        {
            foreach (var member in unknown.Take(MaxProbes))
                _needsInteger[member] = !await CanReadAsync(member).ConfigureAwait(false);
        }

        return Rewrite(except: null);

        ValueTask<bool> CanReadAsync(string? except) => canRead(Rewrite(except), cancellationToken);

        // A value that needs no change keeps its bytes.
        ReadOnlyMemory<byte> Rewrite(string? except)
        {
            var integers = numbers.Where(one => one.Value.Member != except && _needsInteger.GetValueOrDefault(one.Value.Member, true))
                .ToDictionary(one => one.Key, one => JsonNodes.Verbatim(one.Value.Integer.ToString(CultureInfo.InvariantCulture)));
            return integers.Count == 0 ? json : JsonNodes.Write(root, node => integers.GetValueOrDefault(node, node));
        }
    }

    private static bool HasAny(ReadOnlySpan<byte> json)
    {
        for (var reader = new Utf8JsonReader(json, JsonLimits.Reading); !json.IsEmpty && reader.Read();)
        {
            if (reader.TokenType == JsonTokenType.Number && AsInteger(reader.ValueSpan) is not null)
                return true;
        }

        return false;
    }

    /// <returns>Null for a number that has a fraction, or is written as an integer already.</returns>
    private static Int128? AsInteger(ReadOnlySpan<byte> number)
    {
        if (!number.ContainsAny(".eE"u8) || number.Length > MaxNumberBytes
            || !decimal.TryParse(number, NumberStyles.Float, CultureInfo.InvariantCulture, out var value)
            || !decimal.IsInteger(value))
        {
            return null;
        }

        // A decimal reads 1e-40 as 0.
        var digits = number.IndexOfAny("eE"u8) is >= 0 and var end ? number[..end] : number;
        return value == 0 && digits.ContainsAnyInRange((byte)'1', (byte)'9') ? null : (Int128)value;
    }

    private static void Find(RecordNode value, string member, Dictionary<RecordNode, Number> found)
    {
        if (value.Form == (byte)JsonTokenType.Number && AsInteger(value.Bytes.Span) is { } integer)
            found[value] = new(member, integer);

        // Two subclasses can have members of one name.
        var owner = member + JsonNodes.TextOf(value, "$type");
        foreach (var inner in value.Fields ?? [])
            Find(inner.Node, value is ListNode ? member : $"{owner}.{inner.Header}", found);
    }

    /// <param name="Member">Its path, without the positions in arrays.</param>
    private readonly record struct Number(string Member, Int128 Integer);
}
