using System.Collections.Concurrent;
using System.Reflection;
using Orleans.Serialization.TypeSystem;

namespace Orleans.Replication.Serialization.TypeNames;

/// <summary>Finds a class or an enum that has moved to another assembly, and has kept its full name. Thread-safe.</summary>
/// <remarks>It permits nothing: the serializer still checks each type against Orleans' allowed types.</remarks>
internal sealed class MovedTypes(TypeConverter names)
{
    /// <summary>It grows only with the types of the program. A miss is not kept, because assemblies are loaded on demand.</summary>
    private readonly ConcurrentDictionary<string, Type> _found = new(StringComparer.Ordinal);

    /// <summary>Returns the only type with a full name, or the only permitted one of several; otherwise null.</summary>
    public Type? Find(string fullName)
    {
        if (_found.TryGetValue(fullName, out var known))
            return known;
        var types = AppDomain.CurrentDomain.GetAssemblies().Select(one => FindIn(one, fullName)).OfType<Type>().Distinct().ToList();
        if (types.Count > 1)
            types = types.FindAll(IsPermitted);
        return types is [var only] ? _found.GetOrAdd(fullName, only) : null;
    }

    private static Type? FindIn(Assembly assembly, string fullName)
    {
        try
        {
            return assembly.GetType(fullName);
        }
        catch (Exception error) when (error is IOException or TypeLoadException or BadImageFormatException or ArgumentException)
        {
            return null;
        }
    }

    private bool IsPermitted(Type type)
    {
        try
        {
            return names.TryParse($"{type.FullName},{type.Assembly.GetName().Name}", out _);
        }
        catch (InvalidOperationException)
        {
            // Orleans throws for a type that is not allowed.
            return false;
        }
    }
}
