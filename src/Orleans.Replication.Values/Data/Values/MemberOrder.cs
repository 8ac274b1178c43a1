using System.Buffers;
using System.Globalization;
using System.Runtime.InteropServices;
using System.Text.Json;

namespace Orleans.Replication.Data;

/// <summary>
/// Restores the order that Orleans' JSON needs, after a program has reordered the members of a value: <c>$id</c> and
/// <c>$type</c> begin their object, and an object comes before each <c>$ref</c> to it. Names and values keep their bytes.
/// </summary>
internal static class MemberOrder
{
    /// <returns>Empty if the order is right, or if an object has its metadata twice.</returns>
    public static ReadOnlyMemory<byte> Restore(ReadOnlyMemory<byte> json)
    {
        var sortsByIds = HasEarlyReference(json.Span);
        if (!(sortsByIds || HasLateMetadata(json.Span)) || HasRepeatedMetadata(json))
            return default;
        using var document = JsonComparison.Parse(json);
        var ordered = new ArrayBufferWriter<byte>(json.Length);
        Write(document.RootElement, sortsByIds, ordered);
        return ordered.WrittenMemory;
    }

    /// <summary>True if <c>$id</c> or <c>$type</c> follows another member.</summary>
    public static bool HasLateMetadata(ReadOnlySpan<byte> json)
    {
        var reader = new Utf8JsonReader(json, JsonLimits.Reading);
        var isAtStart = false;
        while (reader.Read())
        {
            if (reader.TokenType is JsonTokenType.StartObject or JsonTokenType.EndObject)
                isAtStart = reader.TokenType == JsonTokenType.StartObject;
            if (reader.TokenType != JsonTokenType.PropertyName)
                continue;
            if (!IsMetadata(reader.ValueSpan))
                isAtStart = false;
            else if (!isAtStart)
                return true;
        }

        return false;
    }

    /// <summary>True if an object has <c>$id</c> or <c>$type</c> twice.</summary>
    public static bool HasRepeatedMetadata(ReadOnlyMemory<byte> json)
    {
        using var document = JsonComparison.Parse(json);
        return ObjectsIn(document.RootElement).Any(
            one => one.EnumerateObject().Where(IsMetadata).CountBy(member => member.Name).Any(name => name.Value > 1));
    }

    private static bool HasEarlyReference(ReadOnlySpan<byte> json)
    {
        if (json.IndexOf("\"$ref\""u8) < 0)
            return false;
        var reader = new Utf8JsonReader(json, JsonLimits.Reading);
        HashSet<long> referenced = [];
        while (reader.Read())
        {
            if (reader.TokenType != JsonTokenType.PropertyName)
                continue;
            var name = reader.ValueSpan;
            reader.Read();
            if (reader.TokenType != JsonTokenType.String || ParseId(reader.ValueSpan) is not { } id)
                continue;
            if (name.SequenceEqual("$ref"u8))
                referenced.Add(id);
            else if (name.SequenceEqual("$id"u8) && referenced.Contains(id))
                return true;
        }

        return false;
    }

    private static long? ParseId(ReadOnlySpan<byte> text) =>
        long.TryParse(text.Trim((byte)'"'), NumberStyles.None, CultureInfo.InvariantCulture, out var id) ? id : null;

    private static bool IsMetadata(ReadOnlySpan<byte> name) => name.SequenceEqual("$id"u8) || name.SequenceEqual("$type"u8);

    private static bool IsMetadata(JsonProperty member) => IsMetadata(JsonMarshal.GetRawUtf8PropertyName(member));

    private static bool IsId(JsonProperty member) => JsonMarshal.GetRawUtf8PropertyName(member).SequenceEqual("$id"u8);

    private static IEnumerable<JsonElement> ObjectsIn(JsonElement value) => value.ValueKind switch
    {
        JsonValueKind.Object => value.EnumerateObject().SelectMany(member => ObjectsIn(member.Value)).Prepend(value),
        JsonValueKind.Array => value.EnumerateArray().SelectMany(ObjectsIn),
        _ => [],
    };

    /// <summary>
    /// The serializer has numbered the objects as it wrote them. So any id inside a member gives its former place.
    /// </summary>
    private static long PlaceOf(JsonProperty member) => ObjectsIn(member.Value)
        .SelectMany(one => one.EnumerateObject().Where(IsId))
        .Select(id => ParseId(JsonMarshal.GetRawUtf8Value(id.Value)))
        .FirstOrDefault() ?? long.MaxValue;

    private static void Write(JsonElement value, bool sortsByIds, ArrayBufferWriter<byte> output)
    {
        if (value.ValueKind == JsonValueKind.Object)
        {
            var members = value.EnumerateObject().OrderByDescending(IsId).ThenByDescending(IsMetadata);
            output.Write("{"u8);
            foreach (var (index, member) in (sortsByIds ? members.ThenBy(PlaceOf) : members).Index())
            {
                output.Write(index == 0 ? "\""u8 : ",\""u8);
                output.Write(JsonMarshal.GetRawUtf8PropertyName(member));
                output.Write("\":"u8);
                Write(member.Value, sortsByIds, output);
            }

            output.Write("}"u8);
        }
        else if (value.ValueKind == JsonValueKind.Array)
        {
            output.Write("["u8);
            foreach (var (index, item) in value.EnumerateArray().Index())
            {
                output.Write(index == 0 ? [] : ","u8);
                Write(item, sortsByIds, output);
            }

            output.Write("]"u8);
        }
        else
        {
            output.Write(JsonMarshal.GetRawUtf8Value(value));
        }
    }
}
