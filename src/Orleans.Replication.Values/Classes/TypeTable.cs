using System.Collections;
using System.Collections.Concurrent;
using System.Collections.Frozen;
using System.Collections.Immutable;
using System.Collections.ObjectModel;
using System.Globalization;
using System.Net;
using System.Numerics;
using System.Reflection;
using System.Runtime.CompilerServices;
using System.Text;
using Orleans.Concurrency;
using Orleans.Replication.Cluster.Messages;
using Orleans.Runtime;
using Orleans.Serialization.Codecs;
using static Orleans.Replication.Serialization.Classes.TypeTraits;

namespace Orleans.Replication.Serialization.Classes;

/// <summary>Says what is a scalar, a collection, or a class of the application (docs/internals/class-model.md). Thread-safe.</summary>
internal static class TypeTable
{
    private const TypeTraits Simple = Value | BuiltIn;

    private static readonly CollectionType Arrays = new(typeof(object[]), Exchangeable, BinaryForm.List, FirstId: 1);

    /// <summary>It grows only with the types of the program.</summary>
    private static readonly ConcurrentDictionary<Type, ScalarType?> Found = [];

    /// <summary>A row also stands for the subclasses of its type. The first row that fits counts.</summary>
    public static ScalarType[] Scalars { get; } =
    [
        new(typeof(string), ColumnKind.Text, Simple | Key, WireKind.Text, "string"),
        new(typeof(char), ColumnKind.Text, Simple, WireKind.Unsigned, "char"),
        new(typeof(bool), ColumnKind.Boolean, Simple, WireKind.Unsigned, "bool"),
        new(typeof(sbyte), ColumnKind.Int8, Simple | Key, WireKind.Signed, "sbyte"),
        new(typeof(short), ColumnKind.Int16, Simple | Key, WireKind.Signed, "short"),
        new(typeof(int), ColumnKind.Int32, Simple | Key, WireKind.Signed, "int"),
        new(typeof(long), ColumnKind.Int64, Simple | Key, WireKind.Signed, "long"),
        new(typeof(byte), ColumnKind.Uint8, Simple | Key, WireKind.Unsigned, "byte"),
        new(typeof(ushort), ColumnKind.Uint16, Simple | Key, WireKind.Unsigned, "ushort"),
        new(typeof(uint), ColumnKind.Uint32, Simple | Key, WireKind.Unsigned, "uint"),
        new(typeof(ulong), ColumnKind.Uint64, Simple | Key, WireKind.Unsigned, "ulong"),
        new(typeof(float), ColumnKind.Float, Simple, WireKind.Fraction, "float"),
        new(typeof(double), ColumnKind.Double, Simple, WireKind.Fraction, "double"),
        new(typeof(decimal), ColumnKind.Decimal, Simple, WireKind.Fraction, "decimal"),
        new(typeof(Guid), ColumnKind.Uuid, Simple | Key, WireKind.Guid),
        new(typeof(DateTime), ColumnKind.Timestamp, Simple, WireKind.DateTime),
        new(typeof(DateTimeOffset), ColumnKind.Timestamp, Simple),
        new(typeof(DateOnly), ColumnKind.Date, Simple, WireKind.DateOnly),
        new(typeof(TimeOnly), ColumnKind.Time, Simple, WireKind.TimeSpan),
        new(typeof(TimeSpan), ColumnKind.Interval, Simple, WireKind.TimeSpan),
        new(typeof(byte[]), ColumnKind.Bytes, BuiltIn, WireKind.Text),
        new(typeof(Memory<byte>), Column: null, None, WireKind.Text),
        new(typeof(ReadOnlyMemory<byte>), Column: null, None, WireKind.Text),
        new(typeof(nint), ColumnKind.Int64, Value),
        new(typeof(nuint), ColumnKind.Uint64, Value),
        new(typeof(Int128), ColumnKind.Int128, Value, WireKind.Signed),
        new(typeof(UInt128), ColumnKind.Uint128, Value, WireKind.Unsigned),
        new(typeof(BigInteger), ColumnKind.BigInteger, Value),
        new(typeof(Half), ColumnKind.Float, Value, WireKind.Half),
        new(typeof(Pointer), Column: null, Value),
        .. new[] { typeof(Uri), typeof(MemberInfo), typeof(GrainReference) }.Select(type => new ScalarType(type, ColumnKind.Text, Value)),
        .. new[]
        {
            typeof(Enum), typeof(Version), typeof(IPAddress), typeof(IPEndPoint), typeof(CultureInfo), typeof(TimeZoneInfo),
            typeof(StringBuilder), typeof(GrainId), typeof(GrainType), typeof(IdSpan), typeof(SiloAddress), typeof(StreamId),
            typeof(IAddressable),
        }.Select(type => new ScalarType(type, ColumnKind.Text)),
    ];

    /// <summary>A collection without a row works too. It only has none of these traits.</summary>
    public static FrozenDictionary<Type, CollectionType> Collections { get; } = new CollectionType[]
    {
        Arrays,
        new(typeof(List<>), Exchangeable | KeepsOrder, BinaryForm.List, FirstId: 1),
        new(typeof(Queue<>), Exchangeable, BinaryForm.List, FirstId: 1),
        new(typeof(Collection<>), Exchangeable, BinaryForm.List, FirstId: 1),
        new(typeof(Memory<>), None, BinaryForm.List, FirstId: 1),
        new(typeof(ReadOnlyMemory<>), None, BinaryForm.List, FirstId: 1),
        new(typeof(Stack<>), None, FirstId: 1),
        new(typeof(HashSet<>), Exchangeable | KeepsOrder, FirstId: 2),
        new(typeof(Dictionary<,>), Exchangeable | KeepsOrder, FirstId: 2),
        new(typeof(ImmutableList<>), Exchangeable | Shareable, BinaryForm.WrappedList),
        new(typeof(ImmutableArray<>), Exchangeable | Shareable | Wrapper, BinaryForm.WrappedList),
        new(typeof(ImmutableQueue<>), ReadOnly, BinaryForm.WrappedList),
        new(typeof(ReadOnlyCollection<>), Exchangeable | ReadOnly, BinaryForm.WrappedList),
        new(typeof(ConcurrentQueue<>), Exchangeable, BinaryForm.WrappedList),
        new(typeof(ImmutableDictionary<,>), Exchangeable | Shareable, BinaryForm.WrappedDictionary),
        new(typeof(ReadOnlyDictionary<,>), Exchangeable | ReadOnly, BinaryForm.WrappedDictionary),
        new(typeof(ConcurrentDictionary<,>), Exchangeable, BinaryForm.WrappedDictionary),
        new(typeof(ConcurrentBag<>), Bag),
        new(typeof(Nullable<>), Shareable),
        new(typeof(Immutable<>), Wrapper),
    }.Concat(Rows(Exchangeable | Shareable, typeof(ImmutableHashSet<>), typeof(ImmutableSortedSet<>), typeof(ImmutableSortedDictionary<,>)))
        .Concat(Rows(Exchangeable, typeof(SortedSet<>), typeof(LinkedList<>), typeof(ObservableCollection<>), typeof(SortedDictionary<,>),
            typeof(SortedList<,>), typeof(ICollection<>), typeof(IList<>), typeof(ISet<>), typeof(IDictionary<,>)))
        .Concat(Rows(Exchangeable | ReadOnly, typeof(FrozenSet<>), typeof(IEnumerable<>), typeof(IReadOnlyCollection<>), typeof(IReadOnlyList<>),
            typeof(IReadOnlySet<>), typeof(IReadOnlyDictionary<,>), typeof(IImmutableList<>), typeof(IImmutableSet<>),
            typeof(IImmutableDictionary<,>)))
        .Concat(Rows(ReadOnly, typeof(ImmutableStack<>), typeof(FrozenDictionary<,>), typeof(ReadOnlySet<>), typeof(IImmutableQueue<>),
            typeof(IImmutableStack<>)))
        .ToFrozenDictionary(row => row.Type);

    extension(Type type)
    {
        /// <summary>Null for any other type. An enum has the traits and the kind of its number.</summary>
        public ScalarType? AsScalar => Found.GetOrAdd(type, FindScalar);

        /// <summary>Null for a type without a row.</summary>
        public CollectionType? AsCollection => type.IsSZArray ? Arrays : Collections.GetValueOrDefault(type.Definition);

        /// <summary>False for the types of .NET and of Orleans, which the application cannot change.</summary>
        public bool IsOfApplication => type.Namespace?.Split('.')[0] is not (nameof(System) or nameof(Orleans))
            || type.Assembly.GetCustomAttribute<AssemblyCompanyAttribute>()?.Company.Split(' ')[0] != nameof(Microsoft);

        /// <summary>True for arrays, for the other types of .NET, and for those that the compiler makes for a collection expression.</summary>
        public bool IsOfRuntime => type.IsArray || type.Name.StartsWith('<') || type.Namespace?.Split('.')[0] == nameof(System);

        /// <summary>True for the codecs of Orleans' binary serializer, and for their surrogates.</summary>
        public bool IsOfSerializer => type.Assembly == typeof(IFieldCodec).Assembly;

        /// <summary>True for a tuple and for a pair. They only lead to the values within them.</summary>
        public bool IsTuple =>
            type.Definition == typeof(KeyValuePair<,>) || (type.Namespace == nameof(System) && type.IsAssignableTo(typeof(ITuple)));

        /// <summary>True for a collection of .NET. A struct is none, because a default <c>ImmutableArray</c> cannot be enumerated.</summary>
        public bool IsRuntimeCollection => type.IsClass && type.IsOfRuntime
            && (type.IsAssignableTo(typeof(ICollection)) || type.ArgumentsOf(typeof(IReadOnlyCollection<>)) is not null);

        /// <summary>True for a collection of .NET, or a subclass. Its items count, and its capacity does not.</summary>
        public bool HasItems => type.Levels.Any(level => level.IsRuntimeCollection);

        public bool IsUnordered => type.IsAssignableTo(typeof(IDictionary)) || type.ArgumentsOf(typeof(ISet<>)) is not null || type.Is(Bag);

        /// <summary>True if the row of a type has all these traits.</summary>
        public bool Is(TypeTraits traits) => (type.AsScalar?.Traits ?? type.AsCollection?.Traits ?? None).HasFlag(traits);
    }

    private static IEnumerable<CollectionType> Rows(TypeTraits traits, params Type[] types) => types.Select(type => new CollectionType(type, traits));

    /// <remarks>The runtime takes an array of <c>sbyte</c>, or of a small enum, for a <c>byte[]</c>. No serializer does.</remarks>
    private static ScalarType? FindScalar(Type type) => type.IsEnum
        ? FindScalar(Enum.GetUnderlyingType(type))! with { Type = type, Column = ColumnKind.Text, Keyword = null }
        : Array.Find(Scalars, row => type == row.Type || (!row.Type.IsSealed && type.IsAssignableTo(row.Type)));
}
