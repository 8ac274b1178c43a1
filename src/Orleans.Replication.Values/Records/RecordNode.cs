using System.IO.Hashing;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Orleans.Replication.Serialization.Kept;

namespace Orleans.Replication.Serialization.Records;

/// <summary>How a record names a member: JSON by its name, and the binary format by its place.</summary>
internal readonly record struct MemberKey(string? Name, int Section = 0, uint Id = 0);

/// <param name="Header">What the format needs to write the field again.</param>
internal sealed record RecordField(MemberKey Key, RecordNode Node, string? Header);

/// <summary>A stored member that the class has.</summary>
internal sealed record BoundMember(ClassMember Declared, MemberKey Key, RecordNode Node);

/// <summary>A stored member that the class lacks.</summary>
/// <param name="Name">Its name in the contracts of the cluster; null if they do not have the member.</param>
/// <param name="IsNeeded">False if no build is known to read it. Its loss then refuses no write.</param>
internal sealed record UnknownMember(RecordField Field, string? Name, bool IsNeeded);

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
    private ulong? _textDigest;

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

    /// <summary>The type of the object, the struct or the text that the node is bound to; otherwise null.</summary>
    public Type? Type { get; set; }

    /// <summary>That object or text. Null for a struct, which has no identity.</summary>
    public object? Value { get; set; }

    /// <summary>True if the read has created the <see cref="Value"/>. Then another object can only have it from this record.</summary>
    public bool IsDecoded { get; set; }

    /// <summary>True if the initializer of its member gives this value.</summary>
    public bool IsInitial { get; set; }

    /// <summary>True for a bound node with fields.</summary>
    public bool IsObject => Fields is not null && Type is not null;

    /// <summary>Null unless the value is an object with members.</summary>
    public StoredClass? Class { get; set; }

    /// <summary>The fields that the class stores, by the names of their members.</summary>
    public Dictionary<string, BoundMember>? Members { get; set; }

    public List<UnknownMember>? Unknown { get; set; }

    /// <summary>The items of a collection in their stored order. Null if none of them has fields.</summary>
    public List<ItemNodes>? Items { get; set; }

    public IEnumerable<RecordNode> Children => Members?.Values.Select(member => member.Node)
        ?? Items?.SelectMany(item => (RecordNode[])(item.Key is null ? [item.Value] : [item.Key, item.Value])) ?? [];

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

    /// <summary>Like <see cref="Digest"/>, for the texts and Guids of an object and of its inner objects, without collections.</summary>
    public ulong TextDigest
    {
        get
        {
            if (_textDigest is { } known)
                return known;
            RuntimeHelpers.EnsureSufficientExecutionStack();
            _textDigest = 0;
            _textDigest = Sum(member => member.Declared.IsText || member.Node.Value is string ? member.Node.Digest : member.Node.TextDigest);
            return _textDigest.Value;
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
            if (!node.IsObject || !seen.Add(node))
                continue;
            found.Add(node);
            foreach (var child in node.Children)
                waiting.Enqueue(child);
        }

        return found;
    }

    private static ulong Mix(ulong first, ulong second) => XxHash3.HashToUInt64(MemoryMarshal.AsBytes([first, second]));

    /// <summary>The result does not depend on the order of the members, or on whether blank ones are stored.</summary>
    private ulong Sum(Func<BoundMember, ulong> digestOf)
    {
        var sum = 0UL;
        foreach (var (name, member) in Members ?? [])
        {
            if (digestOf(member) is not 0 and var digest)
                sum = unchecked(sum + Mix((uint)name.GetHashCode(StringComparison.Ordinal), digest));
        }

        return sum;
    }

    private ulong ComputeDigest() => this switch
    {
        { Fields: null } => XxHash3.HashToUInt64(Scalar.Span),
        { Members: not null } => Sum(member => member.Node.Digest),
        { Items: [{ Key: not null }, ..] } => Items.Aggregate(1UL, (sum, one) => unchecked(sum + Mix(one.Key!.Digest, one.Value.Digest))),
        { Items: not null } => Items.Aggregate(1UL, (hash, item) => Mix(hash, item.Value.Digest)),
        _ => Fields.Aggregate(1UL, (hash, one) => Mix(Mix(hash, unchecked((uint)one.Key.GetHashCode())), one.Node.Digest)),
    };
}
