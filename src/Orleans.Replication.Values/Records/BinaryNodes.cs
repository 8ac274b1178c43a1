using System.Buffers;
using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.CompilerServices;
using System.Text;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Session;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Serialization.Records;

/// <summary>
/// Converts between Orleans' binary format and nodes. That format refers to an earlier field by its number, and to an earlier
/// name of a type too. An added field changes these numbers, so the whole value is written again.
/// </summary>
/// <remarks>
/// The <see cref="RecordField.Header"/> is null for the declared type. Otherwise it is the <see cref="SchemaType"/> and the bytes
/// of the type's id or name, one in each character.
/// </remarks>
internal static class BinaryNodes
{
    private const byte EndOfObject = 0xE0;
    private const byte EndOfSection = 0xE8;

    /// <summary>The encoded 0, which as a reference means null.</summary>
    private static readonly byte[] Zero = [1];

    /// <summary>Reads the value at the start of some bytes. It accepts the references of any codec.</summary>
    public static RecordField Read(ReadOnlyMemory<byte> bytes, SerializerSessionPool sessions) => new Parser(bytes).ReadRoot(sessions);

    /// <summary>Like <see cref="Read"/>, for a value that is written again.</summary>
    /// <returns>Also the bytes of the value, and the header and the type of each name in their order.</returns>
    /// <exception cref="InvalidDataException">A codec has not numbered its fields as Orleans does.</exception>
    public static (RecordNode Root, int Length, List<(string Header, Type? Type)> Names) Parse(
        ReadOnlyMemory<byte> bytes, SerializerSessionPool sessions)
    {
        var parser = new Parser(bytes);
        var root = parser.ReadRoot(sessions).Node;
        return parser.IsIrregular
            ? throw new InvalidDataException("A codec of the application has written an irregular reference.")
            : (root, parser.Length, parser.Names);
    }

    /// <param name="resolve">Returns the node to write in place of a node.</param>
    /// <returns>The header of each name that was written, in their order.</returns>
    public static List<string> Write(RecordNode root, Func<RecordNode, RecordNode> resolve, IBufferWriter<byte> bytes)
    {
        var writer = new Writer(resolve, bytes);
        writer.Write(root, ((Parser)root.Source).RootHeader, idDelta: 0);
        return [.. writer.Names.Keys];
    }

    /// <summary>The source of the nodes of one record.</summary>
    private sealed class Parser(ReadOnlyMemory<byte> bytes)
    {
        /// <summary>The node of each field so far. The reference 0 is null.</summary>
        private readonly List<RecordNode?> _fields = [null];

        public List<(string Header, Type? Type)> Names { get; } = [];

        public string? RootHeader { get; private set; }

        public int Length { get; private set; }

        /// <summary>True if a reference leads to something that Orleans never shares.</summary>
        public bool IsIrregular { get; private set; }

        public RecordField ReadRoot(SerializerSessionPool sessions)
        {
            using var session = sessions.GetSession();
            var reader = Reader.Create(bytes.Span, session);
            (var field, RootHeader) = ReadHeader(ref reader);
            var root = ReadField(ref reader, field, key: default, RootHeader);
            Length = (int)reader.Position;
            return root;
        }

        private (Field Field, string? Header) ReadHeader(ref Reader<SpanReaderInput> reader)
        {
            var start = (int)reader.Position;
            var field = ClassNames.ReadHeader(ref reader);
            if (field.WireType == WireType.Extended || field.SchemaType == SchemaType.Expected)
                return (field, null);
            var rest = Reader.Create(bytes.Span[start..], reader.Session);
            if (new Tag(rest.ReadByte()).HasExtendedFieldId)
                rest.ReadVarUInt32();

            // Orleans has refused a number without a name.
            if (field.SchemaType == SchemaType.Referenced)
                return (field, Names[(int)rest.ReadVarUInt32() - 1].Header);
            var header = (char)field.SchemaType + Encoding.Latin1.GetString(bytes.Span[(start + (int)rest.Position)..(int)reader.Position]);
            if (field.SchemaType == SchemaType.Encoded)
                Names.Add((header, field.FieldType));
            return (field, header);
        }

        private RecordField ReadField(ref Reader<SpanReaderInput> reader, Field field, MemberKey key, string? header)
        {
            if (field.WireType != WireType.Reference)
                return new(key, field.WireType == WireType.TagDelimited ? ReadObject(ref reader, field) : ReadScalar(ref reader, field), header);
            _fields.Add(null);
            var number = reader.ReadVarUInt32();
            if (number == 0)
                return new(key, CreateNull(), header);
            var target = (number < _fields.Count ? _fields[(int)number] : null) ?? CreateNull();
            IsIrregular |= (WireType)target.Form is not (WireType.TagDelimited or WireType.LengthPrefixed);
            target.Uses++;
            return new(key, target, header) { IsReference = true };
        }

        private ScalarNode CreateNull() => new(this, (byte)WireType.Reference) { Bytes = Zero, IsBlank = true };

        private ScalarNode ReadScalar(ref Reader<SpanReaderInput> reader, Field field)
        {
            var start = (int)reader.Position;
            Nesting.SkipValue(ref reader, field.WireType);
            var bits = bytes[start..(int)reader.Position];

            // The first byte of the other forms has their length.
            var isBlank = field.WireType switch
            {
                WireType.VarInt => bits.Span is [1],
                WireType.LengthPrefixed => !bits.Span[1..].ContainsAnyExcept((byte)0),
                _ => !bits.Span.ContainsAnyExcept((byte)0),
            };
            var node = new ScalarNode(this, (byte)field.WireType) { Bytes = bits, IsBlank = isBlank, NamedType = field.FieldType };
            _fields.Add(node);
            return node;
        }

        private ObjectNode ReadObject(ref Reader<SpanReaderInput> reader, Field field)
        {
            RuntimeHelpers.EnsureSufficientExecutionStack();
            var node = new ObjectNode(this, (byte)field.WireType) { NamedType = field.FieldType };
            _fields.Add(node);
            var id = 0u;
            while (ReadHeader(ref reader) is { Field.IsEndObject: false } next)
            {
                if (next.Field.IsEndBaseFields)
                {
                    node.Sections++;
                    id = 0;
                    continue;
                }

                id += next.Field.FieldIdDelta;
                node.Fields.Add(ReadField(ref reader, next.Field, new(Name: null, node.Sections - 1, id), next.Header));
            }

            node.IsBlank = node.Fields.TrueForAll(inner => inner.Node.IsBlank);
            return node;
        }
    }

    private sealed class Writer(Func<RecordNode, RecordNode> resolve, IBufferWriter<byte> bytes)
    {
        private readonly Dictionary<RecordNode, uint> _numbers = [];
        private uint _lastNumber;

        public OrderedDictionary<string, uint> Names { get; } = [];

        public void Write(RecordNode node, string? header, uint idDelta)
        {
            RuntimeHelpers.EnsureSufficientExecutionStack();
            _lastNumber++;

            // A struct or a number that two objects have inherited is no shared object.
            if (node.Uses > 1 && _numbers.TryGetValue(node, out var first))
            {
                WriteHeader(WireType.Reference, header, idDelta);
                WriteNumber(first);
                return;
            }

            _numbers[node] = _lastNumber;
            WriteHeader((WireType)node.Form, header, idDelta);
            if (node is ObjectNode owner)
                WriteFields(owner);
            else
                bytes.Write(node.Bytes.Span);
        }

        private void WriteFields(ObjectNode node)
        {
            var section = 0;
            var id = 0u;
            foreach (var field in node.Fields.OrderBy(field => (field.Key.Section, field.Key.Id)))
            {
                for (; section < field.Key.Section; section++, id = 0)
                    bytes.Write([EndOfSection]);
                Write(resolve(field.Node), field.Header, field.Key.Id - id);
                id = field.Key.Id;
            }

            for (; section < node.Sections - 1; section++)
                bytes.Write([EndOfSection]);
            bytes.Write([EndOfObject]);
        }

        private void WriteHeader(WireType wire, string? header, uint idDelta)
        {
            var schema = header is null ? SchemaType.Expected : Names.ContainsKey(header) ? SchemaType.Referenced : (SchemaType)header[0];
            bytes.Write([(byte)((uint)wire | (uint)schema | Math.Min(idDelta, Tag.FieldIdCompleteMask))]);
            if (idDelta > Tag.MaxEmbeddedFieldIdDelta)
                WriteNumber(idDelta);
            if (schema == SchemaType.Referenced)
                WriteNumber(Names[header!]);
            else if (header is not null)
                bytes.Write(Encoding.Latin1.GetBytes(header[1..]));
            if (schema == SchemaType.Encoded)
                Names.Add(header!, (uint)Names.Count + 1);
        }

        /// <summary>Seven bits in each byte. The lowest set bit of the first byte gives the number of bytes.</summary>
        private void WriteNumber(uint value)
        {
            var count = (BitOperations.Log2(value) / 7) + 1;
            BinaryPrimitives.WriteUInt64LittleEndian(bytes.GetSpan(sizeof(ulong)), (((ulong)value << 1) | 1) << (count - 1));
            bytes.Advance(count);
        }
    }
}
