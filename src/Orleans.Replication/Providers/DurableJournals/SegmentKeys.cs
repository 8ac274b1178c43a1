using System.Text;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Tables;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.DurableJournals;

/// <summary>The keys of durable journals. The headers come first, so that journals can be listed without their segments.</summary>
internal static class SegmentKeys
{
    /// <summary>The table's name.</summary>
    public const string TableName = "durable-journals";

    public const byte HeaderKind = 1;
    private const byte PropertiesKind = 2;
    private const byte SegmentKind = 3;

    /// <summary>The key of a journal's header, which is also the key of every command. The id is stored without its length, so that keys sort by id.</summary>
    /// <exception cref="ArgumentException">The names are too long.</exception>
    public static byte[] Header(string provider, string journal) => FieldWriter.Key().Text(provider).Byte(HeaderKind).Rest(Encoding.UTF8.GetBytes(journal)).ToKey();

    /// <summary>Returns the id of the journal with this header key.</summary>
    public static string IdOf(ReadOnlySpan<byte> header) => Encoding.UTF8.GetString(header[(KindAt(header) + 1)..]);

    /// <summary>The key of a journal's properties.</summary>
    public static byte[] Properties(ReadOnlySpan<byte> header) => [.. header[..KindAt(header)], PropertiesKind, .. header[(KindAt(header) + 1)..]];

    /// <summary>The key of a segment. As the end of a range, it excludes this segment.</summary>
    /// <param name="header">The key of the journal's header.</param>
    /// <param name="place">The number of segments that were written before this one, since the journal was created.</param>
    public static byte[] Segment(ReadOnlySpan<byte> header, long place)
    {
        var kind = KindAt(header);
        return FieldWriter.Key().Rest(header[..kind]).Byte(SegmentKind).Bytes(header[(kind + 1)..]).Int64(place).ToArray();
    }

    /// <summary>
    /// The grain that decides the shard of a journal. The id of a grain's journal is the grain id. This rule must never
    /// change: existing journals would be in the wrong shard.
    /// </summary>
    public static GrainId GrainOf(string id) => GrainId.TryParse(id, out var grain) ? grain : GrainId.Create("journal", id);

    /// <summary>Returns the owner of any record. Its name is the id of the journal.</summary>
    public static RecordOwner OwnerOf(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        var provider = reader.Text();
        var id = reader.Byte() == SegmentKind ? reader.Text() : IdOf(key);
        return new(GrainOf(id), provider, id, UnitBytes: 0);
    }

    /// <summary>Returns the position of the kind in a key. The kind follows the name of the provider.</summary>
    private static int KindAt(ReadOnlySpan<byte> key)
    {
        var reader = FieldReader.Key(key);
        reader.Skip();
        return key.Length - reader.Left;
    }
}

/// <summary>The header record of a journal. Its version changes with every change of the content, and each change expects the current version.</summary>
/// <param name="First">The index of the first segment. After a replacement, the numbering continues.</param>
/// <param name="End">The index after the last segment.</param>
/// <param name="BaseBytes">The size of the last snapshot that replaced the journal; 0 without a snapshot.</param>
/// <param name="AppendedBytes">The number of bytes that were appended after the snapshot.</param>
/// <param name="Format">The key of the format of the last segment; empty without segments.</param>
internal sealed record DurableJournalHeader(long First, long End, long BaseBytes, long AppendedBytes, string Format)
{
    /// <summary>The header of a journal without segments.</summary>
    public static DurableJournalHeader Empty { get; } = new(0, 0, 0, 0, string.Empty);

    /// <summary>Encodes the record.</summary>
    public byte[] Encode() => FieldWriter.Record().Int64(First).Int64(End).Int64(BaseBytes).Int64(AppendedBytes).Text(Format).ToArray();

    /// <summary>Decodes the record.</summary>
    /// <exception cref="UnreadableStateException">The record has another format.</exception>
    public static DurableJournalHeader Decode(ReadOnlyMemory<byte> record)
    {
        var reader = FieldReader.Record(record);
        return new(reader.Int64(), reader.Int64(), reader.Int64(), reader.Int64(), reader.Text());
    }
}
