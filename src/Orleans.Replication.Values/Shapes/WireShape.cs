using System.Collections.Concurrent;
using System.Collections.ObjectModel;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text;
using Orleans.Replication.Serialization.Classes;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Serializers;

namespace Orleans.Replication.Serialization.Shapes;

/// <summary>How the bits of a field are meant. The letters are stored: do not change them.</summary>
internal enum WireKind
{
    /// <summary>An abstract type, or one with a serializer of its own.</summary>
    Unknown = '?',
    Object = '{',
    Signed = 'i',
    Unsigned = 'u',
    Fraction = 'f',
    Half = 'h',
    Text = 's',
    Guid = 'g',
    DateTime = 't',
    TimeSpan = 'p',
    DateOnly = 'd',
}

/// <summary>
/// The fields that Orleans' binary serializer writes for a type, each with its kind. docs/reference/formats.md defines the text.
/// </summary>
internal sealed class WireShape(WireKind kind)
{
    /// <summary>A dictionary writes keys and values in turn with this id. Its shape has the values under the next one.</summary>
    public const uint PairId = 2;

    /// <summary>A generic class can have members of ever larger types. Deeper members are unknown.</summary>
    private const int MaxDepth = 32;

    private const int MaxObjects = 1024;

    private static readonly Type[] Lists =
        [typeof(List<>), typeof(Queue<>), typeof(Stack<>), typeof(Collection<>), typeof(Memory<>), typeof(ReadOnlyMemory<>)];

    private static readonly Type[] SurrogateCodecs =
    [
        typeof(SurrogateCodec<,,>), typeof(ValueTypeSurrogateCodec<,,>), typeof(ReferenceTypeSurrogateCodec<,>),
        typeof(GeneralizedReferenceTypeSurrogateCodec<,>), typeof(GeneralizedValueTypeSurrogateCodec<,>),
    ];

    private ConcurrentDictionary<WireShape, Misreading?>? _moves;

    public WireKind Kind => kind;

    public bool IsScalar => kind is not (WireKind.Object or WireKind.Unknown);

    /// <summary>Null for a scalar, for an abstract type, and for a shape that was parsed.</summary>
    public Type? Type { get; private init; }

    public bool HasPairs { get; private set; }

    public int Sections { get; private set; } = 1;

    /// <summary>Items of collections, and shapes that were parsed, have no names.</summary>
    public Dictionary<(int Section, uint Id), (WireShape Shape, string? Name)> Members { get; } = [];

    /// <summary>True for a class with members, unless it is the form in which Orleans writes a collection.</summary>
    public bool HasNames { get; private set; }

    /// <summary>The members with an <see cref="IdAttribute"/>. The others are numbered by their position.</summary>
    public HashSet<(int Section, uint Id)> ExplicitIds => field ??= [];

    /// <summary>The members with an <see cref="ObsoleteAttribute"/>. Their values may be lost.</summary>
    public HashSet<(int Section, uint Id)> ObsoletePlaces => field ??= [];

    /// <summary>
    /// For an object that was parsed: the names of its members, from each <see cref="MemberNote"/> of its shape.
    /// </summary>
    public List<Dictionary<(int Section, uint Id), string>> NotedNames => field ??= [];

    public static WireShape Of(Type type, IFieldCodecProvider codecs) => Create(type, codecs, [], depth: 0);

    /// <summary>Creates the shape of a class that is known only by its description. The caller adds the members.</summary>
    public static WireShape OfClass(int sections) => new(WireKind.Object) { Sections = sections, HasNames = true };

    /// <summary>Reads one shape, and moves past it.</summary>
    /// <exception cref="InvalidDataException">The text is not a shape.</exception>
    public static WireShape Parse(ref ReadOnlySpan<byte> text) => Parse(ref text, [], depth: 0);

    /// <inheritdoc cref="Parse(ref ReadOnlySpan{byte})"/>
    public static WireShape Parse(string text)
    {
        ReadOnlySpan<byte> bytes = Encoding.ASCII.GetBytes(text);
        return Parse(ref bytes);
    }

    /// <summary>
    /// For a collection without a serializer, such as a collection expression, Orleans names the codec of the declared
    /// interface. It writes the items like those of the class that this method returns. Other types are returned as they are.
    /// </summary>
    public static Type WrittenAs(Type named) => named.Assembly != typeof(IFieldCodec).Assembly ? named : (
        from contract in named.GetInterfaces()
        where contract.IsGenericType && contract.GetGenericTypeDefinition() == typeof(IFieldCodec<>)
        let declared = contract.GenericTypeArguments[0]
        from open in (Type[])[typeof(List<>), typeof(HashSet<>), typeof(Dictionary<,>)]
        where declared.IsInterface && open.GetGenericArguments().Length == declared.GenericTypeArguments.Length
        let collection = open.MakeGenericType(declared.GenericTypeArguments)
        where collection.IsAssignableTo(declared)
        select collection).FirstOrDefault() ?? named;

    /// <summary>
    /// Compares this stored object with a class. The answer is kept, because many records and items have one shape.
    /// </summary>
    public Misreading? FindMove(WireShape read) =>
        (_moves ??= new(concurrencyLevel: 1, capacity: 1))
            .GetOrAdd(read, static (read, written) => MovedMembers.Find(written, read), this);

    /// <summary>Returns each object of this shape once, in the order of the text.</summary>
    public List<WireShape> Objects()
    {
        List<WireShape> objects = [];
        Write(new(), objects);
        return objects;
    }

    public override string ToString() => Write(new(), []).ToString();

    public static WireKind KindOf(Type type) => Type.GetTypeCode(type) switch
    {
        TypeCode.SByte or TypeCode.Int16 or TypeCode.Int32 or TypeCode.Int64 => WireKind.Signed,
        >= TypeCode.Boolean and <= TypeCode.UInt64 => WireKind.Unsigned,
        TypeCode.Single or TypeCode.Double or TypeCode.Decimal => WireKind.Fraction,
        TypeCode.DateTime => WireKind.DateTime,
        TypeCode.String => WireKind.Text,
        _ when type == typeof(byte[]) || type == typeof(Memory<byte>) || type == typeof(ReadOnlyMemory<byte>) => WireKind.Text,
        _ when type == typeof(Int128) => WireKind.Signed,
        _ when type == typeof(UInt128) => WireKind.Unsigned,
        _ when type == typeof(Half) => WireKind.Half,
        _ when type == typeof(Guid) => WireKind.Guid,
        _ when type == typeof(TimeSpan) || type == typeof(TimeOnly) => WireKind.TimeSpan,
        _ when type == typeof(DateOnly) => WireKind.DateOnly,
        _ => WireKind.Unknown,
    };

    private static WireShape Create(Type type, IFieldCodecProvider codecs, Dictionary<Type, WireShape> known, int depth)
    {
        type = Nullable.GetUnderlyingType(type) ?? type;
        if (known.TryGetValue(type, out var shape))
            return shape;
        if (KindOf(type) != WireKind.Unknown || type.IsAbstract || depth >= MaxDepth || known.Count >= MaxObjects)
            return new(KindOf(type));
        var (members, firstItem) = (StoredMembers.Of(type), FirstItemOf(type));
        if (members is null && firstItem is null)
        {
            return SurrogateOf(type, codecs) is { } other
                ? Create(other, codecs, known, depth + 1)
                : new(WireKind.Unknown) { Type = type };
        }

        shape = known[type] = new(WireKind.Object) { Type = type, Sections = members?.Sections ?? 1 };
        foreach (var member in members?.All.OrderBy(member => (member.Section, member.Id)).ToList() ?? [])
            shape.Members[(member.Section, member.Id)] = (Create(member.Type, codecs, known, depth + 1), member.Member.Name);
        shape.HasNames = shape.Members.Count > 0 && type.Assembly != typeof(IFieldCodec).Assembly;
        shape.ExplicitIds.UnionWith(
            members?.All.Where(member => member.HasId).Select(member => (member.Section, member.Id)) ?? []);
        shape.ObsoletePlaces.UnionWith(
            from member in members?.All ?? []
            where MemberNames.IsObsolete(member.Member)
            select (member.Section, member.Id));
        if (firstItem is { } id)
        {
            shape.HasPairs = id == PairId && type.GenericTypeArguments.Length == 2;
            foreach (var item in type.IsArray ? [type.GetElementType()!] : type.GenericTypeArguments)
                shape.Members[(0, id++)] = (Create(item, codecs, known, depth + 1), null);
        }

        return shape;
    }

    /// <summary>Returns the id with which Orleans writes the first type argument of a collection or a tuple.</summary>
    private static uint? FirstItemOf(Type type) => (type.IsGenericType ? type.GetGenericTypeDefinition() : type) switch
    {
        var open when open.IsSZArray || Lists.Contains(open) => 1,
        var open when open.Namespace == nameof(System) && open.IsAssignableTo(typeof(ITuple)) => 1,
        var open when open == typeof(HashSet<>) || open == typeof(Dictionary<,>) => PairId,
        var open when open == typeof(KeyValuePair<,>) => 0,
        _ => null,
    };

    /// <summary>Orleans writes its other collections, and types with a converter, as a struct with ids.</summary>
    private static Type? SurrogateOf(Type type, IFieldCodecProvider codecs)
    {
        for (var codec = codecs.TryGetCodec(type)?.GetType(); codec is not null; codec = codec.BaseType)
        {
            if (codec.GenericTypeArguments is [_, var surrogate, ..]
                && SurrogateCodecs.Contains(codec.GetGenericTypeDefinition()))
                return surrogate;
        }

        return null;
    }

    private static WireShape Parse(ref ReadOnlySpan<byte> text, List<WireShape> objects, int depth)
    {
        if (TakeNumber(ref text, '^') is { } earlier)
            return earlier < objects.Count ? objects[(int)earlier] : throw Damaged();
        if (text.IsEmpty || depth > MaxDepth)
            throw Damaged();

        // A later release may add letters.
        var shape = new WireShape(Enum.IsDefined((WireKind)text[0]) ? (WireKind)text[0] : WireKind.Unknown);
        text = text[1..];
        if (shape.Kind != WireKind.Object)
            return shape;
        objects.Add(shape);
        for (var id = 0u; !Take(ref text, '}');)
        {
            if (Take(ref text, '|'))
                (shape.Sections, id) = (shape.Sections + 1, 0);
            else if (TakeNumber(ref text, ':') is { } next)
                id = next;
            else
                shape.Members[(shape.Sections - 1, id++)] = (Parse(ref text, objects, depth + 1), null);
        }

        return shape;

        static InvalidDataException Damaged() => new("The types that are recorded after the value are damaged.");
    }

    private static bool Take(ref ReadOnlySpan<byte> text, char sign)
    {
        var isThere = text.StartsWith((byte)sign);
        text = text[(isThere ? 1 : 0)..];
        return isThere;
    }

    private static uint? TakeNumber(ref ReadOnlySpan<byte> text, char sign)
    {
        var end = text.IndexOfAnyExceptInRange((byte)'0', (byte)'9');
        if (end <= 0 || text[end] != sign || !uint.TryParse(text[..end], CultureInfo.InvariantCulture, out var number))
            return null;
        text = text[(end + 1)..];
        return number;
    }

    private StringBuilder Write(StringBuilder text, List<WireShape> objects)
    {
        if (kind != WireKind.Object)
            return text.Append((char)kind);
        if (objects.IndexOf(this) is >= 0 and var earlier)
            return text.Append(earlier).Append('^');
        objects.Add(this);
        text.Append('{');
        var next = (Section: 0, Id: 0u);
        foreach (var ((section, id), (shape, _)) in Members.OrderBy(member => member.Key))
        {
            text.Append('|', section - next.Section);
            if (id != (section == next.Section ? next.Id : 0))
                text.Append(id).Append(':');
            shape.Write(text, objects);
            next = (section, id + 1);
        }

        return text.Append('|', Sections - 1 - next.Section).Append('}');
    }
}
