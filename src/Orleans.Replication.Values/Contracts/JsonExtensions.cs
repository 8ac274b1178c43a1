using System.ComponentModel;
using System.Reflection;
using Newtonsoft.Json;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Json;

namespace Orleans.Replication.Serialization.Contracts;

/// <summary>
/// Finds the resolvers and converters that the description of a JSON state would run. It runs none of them, and creates
/// no attribute. In doubt, it reports one. Not thread-safe.
/// </summary>
internal sealed class JsonExtensions(KnownClasses classes)
{
    private static readonly Assembly Newtonsoft = typeof(JsonConverter).Assembly;

    /// <summary>The types that lead to no converter. States share many classes.</summary>
    private readonly HashSet<Type> _plain = [];

    /// <remarks>Also a resolver of Newtonsoft.Json counts, because it keeps what it has found for later writes.</remarks>
    public static bool AreIn(JsonSerializerSettings settings) =>
        JsonContracts.OwnOf(settings) is not null
        || JsonConvert.DefaultSettings is not null
        || settings.Converters.Any(converter => IsOfApplication(converter.GetType()));

    /// <summary>True if one of these types, or a type that it may contain, names a converter in an attribute.</summary>
    public bool AreNamedBy(IEnumerable<Type> roots)
    {
        HashSet<Type> seen = [];
        var waiting = new Stack<Type>(roots);
        while (waiting.TryPop(out var type))
        {
            if (_plain.Contains(type) || !seen.Add(type))
                continue;
            if (!TryAddContents(type, waiting))
                return true;
        }

        _plain.UnionWith(seen);
        return false;
    }

    private static bool IsOfApplication(Type type) => type.Assembly != Newtonsoft && type.IsOfApplication;

    /// <summary>True for <c>[JsonConverter(typeof(Own))]</c>, <c>ItemConverterType</c>, <c>NamingStrategyType</c> and the like.</summary>
    private static bool NamesCode(CustomAttributeData attribute)
    {
        var type = attribute.AttributeType;
        if (type.IsAssignableTo(typeof(TypeConverterAttribute)) || type.IsAssignableTo(typeof(TypeDescriptionProviderAttribute)))
            return true;
        if (type.IsAssignableTo(typeof(DefaultValueAttribute)) && IsOfApplication(type))
            return true;
        var isReadByJson = type.Assembly == Newtonsoft
            || type.Namespace?.StartsWith(typeof(DefaultValueAttribute).Namespace!, StringComparison.Ordinal) == true;
        return isReadByJson
            && attribute.ConstructorArguments.Concat(attribute.NamedArguments.Select(one => one.TypedValue)).Any(IsCode);

        static bool IsCode(CustomAttributeTypedArgument argument) => argument.Value switch
        {
            Type named => !named.IsEnum && IsOfApplication(named),
            IEnumerable<CustomAttributeTypedArgument> items => items.Any(IsCode),
            _ => false,
        };
    }

    /// <returns>False if the type or one of its members names a converter.</returns>
    private bool TryAddContents(Type type, Stack<Type> waiting)
    {
        // A generic class can have members of ever larger types. Its definition has a finite number.
        if (type.HasElementType || type.IsConstructedGenericType)
        {
            waiting.Push(type.GetElementType() ?? type.GetGenericTypeDefinition());
            Array.ForEach(type.GenericTypeArguments, waiting.Push);
            Array.ForEach([.. classes.SubclassesOf(type)], waiting.Push);
            return true;
        }

        if (type.IsGenericParameter || type.IsFunctionPointer || !IsOfApplication(type))
            return true;
        try
        {
            return TryAddMembers(type, waiting);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // For example, the assembly of an attribute is missing.
            return false;
        }
    }

    private bool TryAddMembers(Type type, Stack<Type> waiting)
    {
        var parameters = type.GetConstructors(ReflectionExtensions.Own).SelectMany(one => one.GetParameters()).ToList();
        var attributes = type.CustomAttributes
            .Concat(type.OwnMembers.SelectMany(member => member.CustomAttributes))
            .Concat(parameters.SelectMany(parameter => parameter.CustomAttributes));
        if (attributes.Any(NamesCode))
            return false;
        var contents = type.OwnMembers.Select(member => member.ValueType)
            .Concat(parameters.Select(parameter => parameter.ParameterType))
            .Concat(type.GetInterfaces())
            .Concat(classes.JsonSubclassesOf(type))
            .Append(type.BaseType);
        foreach (var inner in contents.OfType<Type>())
            waiting.Push(inner);
        return true;
    }
}
