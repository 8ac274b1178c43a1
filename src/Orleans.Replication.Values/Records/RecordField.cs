using Orleans.Replication.Serialization.Classes;

namespace Orleans.Replication.Serialization.Records;

/// <summary>A member of an object, or an item of a list.</summary>
/// <param name="Header">What the format needs to write the field again.</param>
internal sealed record RecordField(MemberKey Key, RecordNode Node, string? Header)
{
    /// <summary>True if an earlier field has the same node, and the record only refers to it here. A walk can skip this field.</summary>
    public bool IsReference { get; init; }

    /// <summary>The hash that <see cref="Builds.WireField.Read"/> computes. Otherwise 0.</summary>
    public uint Digest { get; set; }
}
