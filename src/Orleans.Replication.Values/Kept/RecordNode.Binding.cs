using System.IO.Hashing;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Orleans.Replication.Serialization.Classes;
using Orleans.Replication.Serialization.Kept;

namespace Orleans.Replication.Serialization.Records;

/// <summary>A stored member that the class has.</summary>
internal sealed record BoundMember(MemberModel Declared, MemberKey Key, RecordNode Node);

/// <summary>A stored member that the class lacks.</summary>
/// <param name="Name">Its name in the contracts of the cluster; null if they do not have the member.</param>
/// <param name="IsNeeded">False if no build is known to read it. Its loss then refuses no write.</param>
internal sealed record UnknownMember(RecordField Field, string? Name, bool IsNeeded);

// What a BoundRecord adds to a node: the object that the stored value stands for.
internal partial class RecordNode
{
    private ulong? _digest;
    private ulong? _textDigest;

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
    public ClassModel? Class { get; set; }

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
        ScalarNode => XxHash3.HashToUInt64(Bytes.Span),
        { Members: not null } => Sum(member => member.Node.Digest),
        { Items: [{ Key: not null }, ..] } => Items.Aggregate(1UL, (sum, one) => unchecked(sum + Mix(one.Key!.Digest, one.Value.Digest))),
        { Items: not null } => Items.Aggregate(1UL, (hash, item) => Mix(hash, item.Value.Digest)),
        _ => Fields!.Aggregate(1UL, (hash, one) => Mix(Mix(hash, unchecked((uint)one.Key.GetHashCode())), one.Node.Digest)),
    };
}
