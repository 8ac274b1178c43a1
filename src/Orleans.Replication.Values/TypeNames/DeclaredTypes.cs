using System.Collections.Concurrent;
using System.Reflection;
using System.Reflection.Metadata;

namespace Orleans.Replication.Serialization.TypeNames;

/// <summary>
/// Finds the classes for names in one record whose aliases were never recorded. It takes the class that is declared at
/// the place of the name, if nothing else can be meant and nothing is lost: the class has an alias and no subclasses,
/// and it has each stored property.
/// </summary>
internal sealed class DeclaredTypes
{
    private static readonly ConcurrentDictionary<Type, bool> Candidates = new();

    private readonly IReadOnlySet<string> _unknown;
    private readonly Func<TypeName, Type?> _find;
    private readonly Dictionary<string, Type> _found = [];
    private readonly HashSet<Type> _unfit = [];

    private DeclaredTypes(IReadOnlySet<string> unknown, Func<TypeName, Type?> find) => (_unknown, _find) = (unknown, find);

    /// <summary>Returns the classes that were found, by their former full names.</summary>
    /// <param name="json">The record.</param>
    /// <param name="expected">The type that the record is read as.</param>
    /// <param name="unknown">The full names to search for.</param>
    /// <param name="find">Finds the classes of the other names.</param>
    public static Dictionary<string, Type> Find(string json, Type expected, IReadOnlySet<string> unknown, Func<TypeName, Type?> find)
    {
        var search = new DeclaredTypes(unknown, find);
        var places = new RecordPlaces(search.Choose, type => search._unfit.Add(DefinitionOf(type)));
        if (places.Visit(json, expected) is null)
            return [];

        // Two stored classes cannot both be the former name of one class.
        return search._found.GroupBy(pair => pair.Value).Where(names => names.Count() == 1 && !search._unfit.Contains(names.Key))
            .ToDictionary(names => names.Single().Key, names => names.Key);
    }

    private static Type DefinitionOf(Type type) => type.IsGenericType ? type.GetGenericTypeDefinition() : type;

    private static bool IsCandidate(Type type) =>
        !type.IsAbstract && type.IsDefined(typeof(AliasAttribute), inherit: false) && (type.IsSealed || !HasSubclass(type));

    private static bool HasSubclass(Type type) => AppDomain.CurrentDomain.GetAssemblies()
        .Where(assembly => assembly == type.Assembly || assembly.GetReferencedAssemblies().Any(used => used.Name == type.Assembly.GetName().Name))
        .SelectMany(TypesOf)
        .Any(other => other?.BaseType is { } parent && DefinitionOf(parent) == type);

    public static Type?[] TypesOf(Assembly assembly)
    {
        try
        {
            return assembly.GetTypes();
        }
        catch (ReflectionTypeLoadException error)
        {
            return error.Types;
        }
    }

    private Type? Choose(RecordPlaces.Place place)
    {
        Match(place.Name, place.Declared);
        return StoredNames.Resolve(place.Name, part => _found.GetValueOrDefault(part.FullName) ?? _find(part));
    }

    /// <summary>Pairs the classes in a stored name with those in the declared type.</summary>
    private void Match(TypeName name, Type declared)
    {
        if (name.IsArray)
        {
            if ((declared.GetElementType() ?? (declared.GenericTypeArguments is [var item] ? item : null)) is { } element)
                Match(name.GetElementType(), element);
        }
        else if (name.IsConstructedGenericType)
        {
            if (name.GetGenericArguments().Length != declared.GenericTypeArguments.Length)
                return;
            Match(name.GetGenericTypeDefinition(), declared.GetGenericTypeDefinition());
            foreach (var (argument, type) in name.GetGenericArguments().Zip(declared.GenericTypeArguments))
                Match(argument, type);
        }
        else if (_unknown.Contains(name.FullName) && !declared.IsConstructedGenericType && Candidates.GetOrAdd(declared, IsCandidate))
        {
            _found.TryAdd(name.FullName, declared);
        }
    }
}
