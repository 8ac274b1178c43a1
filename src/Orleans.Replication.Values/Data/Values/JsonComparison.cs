using System.Globalization;
using System.IO.Hashing;
using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.RegularExpressions;
using Orleans.Replication.Serialization.Json;

namespace Orleans.Replication.Data;

internal enum DifferenceKind
{
    /// <summary>The other value does not have the member.</summary>
    Missing,

    /// <summary>Perhaps only another spelling, such as the name of an enum for its number.</summary>
    Reworded,
    Changed,

    /// <summary>A conversion that has guessed or rounded.</summary>
    Misread,

    /// <summary>The member is there twice, or is metadata that must come first.</summary>
    Misplaced,
}

internal readonly partial record struct JsonDifference(DifferenceKind Kind, string Path, JsonElement Given, JsonElement Kept)
{
    /// <summary>The path without the positions in arrays.</summary>
    public string Member => Positions().Replace(Path, "").TrimStart('.') is { Length: > 0 } path ? path : "value";

    [GeneratedRegex(@"\.#\d+")]
    private static partial Regex Positions();
}

/// <summary>Compares JSON values by their meaning: white space, escapes and the order of members do not count.</summary>
internal static partial class JsonComparison
{
    public static JsonDocument Parse(ReadOnlyMemory<byte> json) =>
        JsonDocument.Parse(json, new() { MaxDepth = JsonLimits.Reading.MaxDepth });

    /// <summary>Exports contain this hash: do not change it.</summary>
    public static ulong Hash(ReadOnlySpan<byte> json)
    {
        var reader = new Utf8JsonReader(json, JsonLimits.Reading);
        return !json.IsEmpty && reader.Read() ? Hash(ref reader, seed: 0) : 0;
    }

    /// <summary>Finds what one value has, and another one does not have in the same way.</summary>
    /// <exception cref="InvalidOperationException">A text has half of a surrogate pair.</exception>
    public static List<JsonDifference> Compare(JsonElement given, JsonElement kept)
    {
        var found = new List<JsonDifference>();
        Compare(given, kept, "", found);
        return found;
    }

    private static ulong Hash(ref Utf8JsonReader reader, ulong seed)
    {
        var token = reader.TokenType;
        var start = XxHash3.HashToUInt64([(byte)token], unchecked((long)seed));
        if (token is not (JsonTokenType.StartObject or JsonTokenType.StartArray))
            return XxHash3.HashToUInt64(Normal(ref reader), unchecked((long)start));
        var hash = start;
        while (reader.Read() && reader.TokenType is not (JsonTokenType.EndObject or JsonTokenType.EndArray))
        {
            if (token == JsonTokenType.StartArray)
            {
                hash = Hash(ref reader, hash);
                continue;
            }

            var name = Hash(ref reader, start);
            reader.Read();
            hash = unchecked(hash + Hash(ref reader, name));
        }

        return XxHash3.HashToUInt64([], unchecked((long)hash));
    }

    private static ReadOnlySpan<byte> Normal(scoped ref Utf8JsonReader reader)
    {
        var text = reader.ValueSpan;
        if (reader.TokenType == JsonTokenType.Number && text.Contains((byte)'.') && !text.ContainsAny("eE"u8))
            return text.TrimEnd((byte)'0').TrimEnd((byte)'.');
        if (!reader.ValueIsEscaped)
            return text;
        try
        {
            var plain = new byte[text.Length];
            return plain.AsSpan(0, reader.CopyString(plain));
        }
        catch (InvalidOperationException)
        {
            // Half of a surrogate pair.
            return text;
        }
    }

    private static ReadOnlySpan<byte> Raw(JsonElement value) => JsonMarshal.GetRawUtf8Value(value);

    private static JsonElement? Find(JsonElement value, string name) =>
        value.ValueKind == JsonValueKind.Object && value.TryGetProperty(name, out var found) ? found : null;

    private static JsonElement Unwrap(JsonElement value) => Find(value, "$values") ?? Find(value, "$value") ?? value;

    private static bool IsMetadata(JsonProperty member) => member.NameEquals("$id"u8) || member.NameEquals("$type"u8);

    /// <summary>True for null, false, 0, and what is empty.</summary>
    public static bool IsBlank(JsonElement value) => value.ValueKind switch
    {
        JsonValueKind.Object => value.EnumerateObject().All(IsMetadata),
        JsonValueKind.Array => value.GetArrayLength() == 0,
        JsonValueKind.String => value.ValueEquals(""u8),
        JsonValueKind.Number => value.GetDouble() == 0,
        var kind => kind != JsonValueKind.True,
    };

    private static void Compare(JsonElement member, JsonElement kept, string path, List<JsonDifference> found)
    {
        (var given, kept) = (Unwrap(member), Unwrap(kept));
        DifferenceKind? kind = null;

        // A reference before its object is read as null.
        if ((Find(given, "$ref") ?? Find(kept, "$ref")) is not null)
            kind = kept.ValueKind is JsonValueKind.Undefined or JsonValueKind.Null ? DifferenceKind.Changed : null;
        else if (kept.ValueKind == JsonValueKind.Undefined)
            kind = DifferenceKind.Missing;
        else if (Raw(given).SequenceEqual(Raw(kept)))
            return;
        else if ((given.ValueKind, kept.ValueKind) is (JsonValueKind.Object, JsonValueKind.Object))
            CompareMembers(given, kept, path, found);
        else if ((given.ValueKind, kept.ValueKind) is (JsonValueKind.Array, JsonValueKind.Array))
            kind = CompareItems(given, kept, path, found);
        else
            kind = CompareScalars(given, kept);
        if (kind is { } difference)
            found.Add(new(difference, path, member, kept));
    }

    private static void CompareMembers(JsonElement given, JsonElement kept, string path, List<JsonDifference> found)
    {
        Dictionary<string, (string Name, JsonElement Value)> exact = [], similar = new(StringComparer.OrdinalIgnoreCase);
        foreach (var member in kept.EnumerateObject().SkipWhile(IsMetadata))
            exact[member.Name] = similar[member.Name] = (member.Name, member.Value);
        var names = new HashSet<string>();
        foreach (var member in given.EnumerateObject().SkipWhile(IsMetadata))
        {
            var name = member.Name;
            if (name == ExactMark.Name)
                continue;
            var (keptName, other) = exact.TryGetValue(name, out var same) ? same : similar.GetValueOrDefault(name, (name, default));

            // After other members, metadata becomes a key of a dictionary, or is skipped.
            var isLate = IsMetadata(member) && Leading(given, name) is null && Leading(kept, name) is { } own
                && (exact.ContainsKey(name) || (name == "$type" && own != member.Value.ToString()));
            if (isLate || !names.Add(keptName))
                found.Add(new(DifferenceKind.Misplaced, $"{path}.{name}", member.Value, other));
            else if (!IsMetadata(member))
                Compare(member.Value, other, $"{path}.{name}", found);
        }

        static string? Leading(JsonElement value, string name) => value.EnumerateObject().TakeWhile(IsMetadata)
            .Where(member => member.Name == name).Select(member => member.Value.ToString()).FirstOrDefault();
    }

    private static DifferenceKind? CompareItems(JsonElement given, JsonElement kept, string path, List<JsonDifference> found)
    {
        // A set has its own order, and each item once.
        if (kept.GetArrayLength() <= given.GetArrayLength() && Items(kept).ToHashSet().SetEquals(Items(given)))
            return null;
        if (kept.GetArrayLength() != given.GetArrayLength())
            return DifferenceKind.Changed;
        foreach (var (position, (one, other)) in given.EnumerateArray().Zip(kept.EnumerateArray()).Index())
            Compare(one, other, $"{path}.#{position}", found);
        return null;

        static IEnumerable<ulong> Items(JsonElement array) => array.EnumerateArray().Select(item => Hash(Raw(item)));
    }

    private static DifferenceKind? CompareScalars(JsonElement given, JsonElement kept)
    {
        var (text, read) = (given.ToString(), kept.ToString());
        if ((given.ValueKind, kept.ValueKind) is (JsonValueKind.Null, JsonValueKind.Number or JsonValueKind.False))
            return DifferenceKind.Changed;
        if (text == read || (IsBlank(given) && IsBlank(kept)))
            return null;
        return (given.ValueKind, kept.ValueKind) switch
        {
            (JsonValueKind.Number or JsonValueKind.String, JsonValueKind.Number) when IsSameNumber(text, read) => null,
            (JsonValueKind.Number, JsonValueKind.Number) =>
                !IsInteger(text) && IsInteger(read) && !IsBlank(given) ? DifferenceKind.Misread : DifferenceKind.Changed,
            (JsonValueKind.String, JsonValueKind.Number) =>
                text is [var first, ..] && char.IsLetter(first) ? DifferenceKind.Reworded : DifferenceKind.Misread,
            (JsonValueKind.Number, JsonValueKind.True) => text == "1" ? null : DifferenceKind.Misread,
            (JsonValueKind.String, JsonValueKind.String) when (IsoDate().IsMatch(read) && LocalDate().IsMatch(text))
                || (Days().IsMatch(read) && !Days().IsMatch(text)) => DifferenceKind.Misread,
            (JsonValueKind.String, JsonValueKind.False) or (JsonValueKind.Number, JsonValueKind.String) => DifferenceKind.Reworded,
            _ => IsBlank(given) || IsBlank(kept) ? DifferenceKind.Changed : DifferenceKind.Reworded,
        };
    }

    private static bool IsInteger(string number) => !number.AsSpan().ContainsAny(".eE");

    /// <summary>A member for fractions may round to its precision. An integer must be exact.</summary>
    private static bool IsSameNumber(string given, string kept)
    {
        var (style, culture) = (NumberStyles.Float, CultureInfo.InvariantCulture);
        if ((IsInteger(kept) || IsInteger(given))
            && decimal.TryParse(given, style, culture, out var exact) && decimal.TryParse(kept, style, culture, out var stored))
            return exact == stored;
        return double.TryParse(given, style, culture, out var one) && double.TryParse(kept, style, culture, out var other)
            && (one == other || double.Parse(((float)one).ToString(culture), culture) == other);
    }

    [GeneratedRegex(@"^\d{4}-\d\d-\d\d")]
    private static partial Regex IsoDate();

    /// <summary>01/02/2030 has two meanings, and 12:00 has no day.</summary>
    [GeneratedRegex(@"^\s*\d{1,2}\W+\d")]
    private static partial Regex LocalDate();

    /// <summary>.NET reads the time spans "5" and "25:00:00" as days.</summary>
    [GeneratedRegex(@"^-?\d+\.\d+:\d")]
    private static partial Regex Days();
}
