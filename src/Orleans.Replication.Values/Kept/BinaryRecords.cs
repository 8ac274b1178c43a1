using System.Buffers;
using System.Buffers.Binary;
using System.Collections;
using System.Collections.Concurrent;
using System.Globalization;
using System.Text;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Records;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>The records of Orleans' binary serializer, with their <see cref="RecordedTypes"/>.</summary>
internal sealed class BinaryRecords(RecordedTypes types, SerializerSessionPool sessions) : RecordFormat
{
    private const byte Marker = 0xFF;

    /// <summary>The key of the declared type in <see cref="ParsedRecord.Shapes"/>.</summary>
    private const string Declared = "";

    /// <summary>A surrogate can hold a collection that has a surrogate too.</summary>
    private const int MaxSurrogates = 4;

    private readonly BinaryModels _models = new(sessions.CodecProvider);

    /// <summary>It grows only with the types of the program.</summary>
    private readonly ConcurrentDictionary<Type, ClassModel?> _unions = [];

    /// <remarks>The recorded shapes show that. A record without them is older than any build that can return.</remarks>
    public override bool MayHaveUnknown(Type declared, ReadOnlySpan<byte> record)
    {
        var plain = types.SuffixOf(declared, [], namesTypes: false);
        if (plain.Length > 0 && record.EndsWith(plain))
            return false;
        var (_, length, namesTypes) = Nesting.Measure(record);
        if (record[length..] is not [Marker, .. var shapes])
            return false;
        if (namesTypes && record[length..].SequenceEqual(types.SuffixOf(declared, record[..length], namesTypes)))
            return false;

        // A stamp has no members. So only the declared type can be cleared without a look at the value.
        return namesTypes || !Covers(types.ShapeOf(declared), WireShape.Parse(ref shapes), []) || !shapes.IsEmpty;
    }

    public override ParsedRecord Parse(ReadOnlyMemory<byte> record)
    {
        var (root, length, names) = BinaryNodes.Parse(record, sessions);
        Dictionary<string, string> shapes = [];
        if (record.Span[length..] is not [Marker, .. var rest])
            return new(root, shapes);
        foreach (var header in names.Select(name => name.Header).Prepend(Declared))
        {
            var start = rest;
            WireShape.Parse(ref rest);
            shapes.TryAdd(header, Encoding.Latin1.GetString(start[..^rest.Length]));
        }

        return new(root, shapes);
    }

    public override byte[] Write(ParsedRecord record, Dictionary<string, string> formerShapes, Func<RecordNode, RecordNode> resolve)
    {
        var bytes = new ArrayBufferWriter<byte>();
        var headers = BinaryNodes.Write(record.Root, resolve, bytes).Prepend(Declared).ToList();
        var own = headers.ConvertAll(header => record.Shapes.GetValueOrDefault(header));
        var shapes = headers.Zip(own, (header, shape) => Unite(shape, formerShapes.GetValueOrDefault(header))).ToList();

        // The shapes of this build alone would tell its next read that there is nothing to keep.
        if (shapes.SequenceEqual(own))
            shapes.Add(((char)WireKind.Unknown).ToString());
        return [.. bytes.WrittenSpan, Marker, .. Encoding.Latin1.GetBytes(string.Concat(shapes))];
    }

    public override ClassModel? ClassOf(Type type) => _models.Of(type) switch
    {
        ClassModel { IsIncomplete: false } model => model,
        ClassModel model => _unions.GetOrAdd(model.Type, DescribeUnion),
        _ => null,
    };

    public override List<ItemNodes>? ItemsOf(RecordNode node, Type collection)
    {
        // For a collection expression, Orleans names the codec of the declared interface.
        var shape = types.ShapeOf(collection);
        if (shape.Kind == WireKind.Unknown && node.NamedType is { } named)
            shape = types.ShapeOf(named);
        for (var depth = 0; shape.Members.GetValueOrDefault((0, 0u)) is { Name: not null } inner && depth < MaxSurrogates; depth++)
        {
            if (node.Fields?.Find(field => field.Key == default) is not { } held)
                return null;
            shape = inner.Shape;
            node = held.Node;
        }

        if (node.Fields is null || shape.Members.Count == 0 || shape.Members.Values.Any(member => member.Name is not null))
            return null;
        var id = shape.Members.Keys.Min().Id;
        var items = node.Fields.Where(field => field.Key.Id == id).Select(field => field.Node).ToList();
        if (shape.HasPairs)
            return [.. items.Chunk(2).Select(pair => new ItemNodes(pair[0], pair[^1]))];
        return collection.IsAssignableTo(typeof(IDictionary)) && items.TrueForAll(pair => pair.Fields is [_, _])
            ? items.ConvertAll(pair => new ItemNodes(pair.Fields![0].Node, pair.Fields[1].Node))
            : items.ConvertAll(item => new ItemNodes(null, item));
    }

    public override string? TextOf(RecordNode scalar, Type type)
    {
        var bits = scalar.Bytes.Span;
        var reader = Reader.Create(bits, session: null!);
        return (WireShape.KindOf(type), (WireType)scalar.Form) switch
        {
            (WireKind.Text, WireType.LengthPrefixed) => Encoding.UTF8.GetString(bits[^(int)reader.ReadVarUInt32()..]),
            (WireKind.Guid, WireType.LengthPrefixed) when bits.Length == 17 => new Guid(bits[1..]).ToString(),
            (WireKind.Unsigned, WireType.VarInt) => reader.ReadVarUInt64().ToString(CultureInfo.InvariantCulture),
            (WireKind.Signed, WireType.VarInt) => TextOf(reader.ReadVarInt64()),
            (WireKind.Signed, WireType.Fixed32) => TextOf(BinaryPrimitives.ReadInt32LittleEndian(bits)),
            (WireKind.Signed, WireType.Fixed64) => TextOf(BinaryPrimitives.ReadInt64LittleEndian(bits)),
            _ => null,
        };
    }

    /// <summary>The model of a union has no member, because its stored shape has none. But a record leads through it to the case.</summary>
    private static ClassModel? DescribeUnion(Type type) => type.UnionValue is { } value
        ? new(type, () => [new(value.Name, default, typeof(object), value) { Getter = value.Getter }], isFree: _ => false) { TakesAnyKey = true }
        : null;

    /// <summary>True if a shape has each member of another one, at any depth.</summary>
    private static bool Covers(WireShape shape, WireShape other, HashSet<(WireShape, WireShape)> seen) =>
        !seen.Add((shape, other)) || other.Members.All(
            member => shape.Members.TryGetValue(member.Key, out var own) && Covers(own.Shape, member.Value.Shape, seen));

    /// <summary>Returns a shape with the members of both. Usually that is the former one, whose names the cluster has noted.</summary>
    private static string Unite(string? own, string? former) => (own, former) switch
    {
        ([(char)WireKind.Object, ..], [(char)WireKind.Object, ..]) => Unite(WireShape.Parse(own), WireShape.Parse(former), []).ToString(),
        _ => own ?? former ?? ((char)WireKind.Unknown).ToString(),
    };

    private static WireShape Unite(WireShape? own, WireShape former, Dictionary<(WireShape?, WireShape), WireShape> united)
    {
        if (own is not { Kind: WireKind.Object } || former.Kind != WireKind.Object)
            return own ?? united.FirstOrDefault(pair => pair.Key.Item2 == former).Value ?? former;
        if (united.TryGetValue((own, former), out var both))
            return both;
        both = united[(own, former)] = WireShape.OfClass(Math.Max(own.Sections, former.Sections));
        foreach (var (place, member) in own.Members)
            both.Members[place] = former.Members.TryGetValue(place, out var other) ? new(Unite(member.Shape, other.Shape, united)) : member;
        foreach (var (place, member) in former.Members.Where(member => !own.Members.ContainsKey(member.Key)))
            both.Members[place] = new(Unite(own: null, member.Shape, united));
        return both;
    }
}
