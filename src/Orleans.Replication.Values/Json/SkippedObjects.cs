using System.Text.Json;
using Orleans.Replication.Serialization.Records;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Rewrites a record whose reader has skipped an object that another member needs. JSON stores a shared object in its first
/// place, with an <c>$id</c>, and as a <c>$ref</c> afterwards. If the class lacks that first member, Newtonsoft.Json reads
/// each reference as null. So the object is copied to the first reference that the class reads.
/// </summary>
/// <remarks>
/// Some references are in skipped members themselves. To find the others, <see cref="MarkReferences"/> gives each one an id
/// of its own, and a reading of that text shows which of them it has asked for.
/// </remarks>
internal sealed class SkippedObjects
{
    private readonly RecordNode _root;

    /// <summary>The first place of each object that the reading has not created, by its id.</summary>
    private readonly Dictionary<string, RecordNode> _skipped = [];

    /// <summary>The id that <see cref="MarkReferences"/> gives each reference to such an object.</summary>
    private readonly Dictionary<RecordNode, string> _marks = [];

    private SkippedObjects(RecordNode root, JsonReading reading)
    {
        _root = root;
        foreach (var node in root.Walk())
        {
            if (JsonNodes.TextOf(node, "$id") is { } id)
                _skipped.TryAdd(id, node);
        }

        foreach (var (id, _) in reading.Ids)
            _skipped.Remove(id);
        foreach (var node in root.Walk().Where(node => FindTarget(node) is not null))
            _marks[node] = $"at {_marks.Count}";
    }

    /// <returns>Null unless the reading has asked for an object that the record has in a skipped place.</returns>
    public static SkippedObjects? Find(JsonRecord record, JsonReading reading, JsonProbe probe)
    {
        if (!reading.LacksReference || JsonProbe.Try(() => JsonNodes.Read(record.Bytes)) is not RecordNode root)
            return null;
        var objects = new SkippedObjects(root, reading);

        // An object that JSON cannot create, such as a query, would fail in any place.
        var isNeeded = reading.LackingIds.Any(id => objects._skipped.TryGetValue(id, out var first)
            && (JsonNodes.TextOf(first, "$type") is not { } name || !probe.IsNeverCreated(name, [])));
        return isNeeded ? objects : null;
    }

    /// <summary>Returns the record with an id of its own in each reference to a skipped object.</summary>
    public ReadOnlyMemory<byte> MarkReferences() => JsonNodes.Write(_root, node => _marks.TryGetValue(node, out var mark) ? ReferenceTo(mark) : node);

    /// <summary>Returns the record with each skipped object in the first reference that a reading has asked for.</summary>
    /// <param name="marks">The lacking ids of a reading of <see cref="MarkReferences"/>.</param>
    public ReadOnlyMemory<byte> CopyTo(IReadOnlySet<string> marks)
    {
        HashSet<string> copied = [];
        return JsonNodes.Write(
            _root, node => _marks.TryGetValue(node, out var mark) && marks.Contains(mark) ? JsonNodes.Verbatim(JsonNodes.Write(node, Share)) : node);

        // Inside a copy, each object is written once, too.
        RecordNode Share(RecordNode part)
        {
            var target = FindTarget(part) ?? part;
            return JsonNodes.TextOf(target, "$id") is not { } id || (_skipped.ContainsKey(id) && copied.Add(id)) ? target : ReferenceTo(id);
        }
    }

    private static RecordNode ReferenceTo(string id) => JsonNodes.Verbatim($$"""{"$ref":"{{JsonEncodedText.Encode(id)}}"}""");

    /// <returns>Null unless the node is a reference to a skipped object.</returns>
    private RecordNode? FindTarget(RecordNode node) => JsonNodes.TextOf(node, "$ref") is { } id ? _skipped.GetValueOrDefault(id) : null;
}
