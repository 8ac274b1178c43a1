using System.Buffers.Binary;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.StateRules.Indexes;

namespace Orleans.Replication.Providers.StateRules.Feeds;

/// <summary>The keys of the records of one feed. An index is that of a command, as in the version of a record.</summary>
/// <remarks>
/// <code>
/// 0 | name                          the header
/// 1 | name | 1                      the epoch: a random id. A cursor with another one cannot be continued
/// 1 | name | 2                      the highest index of a deletion that was removed
/// 1 | name | 3 | index | grain key  a state, without a value. The index is the version of its record
/// 1 | name | 4 | index | grain key  a deletion, with its time
/// 1 | name | 5 | grain key          finds the deletion of a grain: the version of this record is its index
/// </code>
/// </remarks>
internal sealed class FeedKeys(IndexHeader header)
{
    private readonly byte[] _prefix = header.Keys.Records;

    public byte[] Epoch => [.. _prefix, 1];

    public byte[] Swept => [.. _prefix, 2];

    public byte[] State(long index, ReadOnlySpan<byte> grainKey) => Entry(3, index, grainKey);

    public byte[] Deletion(long index, ReadOnlySpan<byte> grainKey) => Entry(4, index, grainKey);

    public byte[] DeletionOf(ReadOnlySpan<byte> grainKey) => [.. _prefix, 5, .. grainKey];

    /// <summary>Returns the entries of the states whose indexes are above one number, up to and including another one.</summary>
    public RecordRange States(long after, long through = long.MaxValue - 1) => new(State(after + 1, []), State(through + 1, []));

    /// <summary>Like <see cref="States"/>, for the deletions.</summary>
    public RecordRange Deletions(long after, long through = long.MaxValue - 1) =>
        new(Deletion(after + 1, []), Deletion(Math.Max(after, through) + 1, []));

    /// <summary>Returns the index in the key of a state or a deletion.</summary>
    public long IndexOf(ReadOnlySpan<byte> entry) => BinaryPrimitives.ReadInt64BigEndian(entry[(_prefix.Length + 1)..]);

    public ReadOnlySpan<byte> GrainKeyOf(ReadOnlySpan<byte> entry) => entry[(_prefix.Length + 1 + sizeof(long))..];

    private byte[] Entry(byte kind, long index, ReadOnlySpan<byte> grainKey) =>
        FieldWriter.Key().Rest(_prefix).Byte(kind).Int64(index).Rest(grainKey).ToArray();
}
