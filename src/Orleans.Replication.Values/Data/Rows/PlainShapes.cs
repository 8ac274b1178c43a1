using System.Collections;
using System.Collections.Immutable;
using System.Collections.Specialized;
using System.Reflection;
using System.Runtime.InteropServices;
using System.Text.Json;
using Orleans.Concurrency;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.RoundTrips;

namespace Orleans.Replication.Data;

/// <summary>How the values of one type appear in a plain row.</summary>
internal closed record PlainShape;

internal sealed record ScalarShape(ColumnKind Kind) : PlainShape;

/// <param name="IsOpaque">True if the members are only the best view of a type with a serializer of its own.</param>
internal sealed record ObjectShape(PlainMember[] Members, bool IsOpaque) : PlainShape;

internal sealed record ListShape(Type Item) : PlainShape;

/// <summary>A dictionary whose keys are scalars. Any other dictionary is a list of pairs.</summary>
internal sealed record MapShape(Type Key, Type Value, Func<object, IEnumerable<(object Key, object? Value)>> PairsOf) : PlainShape;

/// <summary>A value that is shown as another one, such as a <see cref="Memory{T}"/> as its array.</summary>
internal sealed record WrapperShape(Type Inner, Func<object, object?> Unwrap) : PlainShape;

/// <summary>A value that is JSON already, or that a converter of the application turns into JSON.</summary>
internal sealed record JsonShape(Func<object, string> TextOf) : PlainShape;

/// <summary>A member of an <see cref="ObjectShape"/>.</summary>
/// <param name="Name">Differs from the other names of its object in more than its case, because SQL ignores that.</param>
internal sealed record PlainMember(string Name, Type Type, Func<object, object?> ValueIn)
{
    public JsonEncodedText EncodedName { get; } = JsonEncodedText.Encode(Name, RowFormat.WriterOptions.Encoder);
}

/// <summary>Finds the <see cref="PlainShape"/> of types, for the serializer of one provider. Not thread-safe.</summary>
internal sealed class PlainShapes(PlainMembers members)
{
    private static readonly Dictionary<Type, string> Wrappers = new()
    {
        [typeof(ImmutableArray<>)] = nameof(Generic<,>.FromImmutableArray),
        [typeof(ArraySegment<>)] = nameof(Generic<,>.FromSegment),
        [typeof(Memory<>)] = nameof(Generic<,>.FromMemory),
        [typeof(ReadOnlyMemory<>)] = nameof(Generic<,>.FromReadOnlyMemory),
    };

    private readonly Dictionary<Type, PlainShape> _known = [];

    /// <remarks>A nullable value has the shape of its value.</remarks>
    public PlainShape Of(Type type) =>
        _known.TryGetValue(type, out var known) ? known : _known[type] = Create(Nullable.GetUnderlyingType(type) ?? type, isState: false);

    /// <summary>Like <see cref="Of"/>, for a whole state. Its members are the columns, also if it has a converter.</summary>
    public PlainShape OfState(Type type) => Create(Nullable.GetUnderlyingType(type) ?? type, isState: true);

    /// <summary>True if a place of this type may hold a subclass, which has other members.</summary>
    public bool IsPolymorphic(Type type) => type.IsAbstract || type == typeof(object) || members.HasSubclasses(type);

    private static TDelegate Bind<TDelegate>(string method, Type first, Type second)
        where TDelegate : Delegate =>
        typeof(Generic<,>).MakeGenericType(first, second).GetMethod(method, BindingFlags.Public | BindingFlags.Static)!
            .CreateDelegate<TDelegate>();

    private static PlainShape? FindBuiltIn(Type type)
    {
        if (type.AsScalar?.Column is { } kind)
            return new ScalarShape(kind);
        if (Scalars.IsJsonTree(type))
            return new JsonShape(value => Scalars.JsonOf(value) ?? "null");
        if (type.UnionValue is { } @case)
            return new WrapperShape(typeof(object), @case.GetValue);
        if (type.IsAssignableTo(typeof(NameValueCollection)))
            return new WrapperShape(typeof(Dictionary<string, string[]>), value => ToDictionary((NameValueCollection)value));
        if (type.IsArray && !type.IsSZArray)
            return new WrapperShape(JaggedOf(type, type.GetArrayRank()), value => ToJagged((Array)value, []));
        if (type.GenericTypeArguments is not [var item])
            return null;
        var open = type.GetGenericTypeDefinition();
        if (open.FullName == "Microsoft.FSharp.Core.FSharpOption`1")
            return new WrapperShape(item, Array.Find(type.GetProperties(), one => one.Name == "Value")!.GetValue);
        if (open == typeof(Immutable<>))
            return new WrapperShape(item, Bind<Func<object, object?>>(nameof(Generic<,>.FromImmutable), item, item));
        return Wrappers.TryGetValue(open, out var method)
            ? new WrapperShape(item.MakeArrayType(), Bind<Func<object, object?>>(method, item, item))
            : null;
    }

    private static PlainShape CollectionOf(Type type)
    {
        var item = ItemOf(type);
        var isDictionary = (type.ArgumentsOf(typeof(IDictionary<,>)) ?? type.ArgumentsOf(typeof(IReadOnlyDictionary<,>))) is not null;
        return isDictionary && item.GenericTypeArguments is [var key, var value] && key.AsScalar?.Column is not null
            ? new MapShape(key, value, Bind<Func<object, IEnumerable<(object, object?)>>>(nameof(Generic<,>.PairsOf), key, value))
            : new ListShape(item);
    }

    private static Type ItemOf(Type collection) =>
        collection.ArgumentsOf(typeof(IEnumerable<>))?[0]
        ?? (collection.IsAssignableTo(typeof(IDictionary)) ? typeof(DictionaryEntry) : typeof(object));

    private static Dictionary<string, string[]?> ToDictionary(NameValueCollection values) =>
        values.AllKeys.ToDictionary(key => key ?? "", values.GetValues);

    private static Type JaggedOf(Type grid, int rank) => rank == 0 ? grid.GetElementType()! : JaggedOf(grid, rank - 1).MakeArrayType();

    /// <summary>Returns the part of an array with several dimensions that begins with some indexes.</summary>
    private static object? ToJagged(Array grid, int[] indexes)
    {
        var dimension = indexes.Length;
        if (dimension == grid.Rank)
            return grid.GetValue(indexes);
        var part = Array.CreateInstance(JaggedOf(grid.GetType(), grid.Rank - dimension - 1), grid.GetLength(dimension));
        for (var at = 0; at < part.Length; at++)
            part.SetValue(ToJagged(grid, [.. indexes, grid.GetLowerBound(dimension) + at]), at);
        return part;
    }

    private PlainShape Create(Type type, bool isState)
    {
        if (FindBuiltIn(type) is { } builtIn)
            return builtIn;
        if (type.IsTuple || type == typeof(DictionaryEntry))
            return new ObjectShape(PlainMembers.OfTuple(type), IsOpaque: false);
        if (!isState && members.FindOwnForm(type) is { } own)
            return own;
        if (!type.IsAssignableTo(typeof(IEnumerable)))
            return members.Describe(type);

        // The binary serializer also stores the members of an application's collection.
        if (!members.StoresMembersOfCollection(type))
            return CollectionOf(type);
        if (!type.HasItems)
            return members.Describe(type);
        var item = ItemOf(type);
        return members.Describe(type, new("Items", item.MakeArrayType(), Bind<Func<object, object?>>(nameof(Generic<,>.ItemsOf), item, item)));
    }

    /// <summary>The steps that need the type arguments of a value.</summary>
    private static class Generic<T, TValue>
    {
        public static object? FromImmutable(object value) => ((Immutable<T>)value).Value;

        public static T[]? FromImmutableArray(object value) => ImmutableCollectionsMarshal.AsArray((ImmutableArray<T>)value);

        public static T[]? FromSegment(object value) => value is ArraySegment<T> { Array: not null } segment ? segment.ToArray() : null;

        public static T[] FromMemory(object value) => ((Memory<T>)value).ToArray();

        public static T[] FromReadOnlyMemory(object value) => ((ReadOnlyMemory<T>)value).ToArray();

        public static T[] ItemsOf(object value) => [.. ((IEnumerable)value).Cast<T>()];

        public static IEnumerable<(object Key, object? Value)> PairsOf(object value) =>
            ((IEnumerable<KeyValuePair<T, TValue>>)value).Select(pair => ((object)pair.Key!, (object?)pair.Value));
    }
}
