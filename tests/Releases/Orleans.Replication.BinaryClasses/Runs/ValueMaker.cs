using System.Collections;
using System.Collections.Immutable;
using System.Reflection;
using System.Runtime.CompilerServices;
using Orleans.Replication.BinaryClasses.Classes;

namespace Orleans.Replication.BinaryClasses.Runs;

/// <summary>Creates one random value. Its members often share texts and objects, and its objects may form cycles.</summary>
/// <param name="edited">The class for members of the type <c>IEdited</c>.</param>
/// <param name="objects">About how many objects the value may have.</param>
/// <param name="hasExtremes">True to include null and numbers that a narrower type cannot hold.</param>
internal sealed class ValueMaker(Random random, Type[] common, Type edited, int objects, bool hasExtremes)
{
    private const int MaxDepth = 8;

    private readonly Dictionary<Type, List<object>> _made = [];
    private int _left = objects;

    public bool MayHaveCycles { get; init; } = true;

    public object Make(Type type) => Create(type, depth: 0);

    private object? MakeMember(Type type, int depth)
    {
        if (Nullable.GetUnderlyingType(type) is { } inner)
            return hasExtremes && random.Next(4) == 0 ? null : Create(inner, depth);
        if (type.IsValueType)
            return Create(type, depth);
        if (depth > MaxDepth || random.Next(12) == 0)
            return null;
        if (type == typeof(object))
        {
            type = PickForObject();

            // An edit may turn a list of enums into a list of numbers. One object cannot be read as both.
            if (type.GenericTypeArguments is [{ IsEnum: true }])
                return CreateCollection(type, depth);
        }
        else if (type.IsAbstract && !type.IsGenericType && type != typeof(Type))
            type = edited.IsAssignableTo(type) ? edited : random.Pick(Array.FindAll(common, type.IsAssignableFrom));

        // A shared object of the edited class would leave few different ones in a list.
        var isShared = _left <= 0 || random.Next(type == edited ? 10 : 3) == 0;
        return isShared && _made.TryGetValue(type, out var earlier) ? random.Pick(earlier) : Create(type, depth);
    }

    /// <summary>Both builds must have the class, so it is not an <c>IPart</c>.</summary>
    private Type PickForObject()
    {
        var type = random.Pick(Array.FindAll(common, one => one.GetInterface("IPart") is null));
        return random.Pick([type, type, type, typeof(List<>).MakeGenericType(type), typeof(string), typeof(int)]);
    }

    private object Create(Type type, int depth)
    {
        if (CreateScalar(type) is { } scalar)
            return Note(type, scalar);
        _left--;
        if (type.IsAssignableTo(typeof(ITuple)))
            return Activator.CreateInstance(type, Array.ConvertAll(type.GenericTypeArguments, part => MakeMember(part, depth + 1)))!;
        if (type.IsAssignableTo(typeof(IEnumerable)))
            return Note(type, CreateCollection(type, depth));

        // If it is noted before its members are made, they can refer to it.
        var value = RuntimeHelpers.GetUninitializedObject(type);
        if (MayHaveCycles)
            Note(type, value);
        foreach (var property in type.GetProperties())
            property.SetValue(value, MakeMember(property.PropertyType, depth + 1));
        return MayHaveCycles ? value : Note(type, value);
    }

    private object Note(Type type, object value)
    {
        if (!type.IsValueType && !_made.TryAdd(type, [value]))
            _made[type].Add(value);
        return value;
    }

    private object? CreateScalar(Type type)
    {
        var number = random.Pick([0, 1, -1, random.Next(1000), random.Next(), -random.Next()]);
        var isExtreme = hasExtremes && random.Next(4) == 0;
        return type.IsEnum ? Enum.ToObject(type, number) : type.Name switch
        {
            nameof(String) => random.Next(4) == 0 ? "" : $"text {number}",
            nameof(Int32) => number,
            nameof(Int64) => isExtreme ? random.NextInt64() : (long)number,
            nameof(Single) => isExtreme ? float.MaxValue : number / 7f,
            nameof(Double) => isExtreme ? random.Pick([double.MaxValue, 1e30, double.NaN]) : number / 7d,
            nameof(Decimal) => isExtreme ? decimal.MaxValue / 3 : number / 7m,
            nameof(Boolean) => number > 0,
            nameof(Guid) => new Guid(number, 1, 2, new byte[8]),
            nameof(DateTime) => DateTime.UnixEpoch.AddSeconds(number),
            nameof(DateTimeOffset) => DateTimeOffset.UnixEpoch.AddSeconds(number),
            nameof(Uri) => new Uri($"urn:item:{number}"),
            nameof(Version) => new Version(1, Math.Abs(number)),
            nameof(Type) => random.Pick([typeof(string), typeof(List<int>), typeof(Queue<Guid>)]),
            "Byte[]" => BitConverter.GetBytes(number),
            _ => null,
        };
    }

    private object CreateCollection(Type type, int depth)
    {
        var item = type.GetElementType() ?? type.GenericTypeArguments[^1];
        var method = GetType().GetMethod(nameof(Collect), BindingFlags.Instance | BindingFlags.NonPublic)!;
        return method.MakeGenericMethod(item).Invoke(this, [type, depth])!;
    }

    private object Collect<T>(Type type, int depth)
    {
        var count = random.Next(depth <= 1 ? Math.Max(_left, 0) + 2 : 4);
        List<T> items = [];
        while (items.Count < count && (_left > 0 || items.Count < 3))
            items.Add((T)MakeMember(typeof(T), depth + 1)!);
        var pairs = items.Select((item, index) => KeyValuePair.Create($"key {index}", item));
        return type.IsArray ? items.ToArray() : type.Name switch
        {
            "List`1" => items,
            "HashSet`1" => items.ToHashSet(),
            "ImmutableList`1" => items.ToImmutableList(),
            "ImmutableArray`1" => items.ToImmutableArray(),
            "IReadOnlyList`1" => random.Pick<IReadOnlyList<T>>([items, items.ToArray(), [.. items]]),
            "Dictionary`2" => pairs.ToDictionary(),
            "SortedDictionary`2" => new SortedDictionary<string, T>(pairs.ToDictionary(), StringComparer.Ordinal),
            "ImmutableDictionary`2" => pairs.ToImmutableDictionary(),
            _ => throw new NotSupportedException($"{type} is not known."),
        };
    }
}
