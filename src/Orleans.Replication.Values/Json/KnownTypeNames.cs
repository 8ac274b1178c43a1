using System.Collections.Concurrent;
using Newtonsoft.Json.Serialization;
using Orleans.Serialization;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Remembers the types that Orleans' binder has allowed. That binder parses and checks the name of each object again, which takes a
/// sixth of a read. Thread-safe.
/// </summary>
internal sealed class KnownTypeNames(OrleansJsonSerializationBinder binder) : ISerializationBinder
{
    /// <summary>Imported JSON can spell one type in many ways.</summary>
    private const int MaxNames = 4096;

    private readonly ConcurrentDictionary<(string? Assembly, string Name), Type> _types = [];
    private int _count;

    public bool IsOf(ISerializationBinder other) => ReferenceEquals(binder, other);

    public Type BindToType(string? assemblyName, string typeName)
    {
        if (_types.TryGetValue((assemblyName, typeName), out var known))
            return known;
        var type = binder.BindToType(assemblyName, typeName);
        if (type is not null && Volatile.Read(ref _count) < MaxNames && _types.TryAdd((assemblyName, typeName), type))
            Interlocked.Increment(ref _count);
        return type!;
    }

    public void BindToName(Type serializedType, out string? assemblyName, out string? typeName) =>
        binder.BindToName(serializedType, out assemblyName, out typeName);
}
