using System.IO.Hashing;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Orleans.Replication.Serialization.Kept;

/// <summary>How a record names a member: JSON by its name, and the binary format by its place.</summary>
internal readonly record struct MemberKey(string? Name, int Section = 0, uint Id = 0);

/// <param name="Header">What the format needs to write the field again.</param>
internal sealed record RecordField(MemberKey Key, RecordNode Node, string? Header);

/// <summary>A stored member that the class lacks.</summary>
/// <param name="Name">For errors.</param>
/// <param name="IsNeeded">False if no build is known to read it. Its loss then refuses no write.</param>
internal sealed record UnknownMember(RecordField Field, string Name, bool IsNeeded);

/// <summary>A parsed record.</summary>
/// <param name="Shapes">For the binary format: the recorded shape for each header with a type name, and for "" the declared one.</param>
internal sealed record ParsedRecord(RecordNode Root, Dictionary<string, string> Shapes);

/// <summary>
/// A value in a record of either format. References are resolved, so a shared object is one node, and nodes can form cycles.
/// A <see cref="BoundRecord"/> adds the object that the value stands for.
/// </summary>
/// <param name="source">The same for all nodes of one record.</param>
/// <param name="form">The wire type, or the first token of JSON.</param>
internal sealed class RecordNode(object source, byte form)
{
    private ulong? _digest;

    public object Source => source;

    public byte Form => form;

    /// <summary>The bytes of a value without fields, as the record has them.</summary>
    public ReadOnlyMemory<byte> Scalar { get; init; }

    /// <summary>Null for a scalar.</summary>
    public List<RecordField>? Fields { get; init; }

    /// <summary>True for 0, false, null and empty.</summary>
    public bool IsBlank { get; set; }

    /// <summary>The number of fields that lead to this node.</summary>
    public int Uses { get; set; } = 1;

    /// <summary>The <c>$id</c> in JSON.</summary>
    public string? Id { get; set; }

    /// <summary>The number of sections in the binary format.</summary>
    public int Sections { get; set; } = 1;

    /// <summary>The type that the binary format names, if this build has it.</summary>
    public Type? NamedType { get; init; }

    /// <summary>Null if the node is not bound.</summary>
    public object? Value { get; set; }

    /// <summary>Null unless the value is an object with members.</summary>
    public StoredClass? Class { get; set; }

    /// <summary>The fields that the class stores, by the names of their members.</summary>
    public OrderedDictionary<string, RecordField>? Members { get; set; }

    public List<UnknownMember>? Unknown { get; set; }

    /// <summary>The items of a list or a set, or the keys of a dictionary.</summary>
    public List<RecordNode>? Items { get; set; }

    /// <summary>The values of a dictionary, by their keys.</summary>
    public Dictionary<object, RecordNode>? Entries { get; set; }

    public IEnumerable<RecordNode> Children =>
        [.. Members?.Values.Select(member => member.Node) ?? [], .. Items ?? [], .. Entries?.Values.AsEnumerable() ?? []];

    /// <summary>A hash of the content without unknown members; 0 for a blank value. It is only valid in this process.</summary>
    public ulong Digest
    {
        get
        {
            if (_digest is { } known)
                return known;
            RuntimeHelpers.EnsureSufficientExecutionStack();

            // A cycle finds this value.
            _digest = 1;
            _digest = IsBlank ? 0 : ComputeDigest();
            return _digest.Value;
        }
    }

    /// <summary>Returns the bound nodes with fields that this one leads to, and itself.</summary>
    public List<RecordNode> FindObjects()
    {
        List<RecordNode> found = [];
        HashSet<RecordNode> seen = [];
        var waiting = new Queue<RecordNode>([this]);
        while (waiting.TryDequeue(out var node))
        {
            if (node.Fields is null || node.Value is null || !seen.Add(node))
                continue;
            found.Add(node);
            foreach (var child in node.Children)
                waiting.Enqueue(child);
        }

        return found;
    }

    private static ulong Mix(ulong first, ulong second) => XxHash3.HashToUInt64(MemoryMarshal.AsBytes([first, second]));

    private static ulong Sum(IEnumerable<(object Key, RecordNode Node)> parts) => parts.Where(part => part.Node.Digest != 0)
        .Aggregate(0UL, (sum, part) => unchecked(sum + Mix((uint)part.Key.GetHashCode(), part.Node.Digest)));

    private ulong ComputeDigest() => this switch
    {
        { Fields: null } => XxHash3.HashToUInt64(Scalar.Span),
        { Members: { } members } => Sum(members.Select(member => ((object)member.Key, member.Value.Node))),
        { Entries: { } entries } => Sum(entries.Select(entry => (entry.Key, entry.Value))),
        { Items: { } items } => items.Aggregate(1UL, (hash, item) => Mix(hash, item.Digest)),
        _ => Fields.Aggregate(1UL, (hash, one) => Mix(Mix(hash, unchecked((uint)one.Key.GetHashCode())), one.Node.Digest)),
    };
}
