using System.Globalization;
using System.Text;
using Orleans.Replication.Serialization.Records;

namespace Orleans.Replication.Data;

/// <summary>
/// The JSON of a state, in which one member can be replaced. Every other byte stays, so members that no class declares stay too.
/// </summary>
internal sealed class StoredJson
{
    private readonly RecordField _root;

    /// <summary>Each <c>$id</c> and each <c>$ref</c>, in their order.</summary>
    private readonly List<Mark> _marks;

    /// <exception cref="InvalidOperationException">A name or a text has half of a surrogate pair.</exception>
    public StoredJson(ReadOnlyMemory<byte> text)
    {
        Text = text;
        _root = new(default, JsonNodes.Read(text), Header: null);
        Tree = ValueTree.Of(_root.Node);
        _marks = MarksIn(_root.Node);
    }

    public ReadOnlyMemory<byte> Text { get; }

    public ValueTree Tree { get; }

    /// <summary>Returns the JSON of a member; empty if it is absent, or if a reference leads to it.</summary>
    public ReadOnlyMemory<byte> TextOf(IReadOnlyList<string> path) => Follow(path).ElementAtOrDefault(path.Count)?.Node.Bytes ?? default;

    /// <summary>Explains why a member cannot be taken out of this value, or put into it, alone. Null if it can.</summary>
    public string? FindObstacle(IReadOnlyList<string> path)
    {
        var nodes = Follow(path).ConvertAll(field => field.Node);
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
        var fields = Follow(path);
        var last = fields[^1].Node;
        if (source.Follow(path).ElementAtOrDefault(path.Count) is not { } wanted)
            return Without(fields[^2].Node, fields[^1]);
        var value = Renumber(wanted.Node, after: HighestId());
        if (fields.Count > path.Count)
            return Splice(StartOf(last), EndOf(last), value);
        var end = last.Fields is [.., var before] ? EndOf(before.Node) : StartOf(last) + 1;
        return Splice(end, end, [.. last.Fields is [] ? ""u8 : ","u8, .. Encoding.UTF8.GetBytes($"\"{wanted.Header}\":"), .. value]);
    }

    /// <remarks>Later in an object, the same names are keys of a dictionary.</remarks>
    private static Mark? MarkOf(RecordNode node) => node.Fields is [{ Key.Name: "$id" or "$ref" } first, ..] && JsonNodes.IsText(first.Node)
        ? new(JsonNodes.TextOf(first.Node)!, IsReference: first.Key.Name == "$ref", first.Node)
        : null;

    private static List<Mark> MarksIn(RecordNode node) => [.. node.Walk().Select(MarkOf).OfType<Mark>()];

    /// <summary>Returns the text of a value, with ids that the target does not use.</summary>
    private static byte[] Renumber(RecordNode node, long after)
    {
        Dictionary<string, long> ids = [];
        Dictionary<RecordNode, RecordNode> replaced = [];
        foreach (var mark in MarksIn(node))
        {
            ids.TryAdd(mark.Id, after + ids.Count + 1);
            replaced[mark.Value] = JsonNodes.Verbatim(FormattableString.Invariant($"\"{ids[mark.Id]}\""));
        }

        return JsonNodes.Write(node, part => replaced.GetValueOrDefault(part, part));
    }

    /// <summary>Returns the root, and the fields of as many names as exist.</summary>
    private List<RecordField> Follow(IReadOnlyList<string> path)
    {
        List<RecordField> fields = [_root];
        foreach (var name in path)
        {
            if (fields[^1].Node is not ObjectNode owner)
                break;
            var metadata = MarkOf(owner) is { IsReference: true } ? 1 : JsonNodes.CountMetadata(owner);
            if (owner.Fields.Skip(metadata).LastOrDefault(member => member.Key.Name == name) is not { } next)
                break;
            fields.Add(next);
        }

        return fields;
    }

    private bool IsShared(RecordNode node) => MarkOf(node) is { } own
        && (own.IsReference || _marks.Exists(mark => mark.IsReference && mark.Id == own.Id));

    /// <summary>True if no reference leads into a value, or out of it.</summary>
    private bool IsClosed(RecordNode node)
    {
        var inside = MarksIn(node).ToHashSet();
        var ids = inside.Where(mark => !mark.IsReference).Select(mark => mark.Id).ToHashSet();
        return _marks.TrueForAll(mark => !mark.IsReference || inside.Contains(mark) == ids.Contains(mark.Id));
    }

    private long HighestId() =>
        _marks.Select(mark => long.TryParse(mark.Id, CultureInfo.InvariantCulture, out var id) ? id : 0).Append(0).Max();

    /// <summary>Removes a member together with one comma.</summary>
    private StoredJson Without(RecordNode owner, RecordField member)
    {
        var siblings = owner.Fields!;
        var end = EndOf(member.Node);
        return siblings.IndexOf(member) is > 0 and var position
            ? Splice(EndOf(siblings[position - 1].Node), end, [])
            : Splice(StartOf(owner) + 1, siblings.Count > 1 ? end + Text.Span[end..].IndexOf((byte)',') + 1 : end, []);
    }

    private int StartOf(RecordNode node)
    {
        _ = Text.Span.Overlaps(node.Bytes.Span, out var start);
        return start;
    }

    private int EndOf(RecordNode node) => StartOf(node) + node.Bytes.Length;

    private StoredJson Splice(int start, int end, byte[] inserted) => new((byte[])[.. Text.Span[..start], .. inserted, .. Text.Span[end..]]);

    /// <param name="Value">The text that has the id.</param>
    private sealed record Mark(string Id, bool IsReference, RecordNode Value);
}
