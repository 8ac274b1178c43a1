using Newtonsoft.Json;
using Newtonsoft.Json.Linq;

namespace Orleans.Replication.Serialization.Json;

/// <summary>Writes a <see cref="JToken"/> as Newtonsoft.Json does, but lets the <see cref="JsonWatch"/> guard the stack.</summary>
internal sealed class TokenWriter : JsonConverter
{
    public static TokenWriter Instance { get; } = new();

    public override bool CanRead => false;

    public override bool CanConvert(Type objectType) => objectType.IsAssignableTo(typeof(JToken));

    public override object? ReadJson(JsonReader reader, Type objectType, object? existingValue, JsonSerializer serializer) =>
        throw new NotSupportedException();

    public override void WriteJson(JsonWriter writer, object? value, JsonSerializer serializer) =>
        Write((JToken)value!, writer, [.. serializer.Converters]);

    private static void Write(JToken token, JsonWriter writer, JsonConverter[] converters)
    {
        if (token is not (JObject or JArray))
        {
            token.WriteTo(writer, converters);
            return;
        }

        writer.WriteToken(token is JObject ? JsonToken.StartObject : JsonToken.StartArray);
        for (var part = token.First; part is not null && JsonWatch.MayGoDeeper(); part = part.Next)
        {
            var member = part as JProperty;
            if (member is not null)
                writer.WritePropertyName(member.Name);
            Write(member?.Value ?? part, writer, converters);
        }

        writer.WriteToken(token is JObject ? JsonToken.EndObject : JsonToken.EndArray);
    }
}
