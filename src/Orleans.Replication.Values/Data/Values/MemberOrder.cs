using System.Globalization;
using System.Text.Json;
using Orleans.Replication.Serialization.Records;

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
        return JsonNodes.Write(JsonNodes.Read(json), Sort);

        RecordNode Sort(RecordNode node)
        {
            if (node is not ObjectNode { Fields: var members })
                return node;
            var sorted = members.OrderByDescending(IsId).ThenByDescending(IsMetadata).ThenBy(member => sortsByIds ? PlaceOf(member) : 0).ToList();
            members.Clear();
            members.AddRange(sorted);
            return node;
        }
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
    public static bool HasRepeatedMetadata(ReadOnlyMemory<byte> json) => JsonNodes.Read(json).Walk().OfType<ObjectNode>()
        .Any(one => one.Fields.Where(IsMetadata).CountBy(member => member.Header!).Any(name => name.Value > 1));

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

    private static bool IsMetadata(RecordField member) => member.Header is "$id" or "$type";

    private static bool IsId(RecordField member) => member.Header is "$id";

    /// <summary>The serializer has numbered the objects as it wrote them. So any id inside a member gives its former place.</summary>
    private static long PlaceOf(RecordField member) => member.Node.Walk().OfType<ObjectNode>()
        .SelectMany(one => one.Fields.Where(IsId))
        .Select(id => ParseId(id.Node.Bytes.Span))
        .FirstOrDefault() ?? long.MaxValue;
}
