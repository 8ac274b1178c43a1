using System.Globalization;
using System.IO.Hashing;
using System.Runtime.InteropServices;
using System.Text.Json;

namespace Orleans.Replication.Data;

internal enum Severity
{
    /// <summary>The grain computes the member, so it may be out of date after an edit.</summary>
    Note,

    /// <summary>Probably a typing error. In an export, the data may be older than its class.</summary>
    Doubt,
    Error,
}

internal sealed record LineFinding(Severity Severity, string Text);

/// <summary>
/// Finds what a grain would read differently from how a JSON value has it. It lets the serializer read and write the value,
/// and compares the two. So any serializer and any settings work.
/// </summary>
/// <param name="rewrite">Reads and writes a value. Returns nothing if that fails.</param>
internal sealed class Misreadings(Func<ReadOnlyMemory<byte>, CancellationToken, ValueTask<ReadOnlyMemory<byte>>> rewrite)
{
    /// <summary>Each probe reads the whole value again.</summary>
    private const int MaxProbes = 64;

    /// <summary>
    /// The defaults of value types. Dates come before times, because a date reads a time as one of today.
    /// </summary>
    private static readonly byte[][] Defaults =
    [
        [.. "0"u8], [.. "{}"u8], [.. "\"0001-01-01T00:00:00Z\""u8], [.. "\"0001-01-01\""u8], [.. "\"00:00:00\""u8],
        [.. "\"00000000-0000-0000-0000-000000000000\""u8],
    ];

    /// <summary>Whether the serializer reads null as the default of a value type, by the path of the member.</summary>
    private readonly Dictionary<string, bool> _losesNull = [];

    /// <summary>Whether the serializer reads a member, by its path.</summary>
    private readonly Dictionary<(string Member, bool IsBlank), bool> _isRead = [];

    private readonly KnownForms _forms = new();

    /// <summary>A member that is read either refuses this value, or keeps its text.</summary>
    private static ReadOnlySpan<byte> Probe => "[[\"orleans-replication-probe\"]]"u8;

    /// <param name="given">The value.</param>
    /// <param name="original">The value before it was edited; empty if unknown.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    /// <returns>The most severe finding; null if there is none.</returns>
    public async ValueTask<LineFinding?> FindAsync(
        ReadOnlyMemory<byte> given, ReadOnlyMemory<byte> original, CancellationToken cancellationToken)
    {
        try
        {
            if (_forms.HasAllOf(given.Span) && original.IsEmpty)
                return null;
            var kept = await rewrite(given, cancellationToken).ConfigureAwait(false);
            var found = kept.IsEmpty || kept.Span.SequenceEqual(given.Span)
                ? null
                : await CompareAsync(given, kept, original, cancellationToken).ConfigureAwait(false);
            if (found is null or { Severity: Severity.Note })
                _forms.AddLast();
            return original.IsEmpty ? found : FindRounded(given, original) ?? found;
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            // The serializer accepts more than strict JSON.
            return null;
        }
    }

    /// <summary>JavaScript and some versions of jq keep each number as a double, and so change members that nobody edited.</summary>
    private static LineFinding? FindRounded(ReadOnlyMemory<byte> given, ReadOnlyMemory<byte> original)
    {
        using JsonDocument edited = JsonComparison.Parse(given), before = JsonComparison.Parse(original);
        return JsonComparison.Compare(before.RootElement, edited.RootElement)
            .Where(edit => (edit.Given.ValueKind, edit.Kept.ValueKind) is (JsonValueKind.Number, JsonValueKind.Number)
                && edit.Kept.TryGetDecimal(out var now) && now == Rounded(edit.Given))
            .Select(edit => new LineFinding(
                Severity.Error,
                $"'{edit.Member}' was {edit.Given} and is now {edit.Kept}, so the program that edited the line has rounded it."))
            .FirstOrDefault();

        static decimal? Rounded(JsonElement number) => decimal.TryParse(
            number.GetDouble().ToString(CultureInfo.InvariantCulture), NumberStyles.Float, CultureInfo.InvariantCulture,
            out var rounded) ? rounded : null;
    }

    private static LineFinding? Judge(JsonDifference difference, bool isRead, bool isEdited)
    {
        var (kind, _, given, kept) = difference;
        return kind switch
        {
            DifferenceKind.Misplaced => new(
                Severity.Error,
                $"'{difference.Member}' is repeated or out of order. '$id' and '$type' must come first in their object."),
            DifferenceKind.Missing when !isRead =>
                new(Severity.Doubt, $"The grain would ignore '{difference.Member}', because its type reads no such member. "
                    + "Check its name, and that the serializer can set it."),
            _ when !isRead => new(
                isEdited ? Severity.Doubt : Severity.Note, $"{Reading()} Its type computes this member, or cannot set it."),

            // A serializer may leave out a member because it has its default value. A fraction was rounded to that.
            DifferenceKind.Missing when given.ValueKind == JsonValueKind.Number && given.GetDouble() % 1 != 0 =>
                new(Severity.Doubt, Reading()),
            DifferenceKind.Changed => new(Severity.Doubt, Reading()),
            DifferenceKind.Misread => new(
                Severity.Error, $"{Reading()} Write numbers as 19.90 or 3, dates as \"2030-01-31\", and time spans as \"1.00:00:00\"."),
            _ => null,
        };

        string Reading() => $"'{difference.Member}' is {Short(given)}, but the grain would read {Short(kept)}.";

        static string Short(JsonElement value) => value.ValueKind == JsonValueKind.Undefined ? "its default"
            : value.GetRawText() is var text && text.Length > 80 ? $"{text[..80]}..." : text;
    }

    private static byte[] With(ReadOnlySpan<byte> json, JsonElement member, ReadOnlySpan<byte> other)
    {
        var value = JsonMarshal.GetRawUtf8Value(member);
        _ = json.Overlaps(value, out var start);
        return [.. json[..start], .. other, .. json[(start + value.Length)..]];
    }

    private async Task<bool> IsReadAsync(
        ReadOnlyMemory<byte> given, ReadOnlyMemory<byte> kept, JsonDifference difference, CancellationToken cancellationToken)
    {
        var result = await rewrite(With(given.Span, difference.Given, Probe), cancellationToken).ConfigureAwait(false);
        if (!result.IsEmpty || (difference.Kind == DifferenceKind.Missing && JsonComparison.IsBlank(difference.Given)))
            return result.IsEmpty || result.Span.IndexOf(Probe[3..^3]) >= 0;

        // For a constructor, a serializer may convert each member, and then drop it. Then no number has any effect.
        foreach (var number in (byte[][])[[(byte)'0'], [(byte)'1'], [(byte)'7']])
        {
            result = await rewrite(With(given.Span, difference.Given, number), cancellationToken).ConfigureAwait(false);
            if (!result.Span.SequenceEqual(kept.Span))
                return true;
        }

        // A serializer that skips default values never sets a member to false.
        return difference.Given.ValueKind == JsonValueKind.False;
    }

    /// <summary>
    /// A serializer that skips nulls and defaults leaves out both <c>null</c> and the <c>0</c> of an <c>int</c>, but
    /// writes the <c>0</c> of an <c>int?</c>. So a member cannot hold null if a default in its place gives the same
    /// result.
    /// </summary>
    private async Task<bool> LosesNullAsync(
        ReadOnlyMemory<byte> given, ReadOnlyMemory<byte> kept, JsonElement member, CancellationToken cancellationToken)
    {
        foreach (var other in Defaults)
        {
            var result = await rewrite(With(given.Span, member, other), cancellationToken).ConfigureAwait(false);
            if (!result.IsEmpty)
                return result.Span.SequenceEqual(kept.Span);
        }

        return false;
    }

    private async Task<LineFinding?> CompareAsync(
        ReadOnlyMemory<byte> given, ReadOnlyMemory<byte> kept, ReadOnlyMemory<byte> original, CancellationToken cancellationToken)
    {
        using JsonDocument one = JsonComparison.Parse(given), other = JsonComparison.Parse(kept);
        using var before = original.IsEmpty ? null : JsonComparison.Parse(original);
        var edits = before is null
            ? null
            : JsonComparison.Compare(one.RootElement, before.RootElement).Select(edit => edit.Path).ToHashSet();
        var (worst, probes, nullProbes) = (default(LineFinding), 0, 0);
        foreach (var difference in JsonComparison.Compare(one.RootElement, other.RootElement))
        {
            // A member that was not edited may follow one that was. A lost reference is no such member.
            if (edits is not null && !IsInEdit(difference.Path) && difference.Given.ValueKind != JsonValueKind.Object)
                continue;
            var member = (difference.Member, JsonComparison.IsBlank(difference.Given));
            if (!_isRead.ContainsKey(member) && probes++ < MaxProbes)
                _isRead[member] = await IsReadAsync(given, kept, difference, cancellationToken).ConfigureAwait(false);
            var isRead = _isRead.GetValueOrDefault(member, true);
            var isSkippedNull = isRead && difference is { Kind: DifferenceKind.Missing, Given.ValueKind: JsonValueKind.Null };
            if (isSkippedNull && !_losesNull.ContainsKey(member.Member) && nullProbes++ < MaxProbes)
            {
                _losesNull[member.Member] =
                    await LosesNullAsync(given, kept, difference.Given, cancellationToken).ConfigureAwait(false);
            }

            var found = isSkippedNull && _losesNull.GetValueOrDefault(member.Member)
                ? new(Severity.Doubt, $"'{member.Member}' is null, but its type cannot hold that: the grain would read its "
                    + "default. Write a value, or leave the member out.")
                : Judge(difference, isRead, edits?.Contains(difference.Path) == true);
            worst = worst is null || found?.Severity > worst.Severity ? found : worst;
        }

        return worst;

        bool IsInEdit(string path)
        {
            while (path.Length > 0 && !edits.Contains(path))
                path = path[..path.LastIndexOf('.')];
            return edits.Contains(path);
        }
    }

    /// <summary>
    /// Remembers in which forms each member was read correctly, such as "a number with a fraction". Most lines of a file
    /// have no new form, and a look at that costs far less than the serializer.
    /// </summary>
    private sealed class KnownForms
    {
        private const int MaxKept = 1 << 16;

        /// <summary>A longer text is no number, date or time span.</summary>
        private const int MaxPatternBytes = 40;

        private readonly HashSet<long> _known = [];
        private readonly HashSet<long> _new = [];
        private readonly HashSet<long> _names = [];
        private readonly Stack<(long Path, long Start, bool HasMembers)> _open = [];

        public bool HasAllOf(ReadOnlySpan<byte> json)
        {
            _new.Clear();
            _names.Clear();
            _open.Clear();
            var reader = new Utf8JsonReader(json, JsonLimits.Reading);
            var (parent, path, isRepeated) = ((Path: 0L, Start: 0L, HasMembers: false), 0L, false);
            for (ReadOnlySpan<byte> name = []; reader.Read() && _new.Count < MaxKept;)
            {
                var token = reader.TokenType;
                if (token == JsonTokenType.PropertyName)
                {
                    name = reader.ValueSpan;
                    parent.HasMembers |= !name.StartsWith((byte)'$');
                    path = Mix(name, parent.Path ^ (parent.HasMembers ? 1 : 0));
                    isRepeated |= !_names.Add(Mix(name, parent.Start));
                    continue;
                }

                var isName = name.SequenceEqual("$type"u8) || name.SequenceEqual("$ref"u8);
                var form = isName ? parent.Path = Mix(reader.ValueSpan, path) : FormOf(token, reader.ValueSpan, path);
                if (!_known.Contains(form))
                    _new.Add(form);
                if (token is JsonTokenType.StartObject or JsonTokenType.StartArray)
                {
                    _open.Push(parent);
                    parent = (form, Mix([], reader.TokenStartIndex), false);
                }
                else if (token is JsonTokenType.EndObject or JsonTokenType.EndArray)
                {
                    parent = _open.Pop();
                }

                path = parent.Path;
                name = [];
            }

            return _new.Count == 0 && !isRepeated;
        }

        public void AddLast()
        {
            if (_known.Count < MaxKept)
                _known.UnionWith(_new);
        }

        private static long Mix(ReadOnlySpan<byte> bytes, long seed) => unchecked((long)XxHash3.HashToUInt64(bytes, seed));

        private static long FormOf(JsonTokenType token, ReadOnlySpan<byte> text, long path)
        {
            path = Mix([(byte)token], path);
            if (token == JsonTokenType.Number)
            {
                var point = text.IndexOf((byte)'.');
                var fraction = point < 0 ? 0 : text[(point + 1)..].ContainsAnyExcept((byte)'0') ? 1 : 2;
                var isSpecial = text is [(byte)'1'] || !text.ContainsAnyInRange((byte)'1', (byte)'9') || text.ContainsAny("eE"u8)
                    || (fraction == 2 && point > 15);
                return isSpecial ? Mix(text, path) : Mix([(byte)fraction, (byte)Math.Min(text.Length / 8, 4)], path);
            }

            if (token != JsonTokenType.String || text.Length > MaxPatternBytes
                || (text is [var first, ..] && (first >= 0x80 || char.IsAsciiLetter((char)first))))
                return path;
            foreach (var sign in text)
                path = sign >= 0x80 || char.IsAsciiLetterOrDigit((char)sign) ? path : Mix([sign], path);
            var digits = text.IndexOfAnyExceptInRange((byte)'0', (byte)'9');
            var size = !text.ContainsAnyInRange((byte)'1', (byte)'9') ? 0 : digits == 2 && text.SequenceCompareTo("24"u8) > 0 ? 2 : 1;
            return Mix([(byte)Math.Min(digits + 1, 6), (byte)size, (byte)Math.Min(text.Length, 1)], path);
        }
    }
}
