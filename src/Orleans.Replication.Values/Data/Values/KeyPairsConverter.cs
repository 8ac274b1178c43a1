using System.Collections;
using System.Collections.Immutable;
using System.ComponentModel;
using System.Reflection;
using Newtonsoft.Json;

namespace Orleans.Replication.Data;

/// <summary>
/// Writes a dictionary whose key has no text form as an array, such as <c>[{"Key":{"Value":7},"Value":"ann"}]</c>. As the name
/// of a JSON member, such a key could not be read again.
/// </summary>
internal sealed class KeyPairsConverter<TKey, TValue> : JsonConverter
    where TKey : notnull
{
    public override bool CanConvert(Type objectType) => true;

    public override void WriteJson(JsonWriter writer, object? value, JsonSerializer serializer)
    {
        writer.WriteStartArray();
        foreach (var (key, item) in (IEnumerable<KeyValuePair<TKey, TValue>>)value!)
            serializer.Serialize(writer, new Pair(key, item));
        writer.WriteEndArray();
    }

    public override object? ReadJson(JsonReader reader, Type objectType, object? existingValue, JsonSerializer serializer)
    {
        if (serializer.Deserialize<Pair[]>(reader) is not { } pairs)
            return null;

        // A key that an edit has repeated is an error.
        var items = pairs.ToDictionary(pair => pair.Key, pair => pair.Value);
        return objectType.IsInstanceOfType(items) ? items
            : objectType == typeof(ImmutableSortedDictionary<TKey, TValue>) ? items.ToImmutableSortedDictionary()
            : objectType.IsAssignableFrom(typeof(ImmutableDictionary<TKey, TValue>)) ? items.ToImmutableDictionary()
            : objectType.GetConstructor(Type.EmptyTypes) is null ? Activator.CreateInstance(objectType, items)
            : Fill((IDictionary)Activator.CreateInstance(objectType)!, items);
    }

    private static IDictionary Fill(IDictionary dictionary, Dictionary<TKey, TValue> items)
    {
        foreach (var (key, value) in items)
            dictionary.Add(key, value);
        return dictionary;
    }

    [JsonObject(IsReference = false)]
    private sealed record Pair([property: JsonRequired] TKey Key, TValue Value);
}

/// <summary>Creates a <see cref="KeyPairsConverter{TKey, TValue}"/> where one is needed.</summary>
internal static class KeyPairsConverter
{
    /// <returns>Null if the key can be read from the name of a member.</returns>
    public static JsonConverter? For(Type? key, Type? value) =>
        key is null || value is null || key == typeof(object)
        || TypeDescriptor.GetConverter(key).CanConvertFrom(typeof(string))
        || key.GetMethods(BindingFlags.Public | BindingFlags.Static).Any(method =>
            method.Name is "op_Implicit" or "op_Explicit" && method.GetParameters()[0].ParameterType == typeof(string))
            ? null
            : (JsonConverter)Activator.CreateInstance(typeof(KeyPairsConverter<,>).MakeGenericType(key, value))!;
}
