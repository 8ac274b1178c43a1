using System.Reflection.Metadata;
using System.Text.RegularExpressions;

namespace Orleans.Replication.Serialization.TypeNames;

/// <summary>Finds and replaces the type names that Orleans' JSON serializer stores in <c>$type</c>.</summary>
internal static partial class StoredNames
{
    private static readonly TypeNameParseOptions Limits = new() { MaxNodes = 200 };

    /// <summary>Parses a stored name; null if it is not the name of a .NET type.</summary>
    public static TypeName? Parse(string text) => TypeName.TryParse(text, out var name, Limits) ? name : null;

    /// <summary>Returns the names of all classes in a record, also those in generic arguments and arrays.</summary>
    public static IEnumerable<TypeName> ClassesIn(string json) => TypeProperty().Matches(json)
        .Select(match => match.Value).Distinct().Select(Parse).OfType<TypeName>().SelectMany(ClassesIn)
        .DistinctBy(name => name.AssemblyQualifiedName);

    /// <summary>Replaces each name whose classes are all found by the current name. Changes nothing else.</summary>
    public static string Replace(string json, Func<TypeName, Type?> find)
    {
        var replaced = new Dictionary<string, string>();
        return TypeProperty().Replace(json, match => replaced.TryGetValue(match.Value, out var known)
            ? known
            : replaced[match.Value] = Parse(match.Value) is { } name && Resolve(name, find) is { } type ? Format(type) : match.Value);
    }

    /// <summary>Replaces single names. Changes nothing if the record does not have exactly these names.</summary>
    /// <param name="names">Each stored name in the order of the record, with its replacement; null keeps it.</param>
    public static string ReplaceEach(string json, (string Stored, Type? Now)[] names)
    {
        if (!TypeProperty().Matches(json).Select(match => match.Value).SequenceEqual(names.Select(name => name.Stored)))
            return json;
        var next = 0;
        return TypeProperty().Replace(json, match => names[next++].Now is { } type ? Format(type) : match.Value);
    }

    /// <summary>Returns the type with a name; null if one of its classes is not found.</summary>
    public static Type? Resolve(TypeName name, Func<TypeName, Type?> find)
    {
        if (name.IsArray)
        {
            var element = Resolve(name.GetElementType(), find);
            return name.IsSZArray ? element?.MakeArrayType() : element?.MakeArrayType(name.GetArrayRank());
        }

        if (!name.IsConstructedGenericType)
            return name.IsSimple ? find(name) : null;
        var arguments = name.GetGenericArguments().Select(argument => Resolve(argument, find)).OfType<Type>().ToArray();
        return find(name.GetGenericTypeDefinition()) is { IsGenericTypeDefinition: true } definition
            && definition.GetGenericArguments().Length == arguments.Length && name.GetGenericArguments().Length == arguments.Length
            ? definition.MakeGenericType(arguments)
            : null;
    }

    private static IEnumerable<TypeName> ClassesIn(TypeName name) => name switch
    {
        { IsSimple: true } => [name],
        { IsConstructedGenericType: true } => name.GetGenericArguments().SelectMany(ClassesIn).Append(name.GetGenericTypeDefinition()),
        _ => ClassesIn(name.GetElementType()),
    };

    private static string Format(Type type) => $"{NameOf(type)}, {type.Assembly.GetName().Name}";

    private static string NameOf(Type type) => type switch
    {
        { IsArray: true } => $"{NameOf(type.GetElementType()!)}[{new string(',', type.GetArrayRank() - 1)}]",
        { IsConstructedGenericType: true } =>
            $"{type.GetGenericTypeDefinition().FullName}[{string.Join(',', type.GenericTypeArguments.Select(argument => $"[{Format(argument)}]"))}]",
        _ => type.FullName!,
    };

    // In a JSON string, each quote has a backslash before it. So this never matches the text of a value.
    [GeneratedRegex("""(?<=(?<!\\)"\$type":\s*")[^"\\]+(?=")""")]
    private static partial Regex TypeProperty();
}
