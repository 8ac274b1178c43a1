using System.Globalization;
using System.Text;
using System.Text.Json;

namespace Orleans.Replication.Data;

/// <summary>
/// The JSON of a state, with the position of each member. It replaces one member, and keeps every other byte. So members that
/// no class declares stay too.
/// </summary>
internal sealed class StoredJson
{
    private readonly Node _root;

    /// <summary>The position and the value of each <c>$id</c> and each <c>$ref</c>, in their order.</summary>
    private readonly List<Mark> _marks = [];

    /// <exception cref="InvalidOperationException">A name or a text has half of a surrogate pair.</exception>
    public StoredJson(ReadOnlyMemory<byte> text)
    {
        Text = text;
        Tree = ValueTree.Of(text);
        var reader = new Utf8JsonReader(text.Span, JsonLimits.Reading);
        reader.Read();
        _root = Read(ref reader, name: "", nameStart: 0);
    }

    public ReadOnlyMemory<byte> Text { get; }

    public ValueTree Tree { get; }

    /// <summary>Returns the JSON of a member; empty if it is absent, or if a reference leads to it.</summary>
    public ReadOnlyMemory<byte> TextOf(IReadOnlyList<string> path) =>
        Follow(path) is var nodes && nodes.Count > path.Count ? Text[nodes[^1].Start..nodes[^1].End] : default;

    /// <summary>Explains why a member cannot be taken out of this value, or put into it, alone. Null if it can.</summary>
    public string? FindObstacle(IReadOnlyList<string> path)
    {
        var nodes = Follow(path);
        var owners = nodes.Take(path.Count).Skip(1);
        if (owners.Any(IsShared) || (nodes.Count > path.Count && !IsClosed(nodes[^1])))
            return "It is part of an object that several members share.";
        return path.Count == 0 || Tree.Find(path.SkipLast(1))?.Shape == ValueShape.Members
            ? null
            : "The object around it is missing, or is a list. Name that object.";
    }

    /// <summary>Returns this value with a member as another value has it. Neither may have an obstacle.</summary>
    public StoredJson With(IReadOnlyList<string> path, StoredJson source)
    {
        var nodes = Follow(path);
        var wanted = source.Follow(path);
        var value = wanted.Count > path.Count ? source.Renumber(wanted[^1], after: HighestId()) : null;
        if (nodes.Count > path.Count)
            return value is null ? Without(nodes[^2], nodes[^1]) : Splice(nodes[^1].Start, nodes[^1].End, value);
        var owner = nodes[^1];
        var end = owner.Members is [.., var last] ? last.End : owner.Start + 1;
        var name = source.Text.Span[wanted[^1].NameStart..wanted[^1].Start];
        return Splice(end, end, [.. owner.Members is [] ? ""u8 : ","u8, .. name, .. value!]);
    }

    /// <summary>Returns the root, and the nodes of as many names as exist.</summary>
    private List<Node> Follow(IReadOnlyList<string> path)
    {
        List<Node> nodes = [_root];
        foreach (var name in path)
        {
            if (nodes[^1].Members?.FindLast(member => member.Name == name && member.Mark is null && !member.IsType) is not { } next)
                break;
            nodes.Add(next);
        }

        return nodes;
    }

    private bool IsShared(Node node) => node.Members is [{ Mark: { } own }, ..]
        && (own.IsReference || _marks.Exists(mark => mark.IsReference && mark.Id == own.Id));

    /// <summary>True if no reference leads into a value, or out of it.</summary>
    private bool IsClosed(Node node)
    {
        var inside = _marks.Where(mark => !mark.IsReference && node.Contains(mark)).Select(mark => mark.Id).ToHashSet();
        return _marks.TrueForAll(mark => !mark.IsReference || node.Contains(mark) == inside.Contains(mark.Id));
    }

    private long HighestId() =>
        _marks.Select(mark => long.TryParse(mark.Id, CultureInfo.InvariantCulture, out var id) ? id : 0).Append(0).Max();

    /// <summary>Returns the text of a value, with ids that the target does not use.</summary>
    private byte[] Renumber(Node node, long after)
    {
        Dictionary<string, long> ids = [];
        using var text = new MemoryStream();
        var copied = node.Start;
        foreach (var mark in _marks.Where(node.Contains))
        {
            ids.TryAdd(mark.Id, after + ids.Count + 1);
            text.Write(Text.Span[copied..mark.Start]);
            text.Write(Encoding.UTF8.GetBytes(FormattableString.Invariant($"\"{ids[mark.Id]}\"")));
            copied = mark.End;
        }

        text.Write(Text.Span[copied..node.End]);
        return text.ToArray();
    }

    /// <summary>Removes a member together with one comma.</summary>
    private StoredJson Without(Node owner, Node member)
    {
        var siblings = owner.Members!;
        var position = siblings.IndexOf(member);
        return position > 0
            ? Splice(siblings[position - 1].End, member.End, [])
            : Splice(member.NameStart, siblings.Count > 1 ? siblings[1].NameStart : member.End, []);
    }

    private StoredJson Splice(int start, int end, byte[] inserted) => new((byte[])[.. Text.Span[..start], .. inserted, .. Text.Span[end..]]);

    private Node Read(ref Utf8JsonReader reader, string name, int nameStart)
    {
        var node = new Node(name, nameStart, (int)reader.TokenStartIndex);
        if (reader.TokenType == JsonTokenType.StartObject)
        {
            node.Members = [];
            while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
                node.Members.Add(ReadMember(ref reader, node.Members));
        }
        else if (reader.TokenType == JsonTokenType.StartArray)
        {
            while (reader.Read() && reader.TokenType != JsonTokenType.EndArray)
                Read(ref reader, name: "", nameStart: 0);
        }

        node.End = (int)reader.BytesConsumed;
        return node;
    }

    /// <remarks>Metadata comes first. After that, the same names are keys of a dictionary.</remarks>
    private Node ReadMember(ref Utf8JsonReader reader, List<Node> earlier)
    {
        var nameStart = (int)reader.TokenStartIndex;
        var name = reader.GetString()!;
        reader.Read();
        var text = reader.TokenType == JsonTokenType.String && earlier is [] or [{ Mark.IsReference: false }] ? reader.GetString() : null;
        var member = Read(ref reader, name, nameStart);
        member.IsType = text is not null && name == "$type";
        if (text is not null && earlier is [] && name is "$id" or "$ref")
            _marks.Add(member.Mark = new(text, IsReference: name == "$ref", member.Start, member.End));
        return member;
    }

    private sealed record Mark(string Id, bool IsReference, int Start, int End);

    /// <summary>A value, which is the bytes from its start to before its end.</summary>
    private sealed class Node(string name, int nameStart, int start)
    {
        public string Name => name;

        public int NameStart => nameStart;

        public int Start => start;

        public int End { get; set; }

        /// <summary>Null unless the value is an object. It includes the metadata.</summary>
        public List<Node>? Members { get; set; }

        public Mark? Mark { get; set; }

        public bool IsType { get; set; }

        public bool Contains(Mark mark) => mark.Start >= Start && mark.End <= End;
    }
}
