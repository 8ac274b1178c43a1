using System.Buffers;
using System.Globalization;
using System.Numerics;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Newtonsoft.Json.Linq;
using Orleans.Runtime;

namespace Orleans.Replication.Serialization.RoundTrips;

/// <summary>Numbers, flags, texts, times and ids: when two are equal, and which of them each serializer keeps.</summary>
internal static class Scalars
{
    private static readonly JsonDocumentOptions Lenient =
        new() { MaxDepth = 1000, AllowTrailingCommas = true, CommentHandling = JsonCommentHandling.Skip };

    public static bool IsNumber(object value) =>
        value is BigInteger || (value is not Enum && Convert.GetTypeCode(value) is >= TypeCode.SByte and <= TypeCode.Decimal);

    /// <summary>Compares numbers by value, texts ordinally, and times with their kind or offset.</summary>
    public static bool AreEqual(object value, object copy) => (value, copy) switch
    {
        (DateTime one, DateTime other) => one.Kind == other.Kind && (one == other || IsSkippedTo(one, other)),
        (DateTimeOffset one, DateTimeOffset other) => one.EqualsExact(other),
        (byte[] one, byte[] other) => one.AsSpan().SequenceEqual(other),
        (Array one, Array other) => one.GetType() == other.GetType() && BytesOf(one).SequenceEqual(BytesOf(other)),
        (StringBuilder one, StringBuilder other) => one.Equals(other),

        // A grain or an observer is stored as its reference.
        (IAddressable and not GrainReference, IAddressable) => true,
        _ when IsJsonTree(value.GetType()) => (value.GetType() == copy.GetType() || (value, copy) is (JsonNode, JsonNode))
            && IsSameJson(JsonOf(value), JsonOf(copy)),
        _ when value.GetType() != copy.GetType() && IsNumber(value) && IsNumber(copy) => DigitsOf(value) == DigitsOf(copy),
        _ => value.Equals(copy),
    };

    /// <summary>True for two times with the same digits, or of the same instant.</summary>
    public static bool DifferOnlyInKind(object value, object copy) =>
        (value, copy) is (DateTime one, DateTime other) && (one == other || one.ToUniversalTime() == other.ToUniversalTime());

    /// <summary>True for the types of both JSON libraries that hold any JSON.</summary>
    public static bool IsJsonTree(Type type) =>
        type == typeof(JsonElement) || type == typeof(JsonDocument) || type.IsAssignableTo(typeof(JsonNode)) || type.IsAssignableTo(typeof(JToken));

    /// <summary>Returns the text of a value whose type <see cref="IsJsonTree"/>; null for a default <see cref="JsonElement"/>.</summary>
    public static string? JsonOf(object tree) => tree switch
    {
        JToken token => token.ToString(Newtonsoft.Json.Formatting.None),
        JsonElement { ValueKind: JsonValueKind.Undefined } => null,
        JsonElement element => element.GetRawText(),
        JsonDocument document => document.RootElement.GetRawText(),
        _ => ((JsonNode)tree).ToJsonString(),
    };

    /// <summary>False if a text has half of a surrogate pair, which UTF-8 cannot hold.</summary>
    public static bool IsKept(string? text)
    {
        var rest = text.AsSpan();
        while (rest.IndexOfAnyInRange('\uD800', '\uDFFF') is >= 0 and var at)
        {
            if (Rune.DecodeFromUtf16(rest[at..], out _, out var length) != OperationStatus.Done)
                return false;
            rest = rest[(at + length)..];
        }

        return true;
    }

    public static bool IsKept(char character) => !char.IsSurrogate(character);

    /// <summary>JSON may leave out a time that equals the default. A local time that the clock skips is read as another one.</summary>
    public static bool IsKept(DateTime time) => time.Kind switch
    {
        DateTimeKind.Unspecified => true,
        DateTimeKind.Utc => time.Ticks != 0,
        _ => time.Year is > 2000 and < 9999 && time.ToUniversalTime().ToLocalTime() == time,
    };

    public static bool IsKept(DateTimeOffset time) => time.UtcTicks != 0 || time.Offset == TimeSpan.Zero;

    /// <summary>True for the keys with which JSON stores its metadata.</summary>
    public static bool IsReservedKey(string? key) => key is "$id" or "$ref" or "$type" or "$values" or "$value";

    /// <summary>
    /// True for a local time that the clock skips, such as 2:30 at the start of summer time, and its copy 3:30. Serializers store
    /// a local time as an instant, and both are the same instant.
    /// </summary>
    private static bool IsSkippedTo(DateTime time, DateTime copy) =>
        time.Kind == DateTimeKind.Local && TimeZoneInfo.Local.IsInvalidTime(time) && time.ToUniversalTime() == copy.ToUniversalTime();

    /// <param name="numbers">An array of a primitive type.</param>
    private static ReadOnlySpan<byte> BytesOf(Array numbers) =>
        MemoryMarshal.CreateReadOnlySpan(ref MemoryMarshal.GetArrayDataReference(numbers), Buffer.ByteLength(numbers));

    private static bool IsSameJson(string? one, string? other)
    {
        if (one == other || one is null || other is null)
            return one == other;
        try
        {
            return JsonElement.DeepEquals(JsonElement.Parse(one, Lenient), JsonElement.Parse(other, Lenient));
        }
        catch (JsonException)
        {
            return false;
        }
    }

    /// <summary>Returns the shortest text of a number, which is the same for 1.50m and 1.5.</summary>
    private static string DigitsOf(object number)
    {
        var text = Convert.ToString(number, CultureInfo.InvariantCulture)!;
        var fits = decimal.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out var exact);
        return fits ? exact.ToString("G29", CultureInfo.InvariantCulture) : text;
    }
}
