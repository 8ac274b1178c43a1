using System.Reflection.Metadata;
using Newtonsoft.Json;
using Newtonsoft.Json.Linq;
using Newtonsoft.Json.Serialization;
using Orleans.Replication.Serialization.Json;

namespace Orleans.Replication.Serialization.TypeNames;

/// <summary>Visits each class name in a JSON record, with the type that is declared at its place.</summary>
/// <param name="choose">Returns the type that reads the object. Null skips the members of the object.</param>
/// <param name="lacksProperty">Called for a class that does not read one of its stored properties.</param>
internal sealed class RecordPlaces(Func<RecordPlaces.Place, Type?> choose, Action<Type>? lacksProperty = null)
{
    private static readonly IdMembers.Resolver Contracts = new(new(given: new(), new()));

    /// <summary>
    /// Replaces the names whose class does not fit its place, if the class's successor fits. Another member may still be
    /// declared with the former class, so each place is judged alone. Changes nothing else.
    /// </summary>
    /// <param name="find">Finds the class that has a name today.</param>
    /// <param name="findSuccessor">Finds the class that has taken over a name. It is only called where a class does not fit.</param>
    public static string ReplaceUnfit(string json, Type expected, Func<TypeName, Type?> find, Func<TypeName, Type?> findSuccessor)
    {
        Dictionary<JToken, Type> replaced = new(ReferenceEqualityComparer.Instance);
        if (new RecordPlaces(Choose).Visit(json, expected) is not JContainer root || replaced.Count == 0)
            return json;
        var names = root.Descendants().OfType<JProperty>().Where(one => one is { Name: "$type", Value.Type: JTokenType.String });
        return StoredNames.ReplaceEach(json, [.. names.Select(one => ($"{one.Value}", replaced.GetValueOrDefault(one.Value)))]);

        Type? Choose(Place place)
        {
            var stored = TryResolve(place.Name, find);
            if (stored is null || place.Declared.IsAssignableFrom(stored))
                return stored;
            var successor = TryResolve(place.Name, part => findSuccessor(part) ?? find(part));
            if (place.Declared.IsAssignableFrom(successor))
                replaced[place.Token] = successor;
            return replaced.GetValueOrDefault(place.Token) ?? stored;
        }
    }

    /// <param name="expected">The type that the record is read as.</param>
    /// <returns>The record; null if it is not JSON, or if a class cannot be read from JSON.</returns>
    public JToken? Visit(string json, Type expected)
    {
        try
        {
            using var reader = new JsonTextReader(new StringReader(json)) { DateParseHandling = DateParseHandling.None };
            var root = JToken.Load(reader);
            Visit(root, expected);
            return root;
        }
        catch (JsonException)
        {
            return null;
        }
    }

    private static Type? TryResolve(TypeName name, Func<TypeName, Type?> find)
    {
        try
        {
            return StoredNames.Resolve(name, find);
        }
        catch (ArgumentException)
        {
            // A type argument does not meet its constraints.
            return null;
        }
    }

    private void Visit(JToken token, Type? declared)
    {
        if (token is not JContainer)
            return;
        var type = Nullable.GetUnderlyingType(declared ??= typeof(object)) ?? declared;
        if ((token as JObject)?["$type"] is JValue { Value: string text } named && StoredNames.Parse(text) is { } name)
        {
            if (choose(new(named, name, type)) is not { } stored)
                return;
            type = stored;
        }

        var properties = (token as JObject)?.Properties().Where(property => property.Name is not ("$type" or "$id" or "$ref")) ?? [];
        switch (Contracts.ResolveContract(type))
        {
            case JsonArrayContract list:
                foreach (var item in (token as JArray ?? token["$values"] as JArray) ?? [])
                    Visit(item, list.CollectionItemType);
                break;
            case JsonDictionaryContract dictionary:
                foreach (var entry in properties)
                    Visit(entry.Value, dictionary.DictionaryValueType);
                break;
            case JsonObjectContract members:
                foreach (var property in properties.Where(one => one.Name != ExactMark.Name))
                {
                    if (members.Properties.GetClosestMatchProperty(property.Name) is { Ignored: false } member)
                        Visit(property.Value, member.PropertyType);
                    else
                        lacksProperty?.Invoke(type);
                }

                break;
        }
    }

    /// <param name="Token">The value of the <c>$type</c>.</param>
    internal readonly record struct Place(JToken Token, TypeName Name, Type Declared);
}
