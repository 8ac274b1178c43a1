using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text;
using Orleans.Replication.Serialization.Binary;
using Orleans.Serialization;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>
/// The serialized events of a batch, for a process that can read only some of them. Orleans writes a shared object
/// once, and then refers to the number of its field. That field may be within an unreadable event. So this class writes
/// a new list with the chosen events, in which each object stands at its first use.
/// </summary>
internal sealed class EventList
{
    private readonly byte[] _bytes;
    private readonly Serializer _serializer;

    /// <summary>The fields and the named classes, in their order. References count from 1.</summary>
    private readonly List<Node> _fields = [];
    private readonly List<(Type? Type, string Name)> _classes = [];

    /// <param name="bytes">A list of objects that is not empty, in Orleans' binary format.</param>
    public EventList(byte[] bytes, Serializer serializer)
    {
        (_bytes, _serializer) = (bytes, serializer);
        using var session = serializer.SessionPool.GetSession();
        var reader = Reader.Create(bytes, session);
        Parse(ref reader);
    }

    /// <remarks>The list also has its length before the events, and its end after them.</remarks>
    public int Count => _fields[0].Members.Count - 2;

    /// <summary>Returns the class of an event; null if it has no name. The type is null if this process lacks it.</summary>
    public (Type? Type, string Name)? ClassOf(int index) => ClassOf(EventAt(index));

    /// <summary>Deserializes some of the events. Throws what their codecs throw.</summary>
    /// <param name="unknown">Receives the classes within them that this process lacks, also before an exception.</param>
    public List<object?> Read(IReadOnlyList<int> indexes, ISet<string> unknown)
    {
        if (indexes.Count == 0)
            return [];
        using var session = _serializer.SessionPool.GetSession();
        var buffer = new ArrayBufferWriter<byte>();
        var writer = Writer.Create(buffer, session);
        writer.WriteFieldHeaderExpected(0, WireType.TagDelimited);
        UInt32Codec.WriteField(ref writer, 0, (uint)indexes.Count);

        // The list and its length are the first two fields. All events have the id 1.
        var copy = new Copy(unknown) { Fields = 2 };
        for (var place = 0; place < indexes.Count; place++)
            Write(ref writer, EventAt(indexes[place]), idDelta: place == 0 ? 1u : 0, copy);
        writer.WriteEndObject();
        writer.Commit();

        // The classes keep their numbers, because a member of the type Type can have such a number within its bytes.
        var codec = session.CodecProvider.GetCodec<List<object?>>();
        var classes = _classes.ConvertAll(one => one.Type);
        return BinaryDecoder.Decode(_serializer.SessionPool, codec, new(buffer.WrittenMemory), classes)!;
    }

    private Node EventAt(int index) => _fields[0].Members[index + 1];

    private (Type? Type, string Name)? ClassOf(Node field) =>
        field.Schema == SchemaType.Referenced ? _classes[(int)field.TypeId - 1] : null;

    private Node Parse(ref Reader<SpanReaderInput> reader)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        var field = new Node(new Tag(reader.ReadByte()));
        if (field.Tag.HasExtendedWireType)
            return field;
        _fields.Add(field);
        field.IdDelta = field.Tag.HasExtendedFieldId ? reader.ReadVarUInt32() : field.Tag.FieldIdDelta;
        (field.Schema, field.TypeId) = field.Tag.SchemaType switch
        {
            SchemaType.Expected => (SchemaType.Expected, 0u),
            SchemaType.Encoded => (SchemaType.Referenced, ParseClass(ref reader)),
            var schema => (schema, reader.ReadVarUInt32()),
        };

        var start = (int)reader.Position;
        if (field.Tag.WireType == WireType.TagDelimited)
        {
            while (field.Members is not [.., { IsEnd: true }])
                field.Members.Add(Parse(ref reader));
            return field;
        }

        if (field.Tag.WireType != WireType.Reference)
            reader.SkipField(new Field(field.Tag));
        else if (reader.ReadVarUInt32() is > 0 and var number)
            field.Target = _fields[(int)number - 1];
        field.Value = start..(int)reader.Position;
        return field;
    }

    /// <summary>Reads <c>version | hash | length | name</c>, and returns the number of that class.</summary>
    private uint ParseClass(ref Reader<SpanReaderInput> reader)
    {
        var name = reader;
        name.Skip(sizeof(byte) + sizeof(int));
        _classes.Add((ClassNames.Read(ref reader, out _), Encoding.UTF8.GetString(name.ReadBytes(name.ReadVarUInt32()))));
        return (uint)_classes.Count;
    }

    private void Write(ref Writer<ArrayBufferWriter<byte>> writer, Node field, uint idDelta, Copy copy)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        if (field.Tag.HasExtendedWireType)
        {
            writer.WriteByte(field.Tag);
            return;
        }

        var content = field.Target ?? field;
        var isFirstUse = copy.Numbers.TryAdd(content, ++copy.Fields);
        var typed = isFirstUse && content.Schema != SchemaType.Expected ? content : field;
        if (ClassOf(typed) is (null, var name))
            copy.Unknown.Add(name);
        var wire = isFirstUse ? content.Tag.WireType : WireType.Reference;
        writer.WriteByte((byte)((uint)wire | (uint)typed.Schema | Math.Min(idDelta, Tag.FieldIdCompleteMask)));
        if (idDelta > Tag.MaxEmbeddedFieldIdDelta)
            writer.WriteVarUInt32(idDelta);
        if (typed.Schema != SchemaType.Expected)
            writer.WriteVarUInt32(typed.TypeId);
        if (!isFirstUse)
        {
            writer.WriteVarUInt32(copy.Numbers[content]);
            return;
        }

        writer.Write(_bytes.AsSpan(content.Value));
        foreach (var member in content.Members)
            Write(ref writer, member, member.IdDelta, copy);
    }

    /// <summary>A field, or the mark at the end of an object or of its base class.</summary>
    private sealed class Node(Tag tag)
    {
        public Tag Tag => tag;
        public bool IsEnd => new Field(tag).IsEndObject;
        public uint IdDelta { get; set; }
        public SchemaType Schema { get; set; }
        public uint TypeId { get; set; }
        public Range Value { get; set; }
        public List<Node> Members { get; } = [];

        /// <summary>The field that this one refers to.</summary>
        public Node? Target { get; set; }
    }

    /// <summary>What a new list contains so far.</summary>
    private sealed record Copy(ISet<string> Unknown)
    {
        public uint Fields { get; set; }
        public Dictionary<Node, uint> Numbers { get; } = [];
    }
}
