using System.Collections.Concurrent;
using System.Globalization;
using System.Text;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Serializers;

namespace Orleans.Replication.Serialization.Shapes;

/// <summary>A member of a <see cref="WireShape"/>.</summary>
/// <param name="Name">Null for the items of a collection or a tuple, and in a shape that was parsed.</param>
/// <param name="HasId">False for a member that is numbered by its position.</param>
/// <param name="IsObsolete">True if its value may be lost.</param>
internal readonly record struct ShapeMember(WireShape Shape, string? Name = null, bool HasId = false, bool IsObsolete = false);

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

    private ConcurrentDictionary<WireShape, Misreading?>? _moves;

    public WireKind Kind => kind;

    public bool IsScalar => kind is not (WireKind.Object or WireKind.Unknown);

    /// <summary>Null for a scalar, for an abstract type, and for a shape that was parsed.</summary>
    public Type? Type { get; private init; }

    public bool HasPairs { get; private init; }

    public int Sections { get; private set; } = 1;

    public Dictionary<(int Section, uint Id), ShapeMember> Members { get; } = [];

    /// <summary>True for a class with members, unless it is the form in which Orleans writes a collection.</summary>
    public bool HasNames { get; private init; }

    /// <summary>For an object that was parsed: the same object with the names from each <see cref="ShapeNames"/> of its shape.</summary>
    public List<WireShape> Named => field ??= [];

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
    public static Type WrittenAs(Type named) => !named.IsOfSerializer ? named : (
        from contract in named.GetInterfaces()
        where contract.Definition == typeof(IFieldCodec<>)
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

    public static WireKind KindOf(Type type) => type.AsScalar?.Wire ?? WireKind.Unknown;

    private static WireShape Create(Type declared, IFieldCodecProvider codecs, Dictionary<Type, WireShape> known, int depth)
    {
        var model = BinaryModels.Declared.Of(declared);
        var type = model.Type;
        if (known.TryGetValue(type, out var shape))
            return shape;
        if (type.IsAbstract || depth >= MaxDepth || known.Count >= MaxObjects)
            return new(KindOf(type));
        return model switch
        {
            ScalarModel scalar => new(scalar.Scalar.Wire),
            ClassModel members => WithMembers(members),
            CollectionModel items => WithItems(items),
            OpaqueModel or AbstractModel or InlineUnionModel =>
                BinaryModels.SurrogateOf(type, codecs) is { } other ? Inner(other) : new(WireKind.Unknown) { Type = type },
        };

        WireShape Inner(Type inner) => Create(inner, codecs, known, depth + 1);

        WireShape WithMembers(ClassModel owner)
        {
            var isTuple = type.IsTuple;
            var hasNames = owner.Members.Length > 0 && !isTuple && !type.IsOfSerializer;
            var result = known[type] = new(WireKind.Object) { Type = type, Sections = owner.Sections, HasNames = hasNames };
            foreach (var member in owner.Members.OrderBy(member => member.Place))
                result.Members[member.Place] = new(Inner(member.Type), isTuple ? null : member.Declared!.Name, member.HasId, member.IsObsolete);
            return result;
        }

        WireShape WithItems(CollectionModel items)
        {
            var id = type.AsCollection!.FirstId!.Value;
            var result = known[type] = new(WireKind.Object) { Type = type, HasPairs = items.Key is not null };
            foreach (var part in type.Parts)
                result.Members[(0, id++)] = new(Inner(part));
            return result;
        }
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
                shape.Members[(shape.Sections - 1, id++)] = new(Parse(ref text, objects, depth + 1));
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
        foreach (var ((section, id), member) in Members.OrderBy(one => one.Key))
        {
            text.Append('|', section - next.Section);
            if (id != (section == next.Section ? next.Id : 0))
                text.Append(id).Append(':');
            member.Shape.Write(text, objects);
            next = (section, id + 1);
        }

        return text.Append('|', Sections - 1 - next.Section).Append('}');
    }
}
