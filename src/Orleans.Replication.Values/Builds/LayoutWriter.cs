using System.Buffers;
using Orleans.Replication.Serialization.Binary;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Records;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Serialization.Buffers;
using Orleans.Serialization.Codecs;
using Orleans.Serialization.Session;
using Orleans.Serialization.TypeSystem;
using Orleans.Serialization.WireProtocol;

namespace Orleans.Replication.Serialization.Builds;

/// <summary>Describes the types of one operation, and all types that their values can contain.</summary>
/// <param name="serialized">
/// Returns all types that have a serializer. Those that derive from a declared type are described too.
/// </param>
internal sealed class LayoutWriter(SerializerSessionPool sessions, TypeConverter names, Func<Type[]> serialized)
{
    /// <summary>A generic class can have members of ever larger types. Further types are not described.</summary>
    private const int MaxTypes = 2048;

    private readonly List<TypeLayout> _layouts = [];
    private readonly Dictionary<object, int> _indexes = [];
    private readonly HashSet<Type> _seen = [];
    private readonly Queue<Type> _waiting = [];

    /// <summary>Returns the values of an enum as members, with the lower bits of each number as its id.</summary>
    public static MemberLayout[] ValuesOf(Type type) =>
        [.. EnumValues.Of(type).Select(value => new MemberLayout((0, (uint)value.Number), value.Field.Name, Type: 0, Blank: 0, IsObsolete: false))];

    /// <summary>
    /// Returns the types that a value of a type can contain. Like <see cref="Describe"/>, it can be called once.
    /// </summary>
    public HashSet<Type> TypesIn(Type root)
    {
        AddAll(root, []);
        return _seen;
    }

    /// <param name="state">The type of the state.</param>
    /// <param name="result">The type of the result.</param>
    /// <param name="arguments">The class of the operation, or the types of a method's parameters.</param>
    public OperationLayout Describe(Type state, Type result, IEnumerable<Type> arguments)
    {
        var (resultAt, sent, stateAt) = (AddAll(result, arguments), _layouts.Count, AddAll(state, []));
        return new([.. _layouts], sent, resultAt, stateAt);
    }

    /// <summary>These types are the same in all builds of an application. Only their type arguments can differ.</summary>
    private static bool IsOfFramework(Type type) => type.IsOfRuntime || type.IsOfSerializer;

    /// <summary>Finds the types that a value of a declared type can name.</summary>
    private void Find(Type declared)
    {
        if (_seen.Count >= MaxTypes || !_seen.Add(declared))
            return;
        _waiting.Enqueue(declared);

        // The members of such a class show what it contains. An operation may have a type argument only for its state.
        var hasOnlyMembers = declared.BaseType == typeof(object) && declared.Has<GenerateSerializerAttribute>();
        foreach (var part in declared.UnionValue is not null ? declared.UnionCases : hasOnlyMembers ? [] : declared.Parts)
            Find(part);
        if (!declared.IsSealed && !IsOfFramework(declared))
        {
            foreach (var derived in serialized().Where(declared.IsAssignableFrom))
                Find(derived);
        }
    }

    /// <returns>The index of the root.</returns>
    private int AddAll(Type root, IEnumerable<Type> others)
    {
        foreach (var type in others.Prepend(root))
            Find(type);
        var rootAt = Add(WireShape.Of(root, sessions.CodecProvider));
        while (_waiting.TryDequeue(out var type))
        {
            if (IsOfFramework(type))
                continue;
            var shape = WireShape.Of(type, sessions.CodecProvider);
            if (shape.Kind == WireKind.Object)
            {
                var index = Add(shape);
                _layouts[index] = _layouts[index] with { Name = names.Format(type, allowAllTypes: true) };
            }
            else if (type.IsEnum)
            {
                _layouts.Add(new(names.Format(type, allowAllTypes: true), shape.Kind, shape.Sections, ValuesOf(type)));
            }
        }

        return rootAt;
    }

    private int Add(WireShape shape)
    {
        var key = shape.Kind == WireKind.Object ? shape.Type! : (object)shape.Kind;
        if (_indexes.TryGetValue(key, out var index))
            return index;
        var members = new MemberLayout[shape.Members.Count];
        index = _indexes[key] = _layouts.Count;
        _layouts.Add(new("", shape.Kind, shape.Sections, members));

        var stored = (shape.Kind == WireKind.Object && shape.Type is { } type ? BinaryModels.ClassOf(type)?.Members : null) ?? [];
        var blanks = stored.Length > 0 ? BlanksOf(shape) : [];
        Array.ForEach(stored, member => Find(member.Type));
        foreach (var (at, (place, member)) in shape.Members.Index())
        {
            var blank = blanks.Find(one => one.Place == place)?.Digest ?? 0;
            members[at] = new(place, member.Name ?? "", Add(member.Shape), blank, member.IsObsolete);
        }

        return index;
    }

    /// <summary>Returns the members of the object that Orleans reads from bytes without any member.</summary>
    private List<RecordField> BlanksOf(WireShape shape)
    {
        const byte EndSection = (byte)WireType.Extended | (byte)ExtendedWireType.EndBaseFields;
        const byte EndObject = (byte)WireType.Extended | (byte)ExtendedWireType.EndTagDelimited;
        byte[] empty = [(byte)WireType.TagDelimited, .. Enumerable.Repeat(EndSection, shape.Sections - 1), EndObject];
        try
        {
            using SerializerSession reading = sessions.GetSession(), writing = sessions.GetSession();
            var (codec, bytes) = (sessions.CodecProvider.GetCodec(shape.Type!), new ArrayBufferWriter<byte>());
            var reader = Reader.Create(empty, reading);
            var writer = Writer.Create(bytes, writing);
            codec.WriteField(ref writer, 0, shape.Type!, codec.ReadValue(ref reader, reader.ReadFieldHeader()));
            writer.Commit();
            return WireField.Read(bytes.WrittenMemory, sessions).Members ?? [];
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The application's code refuses an empty object. Then every value of a member counts as one that would be lost.
            return [];
        }
    }
}
