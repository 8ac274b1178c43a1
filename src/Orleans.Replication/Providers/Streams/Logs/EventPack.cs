using Orleans.Replication.Groups.Tables;

namespace Orleans.Replication.Providers.Streams.Logs;

/// <summary>
/// One item of a log of events: the batches that a silo has appended with one command. So they share the cost of a record.
/// The position of a batch follows from the offset of its item and its place there. It is the sequence number of its events.
/// </summary>
/// <remarks><code>format | batch | batch ...</code></remarks>
internal static class EventPack
{
    /// <summary>Maximum number of batches in an item. Sequence tokens depend on it: do not change it.</summary>
    public const int MaxBatches = 1_000;

    /// <summary>Returns the position of the first batch of an item.</summary>
    public static long PositionOf(long offset) => offset * MaxBatches;

    /// <summary>Returns the offset of the item with a position.</summary>
    public static long OffsetOf(long position) => position / MaxBatches;

    /// <param name="batches">Results of <see cref="EventBatch.Encode"/>.</param>
    public static byte[] Encode(List<byte[]> batches)
    {
        var item = FieldWriter.Record(batches.Sum(batch => batch.Length + sizeof(long)));
        foreach (var batch in batches)
            item.Bytes(batch);
        return item.ToArray();
    }

    /// <exception cref="Tables.UnreadableStateException">The item is malformed.</exception>
    public static List<ReadOnlyMemory<byte>> Decode(ReadOnlyMemory<byte> item)
    {
        var batches = new List<ReadOnlyMemory<byte>>();
        for (var reader = FieldReader.Record(item); !reader.IsEnd;)
            batches.Add(reader.Bytes());
        return batches;
    }
}
