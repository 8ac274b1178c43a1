using System.Text;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;

namespace Orleans.Replication.Providers.DurableJournals;

/// <summary>
/// The table is in the package Orleans.Replication.Journaling, and Orleans defines the content of the segments. The name of an
/// entry is the id of the journal, unless that is the id of its grain.
/// </summary>
internal sealed class DurableJournalKind()
    : RecordLayout(DataNames.DurableJournals, SegmentKeys.TableName)
{
    private const string Properties = "properties";

    public override bool SortsByGrain => false;

    public override bool HasParts => true;

    public override bool IgnoresLooseParts => true;

    public override bool IsContiguous => false;

    /// <remarks>The provider adds the table, because it needs Orleans' journaling.</remarks>
    public override void AddTo(IServiceCollection services)
    {
    }

    public override byte[] Prefix(string provider, string? service) => [.. base.Prefix(provider, service), SegmentKeys.HeaderKind];

    public override RecordRange RangeOf(EntryId entry, string? service) => RecordRange.Prefix((byte[])[
        .. Prefix(entry.Provider, service), .. Encoding.UTF8.GetBytes(entry.Name.Length > 0 ? entry.Name : entry.Grain.ToString())]);

    public override byte[] HeadKey(EntryId entry, string? service) => RangeOf(entry, service).First.ToArray() is var key
        && key.Length <= FieldWriter.MaxKeyBytes && FindOwner(key)?.Grain.ToString() == entry.Grain.ToString()
        ? key
        : throw new ArgumentException("The 'name' of a durable journal is its id. It is too long, or belongs to another grain.");

    public override EntryId? ReadHead(string provider, ReadOnlySpan<byte> key) =>
        FindOwner(key) is { } owner && key.StartsWith(Prefix(provider, null))
            ? new(provider, owner.Grain, owner.Name == owner.Grain.ToString() ? "" : owner.Name)
            : null;

    public override IReadOnlyList<RecordRange> PartRanges(ReadOnlyMemory<byte> head) =>
    [
        RecordRange.Key(SegmentKeys.Properties(head.Span)),
        RecordRange.Prefix(SegmentKeys.Segment(head.Span, 0).AsMemory(..^sizeof(long))),
    ];

    public override string? PartName(in ScannedRecord head, ReadOnlySpan<byte> key)
    {
        var (first, end, _, _, _) = DurableJournalHeader.Decode(head.Value);
        return key.Length == head.Key.Length ? Properties
            : PartNumbers.Of(key) is var place && place >= first && place < end ? PartNumbers.Format(place) : null;
    }

    public override byte[] PartKey(ReadOnlySpan<byte> head, string part) =>
        part == Properties ? SegmentKeys.Properties(head) : SegmentKeys.Segment(head, PartNumbers.Parse(part));

    public override int ValueStart(string? part, ReadOnlyMemory<byte> record) => -1;

    public override long SizeOf(in ScannedRecord head) => head.Length
        + (!head.Value.IsEmpty && DurableJournalHeader.Decode(head.Value) is var header ? header.BaseBytes + header.AppendedBytes : 0);

    public override void RequireWhole(byte[] head, RecordLine line, in PartKeys parts)
    {
        var (first, end, _, _, _) = DurableJournalHeader.Decode(line.Bytes ?? default);
        var (count, lowest) = parts.First.One?.Length == head.Length
            ? (parts.Count - 1, parts.First.Two)
            : (parts.Count, parts.First.One);
        if (!PartNumbers.AreAll(first, end, count, lowest, parts.Last))
            throw new FormatException($"The journal needs its {end - first} segments, from part \"{first}\" on.");
    }

    protected override RecordOwner? ReadOwner(ReadOnlySpan<byte> key) => SegmentKeys.OwnerOf(key);
}
