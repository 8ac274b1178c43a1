using System.IO.Hashing;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Serialization.Builds;

/// <summary>A field of a value in Orleans' binary format, read without its class.</summary>
/// <param name="Place">Its section and id in the object that has it.</param>
/// <param name="Type">Its type, if that is not the declared one.</param>
/// <param name="Digest">
/// A hash of its value, never 0. It is the same in every process, and for a reference to an equal value. Silos compare
/// these hashes, so the way to compute them must not change.
/// </param>
/// <param name="Members">Null if it is not an object.</param>
internal readonly record struct WireField((int Section, uint Id) Place, Type? Type, uint Digest, List<WireField>? Members)
{
    private const uint Null = 1;
    private const uint Cycle = 2;
    private const uint ItemId = 1;

    /// <summary>True for an object that names a type that this build lacks.</summary>
    public bool HasUnknownType { get; private init; }

    /// <summary>Reads the value at the start of some bytes.</summary>
    public static WireField Read(ReadOnlySpan<byte> value, SerializerSessionPool sessions)
    {
        using var session = sessions.GetSession();
        return new Parser(value, session).ReadValue();
    }

    /// <summary>Returns each member with its place in the shape of this object, and with its declared shape if it has one.</summary>
    public IEnumerable<(WireField Field, (int Section, uint Id) Place, WireShape? Declared)> MembersWith(
        WireShape? shape, Func<Type, WireShape> shapeOf)
    {
        var (count, item) = (0u, ItemOf(shape) is { } type ? shapeOf(type) : null);
        foreach (var inner in Members ?? [])
        {
            var (section, id) = inner.Place;
            var place = (section, shape?.HasPairs == true && id == WireShape.PairId ? id + (count++ % 2) : id);
            yield return (inner, place, shape?.Members.GetValueOrDefault(place).Shape ?? (id == ItemId ? item : null));
        }
    }

    /// <summary>
    /// Returns the type of the items of a <c>T[,]</c> or an <c>ArraySegment</c>; null for other types. Their shapes have no
    /// members, and must stay so, because records contain them.
    /// </summary>
    public static Type? ItemOf(WireShape? shape) => shape is { Kind: WireKind.Unknown, Type: { } type }
        && (type.IsArray || (type.IsGenericType && type.GetGenericTypeDefinition() == typeof(ArraySegment<>)))
            ? LayoutWriter.PartsOf(type)[0]
            : null;

    private static uint Mix(uint before, ReadOnlySpan<byte> bytes) =>
        Math.Max(Cycle + 1, XxHash32.HashToUInt32(bytes, unchecked((int)before)));

    private ref struct Parser(ReadOnlySpan<byte> bytes, SerializerSession session)
    {
        private readonly ReadOnlySpan<byte> _bytes = bytes;

        /// <summary>What a reference to each field so far stands for. The reference 0 is null.</summary>
        private readonly List<uint> _digests = [Null];

        /// <summary>The hashes of the type names so far. Orleans writes each name once, and then its number.</summary>
        private readonly List<uint> _names = [0];

        private Reader<SpanReaderInput> _reader = Reader.Create(bytes, session);

        public WireField ReadValue() => Read(ReadHeader(), default);

        /// <returns>
        /// The header, and a hash of the name of its type. It does not depend on whether this build has that type.
        /// </returns>
        private (Field Field, uint Name) ReadHeader()
        {
            var start = (int)_reader.Position;
            var field = ClassNames.ReadHeader(ref _reader);
            if (field.WireType == WireType.Extended || field.SchemaType == SchemaType.Expected)
                return (field, 0);
            var header = Reader.Create(_bytes[start..], _reader.Session);
            if (new Tag(header.ReadByte()).HasExtendedFieldId)
                header.ReadVarUInt32();
            var name = field.SchemaType == SchemaType.Referenced
                ? _names.ElementAtOrDefault((int)header.ReadVarUInt32())
                : Mix(0, _bytes[(start + (int)header.Position)..(int)_reader.Position]);
            if (field.SchemaType == SchemaType.Encoded)
                _names.Add(name);

            // Members of the types string and object can share one text.
            return (field, field.FieldType == typeof(string) ? 0 : name);
        }

        private WireField Read((Field Field, uint Name) header, (int, uint) place)
        {
            RuntimeHelpers.EnsureSufficientExecutionStack();
            var (field, number, start) = (header.Field, _digests.Count, (int)_reader.Position);
            _digests.Add(Cycle);
            if (field.WireType == WireType.Reference)
                return new(place, null, _digests[(int)_reader.ReadVarUInt32()], null);

            var digest = Mix(header.Name, [(byte)field.WireType]);
            if (field.WireType != WireType.TagDelimited)
            {
                Nesting.SkipValue(ref _reader, field.WireType);
                return new(place, field.FieldType, _digests[number] = Mix(digest, _bytes[start..(int)_reader.Position]), null);
            }

            List<WireField> members = [];
            for (var (section, id) = (0, 0u); ReadHeader() is { Field.IsEndObject: false } next;)
            {
                (section, id) = next.Field.IsEndBaseFields ? (section + 1, 0) : (section, id + next.Field.FieldIdDelta);
                if (next.Field.IsEndBaseFields)
                    continue;
                members.Add(Read(next, (section, id)));
                digest = Mix(digest, MemoryMarshal.AsBytes([(uint)section, id, members[^1].Digest]));
            }

            return new(place, field.FieldType, _digests[number] = digest, members)
            {
                HasUnknownType = field.SchemaType != SchemaType.Expected && field.FieldType is null,
            };
        }
    }
}
