using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using Orleans.Replication.Raft.StateMachine;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Records;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>The records of one provider with either of Orleans' JSON serializers.</summary>
/// <remarks>A name that starts with <c>$</c> describes the record. It is never a member.</remarks>
/// <param name="createModels">Returns the models for the settings as they are now.</param>
internal sealed class JsonRecords(Func<TypeModels> createModels) : RecordFormat
{
    /// <summary>The names come from records, so their number has a limit. Further ones are resolved each time.</summary>
    private const int MaxNames = 4096;

    private static readonly Layout Opaque = new();

    private readonly ConcurrentDictionary<Type, Layout> _layouts = [];
    private readonly ConcurrentDictionary<byte[], Layout?> _named = new(ByteKeyComparer.Instance);

    private TypeModels Models => field = field is { IsCurrent: true } ? field : createModels();

    public override bool MayHaveUnknown(Type declared, ReadOnlySpan<byte> record)
    {
        try
        {
            var reader = JsonNodes.Open(record);
            return reader.Read() && HasUnknown(ref reader, LayoutOf(declared));
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            // Only Newtonsoft.Json reads it, as one with a bare NaN.
            return false;
        }
    }

    public override ParsedRecord Parse(ReadOnlyMemory<byte> record) => new(JsonNodes.Parse(record), []);

    public override byte[] Write(ParsedRecord record, Dictionary<string, string> formerShapes, Func<RecordNode, RecordNode> resolve) =>
        JsonNodes.Write(record.Root, resolve);

    public override ClassModel? ClassOf(Type type) => LayoutOf(type).Class;

    public override object? StoredFormOf(object? value) =>
        value is IUnion union && LayoutOf(value.GetType()).Union is not null ? StoredFormOf(union.Value) : value;

    public override List<ItemNodes>? ItemsOf(RecordNode node, Type collection)
    {
        if (LayoutOf(collection) is not { Item: not null } layout)
            return null;
        if (layout.HasKeys)
        {
            var entries = node.Fields!.Where(field => field.Key.Name is not (null or "$type"));
            return [.. entries.Select(entry => new ItemNodes(JsonNodes.NameOf(entry), entry.Node))];
        }

        var list = node.Fields!.Find(field => field.Key.Name == "$values")?.Node ?? node;
        return list is ListNode { Fields: var items } ? items.ConvertAll(item => new ItemNodes(null, item.Node)) : null;
    }

    public override string? TextOf(RecordNode scalar, Type type)
    {
        var text = JsonNodes.TextOf(scalar);
        return type.IsEnum && text is not null ? (Enum.TryParse(type, text, out var value) ? TextOf(value) : null) : text;
    }

    private Layout LayoutOf(Type type) => _layouts.GetOrAdd(type, static (type, self) => self.CreateLayout(type), this);

    private Layout CreateLayout(Type type)
    {
        if (Nullable.GetUnderlyingType(type) is { } bare)
            return LayoutOf(bare);
        try
        {
            var models = Models;
            return (models.ConversionOf(type) == Conversion.None ? models.Of(type) : null) switch
            {
                (ClassModel or AbstractModel) and var parent when type.IsAbstract || type == typeof(object) => new() { Parent = parent },
                ClassModel { Members: not null } members => new() { Class = members, Parent = members, IsFinal = type.IsSealed },
                InlineUnionModel union => new() { Union = union },
                CollectionModel { InnerConversion: Conversion.None } items =>
                    new() { Item = items.Item ?? typeof(object), HasKeys = items.HasTextKeys, IsFinal = !items.HasTextKeys && !type.IsAbstract },
                _ => Opaque,
            };
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The serializer refuses the class, and reports that itself.
            return Opaque;
        }
    }

    /// <returns>Null if no class has that name. It may have been renamed.</returns>
    private Layout? FindNamed(ReadOnlySpan<byte> name)
    {
        if (_named.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(name, out var layout))
            return layout;
        try
        {
            var type = Models.FindNamed(Encoding.UTF8.GetString(name));
            layout = type is null ? null : LayoutOf(type);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            layout = null;
        }

        if (_named.Count < MaxNames)
            _named.TryAdd(name.ToArray(), layout);
        return layout;
    }

    /// <summary>Moves past the value at which the reader stands, unless it finds an unknown member.</summary>
    private bool HasUnknown(ref Utf8JsonReader reader, Layout layout)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        if (layout.Union is { } union && reader.TokenType is JsonTokenType.StartObject or JsonTokenType.StartArray)
            return FindCase(reader, union) is not { } @case || HasUnknown(ref reader, @case);
        if (reader.TokenType == JsonTokenType.StartObject)
            return HasUnknownMember(ref reader, layout);
        if (reader.TokenType != JsonTokenType.StartArray)
            return false;
        var item = layout.Item is null ? Opaque : LayoutOf(layout.Item);
        while (reader.Read() && reader.TokenType != JsonTokenType.EndArray)
        {
            if (HasUnknown(ref reader, item))
                return true;
        }

        return false;
    }

    /// <param name="reader">A copy, which a classifier may move.</param>
    private Layout? FindCase(Utf8JsonReader reader, InlineUnionModel union)
    {
        if (union.Classifier is { } classify)
            return classify(ref reader) is { } found ? LayoutOf(found) : null;
        var isList = reader.TokenType == JsonTokenType.StartArray;
        return union.Cases.Select(LayoutOf).FirstOrDefault(one => one != Opaque && isList == one is { Item: not null, HasKeys: false });
    }

    private bool HasUnknownMember(ref Utf8JsonReader reader, Layout layout)
    {
        // Without a name for the subclass, only the object shows which members a record may have.
        if (layout.Parent?.Subclasses?.Any(one => one.Name is null) == true)
            return true;
        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            if (layout.Parent is { Discriminator: { } discriminator, Subclasses: { } subclasses } && reader.ValueTextEquals(discriminator))
            {
                reader.Read();
                var stored = reader.TokenType == JsonTokenType.String ? reader.GetString() : Encoding.UTF8.GetString(reader.ValueSpan);
                if (Array.Find(subclasses, one => one.Name == stored) is not { } subclass)
                    return true;
                layout = LayoutOf(subclass.Type);
                continue;
            }

            var name = reader.ValueSpan;
            var inner = layout.HasKeys ? layout.Item : null;
            if (name is not [(byte)'$', ..] && layout.Class is { } owner && !layout.TryFind(ref reader, owner, out inner))
                return true;
            reader.Read();
            if (reader.TokenType == JsonTokenType.String && !layout.IsFinal && name.SequenceEqual("$type"u8))
            {
                if (FindNamed(reader.ValueSpan) is not { } named)
                    return true;
                layout = named;
            }
            else if (reader.TokenType is JsonTokenType.StartObject or JsonTokenType.StartArray
                && HasUnknown(ref reader, name.SequenceEqual("$values"u8) ? layout : inner is null ? Opaque : LayoutOf(inner)))
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>How a type is stored: with members, with items, or in an unknown way.</summary>
    private sealed class Layout
    {
        /// <summary>The type of each member that a record has had, by the bytes of its name.</summary>
        private readonly ConcurrentDictionary<byte[], Type?> _members = new(concurrencyLevel: 1, capacity: 8, ByteKeyComparer.Instance);

        public ClassModel? Class { get; init; }

        /// <summary>Has the subclasses that may stand in this place.</summary>
        public TypeModel? Parent { get; init; }

        public InlineUnionModel? Union { get; init; }

        public Type? Item { get; init; }

        public bool HasKeys { get; init; }

        /// <summary>True if the name of a class in the record would tell nothing more.</summary>
        public bool IsFinal { get; init; }

        /// <param name="type">Null if the member cannot be looked into.</param>
        /// <returns>False if the name at which the reader stands is one to keep.</returns>
        public bool TryFind(ref Utf8JsonReader reader, ClassModel owner, out Type? type)
        {
            if (_members.GetAlternateLookup<ReadOnlySpan<byte>>().TryGetValue(reader.ValueSpan, out type))
                return true;
            var key = new MemberKey(reader.GetString());
            if (owner.Find(key) is not { } member)
                return !owner.Keeps(key);
            type = member.Getter is null ? null : member.Type;
            if (_members.Count < MaxNames)
                _members.TryAdd(reader.ValueSpan.ToArray(), type);
            return true;
        }
    }
}
