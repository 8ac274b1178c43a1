using System.IO.Hashing;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Orleans.Replication.Serialization.Json;
using Orleans.Replication.Serialization.Records;

namespace Orleans.Replication.Data;

internal enum ValueShape
{
    /// <summary>A number, true, false, null, or a reference that cannot be followed.</summary>
    Literal,
    Text,
    List,

    /// <summary>An object or a dictionary.</summary>
    Members,
}

/// <summary>
/// A view of stored JSON as its grain sees it: without the <c>$id</c>, <c>$type</c>, <c>$values</c> and <c>$ref</c> of Orleans'
/// serializer, and without the <see cref="ExactMark"/>. An object with several references is one node. There are no cycles.
/// </summary>
internal sealed class ValueTree
{
    private ValueTree(ValueShape shape, string text, string? type, ValueTree[] children, string[] names)
    {
        Shape = shape;
        Text = text;
        Type = type;
        Children = children;
        Names = names;
        Hash = HashOf(type, HashOf(text, (ulong)shape));

        // The order of members does not count, so their hashes are added.
        var start = Hash;
        foreach (var (index, child) in children.Index())
        {
            Hash = shape == ValueShape.List
                ? Mix(child.Hash, Hash)
                : unchecked(Hash + Mix(child.Hash, HashOf(names[index], start)));
        }
    }

    public ValueShape Shape { get; }

    /// <summary>Of a literal or a text. It is not escaped.</summary>
    public string Text { get; }

    /// <summary>The <c>$type</c>; null if the value has none.</summary>
    public string? Type { get; }

    /// <summary>The items, or the values of the members.</summary>
    public ValueTree[] Children { get; }

    /// <summary>The name of each member. No name occurs twice.</summary>
    public string[] Names { get; }

    /// <summary>Equal for equal values.</summary>
    public ulong Hash { get; }

    /// <exception cref="InvalidOperationException">A text has half of a surrogate pair.</exception>
    public static ValueTree Of(ReadOnlyMemory<byte> json) => Of(JsonNodes.Read(json));

    /// <inheritdoc cref="Of(ReadOnlyMemory{byte})"/>
    public static ValueTree Of(RecordNode stored) => new Reader().Read(stored, depth: 0);

    public static ValueTree OfText(string text) => new(ValueShape.Text, text, type: null, [], []);

    public static ValueTree OfItems(ValueTree[] items) => new(ValueShape.List, "", type: null, items, []);

    /// <summary>Returns the value at the end of some names; null if one of them is not a member.</summary>
    public ValueTree? Find(IEnumerable<string> names)
    {
        var value = this;
        foreach (var name in names)
        {
            if (Array.IndexOf(value.Names, name) is not (>= 0 and var position))
                return null;
            value = value.Children[position];
        }

        return value;
    }

    private static ValueTree OfLiteral(string text) => new(ValueShape.Literal, text, type: null, [], []);

    private static ulong HashOf(string? text, ulong seed) =>
        XxHash3.HashToUInt64(MemoryMarshal.AsBytes(text.AsSpan()), unchecked((long)seed));

    private static ulong Mix(ulong hash, ulong seed) =>
        XxHash3.HashToUInt64(MemoryMarshal.AsBytes(new ReadOnlySpan<ulong>(in hash)), unchecked((long)seed));

    /// <summary>Follows references. Their numbers say nothing: one new object changes all that come after it.</summary>
    private sealed class Reader
    {
        private readonly Dictionary<string, ValueTree> _complete = [];
        private readonly Dictionary<string, int> _depths = [];

        public ValueTree Read(RecordNode value, int depth) => value switch
        {
            ObjectNode owner => ReadObject(owner, depth),
            ListNode list => OfItems([.. list.Fields.Select(item => Read(item.Node, depth + 1))]),
            ScalarNode when JsonNodes.IsText(value) => OfText(Whole(JsonNodes.TextOf(value))),
            ScalarNode => OfLiteral(Encoding.UTF8.GetString(value.Bytes.Span)),
        };

        private static string Whole(string? text) => text ?? throw new InvalidOperationException("A text has half of a surrogate pair.");

        private ValueTree ReadObject(ObjectNode value, int depth)
        {
            var metadata = value.Fields[..JsonNodes.CountMetadata(value)].ToDictionary(one => one.Key.Name!, one => JsonNodes.TextOf(one.Node));
            OrderedDictionary<string, RecordNode> members = [];
            foreach (var (key, node, _) in value.Fields.Skip(metadata.Count))
            {
                if (key.Name != ExactMark.Name || (node.Form != (byte)JsonTokenType.True && !node.Bytes.Span.SequenceEqual("10"u8)))
                    members[Whole(key.Name)] = node;
            }

            var id = metadata.GetValueOrDefault("$id");
            if (id is not null)
                _depths[id] = depth;
            var read = ReadMembers(members, metadata.GetValueOrDefault("$type"), depth);
            if (id is not null)
                _complete[id] = read;
            return read;
        }

        private ValueTree ReadMembers(OrderedDictionary<string, RecordNode> members, string? type, int depth)
        {
            if (members.Count == 1 && members.GetAt(0) is var (name, only))
            {
                if (name is "$values" or "$value")
                    return Read(only, depth);
                if (name == "$ref" && JsonNodes.IsText(only) && Follow(Whole(JsonNodes.TextOf(only)), depth) is { } target)
                    return target;
            }

            return new(ValueShape.Members, "", type, [.. members.Values.Select(one => Read(one, depth + 1))], [.. members.Keys]);
        }

        private ValueTree? Follow(string id, int depth) => _complete.GetValueOrDefault(id)
            ?? (_depths.TryGetValue(id, out var outer) ? OfLiteral($"(the object {depth - outer} level(s) up)") : null);
    }
}
