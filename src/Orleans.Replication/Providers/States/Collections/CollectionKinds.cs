using System.Buffers.Binary;
using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Data;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.Tables;

namespace Orleans.Replication.Providers.States.Collections;

/// <summary>Collections are where the replicated states of their group are. The items come before the head.</summary>
internal abstract class CollectionKind(string kind, params Type[] facets)
    : RecordLayout(kind, ICollectionsTable.TableName, facets)
{
    public override string CatalogKind => DataNames.States;

    public override bool HasParts => true;

    public override bool IgnoresLooseParts => true;

    public override bool IsContiguous => false;

    public override DataScope Scope => DataScope.Group;

    public override bool HasFixedSerializer => true;

    public override void AddTo(IServiceCollection services) => CollectionsTable.Register(services);

    public override bool Has(ReadOnlySpan<byte> key) => HeadSuffix[0] - key[CollectionKeys.KindAt(key)] is 0 or 1;

    public override byte[] HeadKey(EntryId entry, string? service) =>
        entry.Name.Length > 0 ? base.HeadKey(entry, service) : throw new ArgumentException("A collection needs a 'name'.");

    public override IReadOnlyList<RecordRange> PartRanges(ReadOnlyMemory<byte> head) =>
        [RecordRange.Prefix(CollectionKeys.ItemsOf(head.Span))];

    /// <remarks>Each call reads a replica, and watches report a load.</remarks>
    public override bool IsKeptByGrain(EntryId entry) => false;
}

/// <summary>The name of a part is its key after the kind, in hexadecimal. The garbage of a clear is left out.</summary>
internal sealed class DictionaryKind() : CollectionKind(Provider, typeof(IReplicatedDictionary<,>))
{
    /// <summary>The provider in the contract of a dictionary.</summary>
    public const string Provider = "dictionaries";

    private static readonly JsonSerializerOptions KeyJson = new()
    {
        Encoder = LineWriter.Writing.Encoder,
        NumberHandling = JsonNumberHandling.AllowNamedFloatingPointLiterals,
    };

    public override ReadOnlySpan<byte> Frame => [FieldWriter.Format, 0, 0, 0, 0, 0, 0, 0, 0, FieldWriter.Format];

    protected override ReadOnlySpan<byte> HeadSuffix => [CollectionKeys.DictionaryHeader];

    public override string? PartName(in ScannedRecord head, ReadOnlySpan<byte> key) =>
        GenerationOf(key, head.Key.Length) == DictionaryHead.Of(head.Value).Generation
            ? Convert.ToHexStringLower(key[head.Key.Length..])
            : null;

    public override byte[] PartKey(ReadOnlySpan<byte> head, string part) => part.Length > 2 * (sizeof(long) + 1)
        ? [.. CollectionKeys.ItemsOf(head), .. Convert.FromHexString(part)]
        : throw new FormatException($"A dictionary has no part '{part}'.");

    public override ReadOnlyMemory<byte> ShowKey(ReadOnlyMemory<byte> head, string part) => ValueStart(part, default) >= 0
        && KeyCodec.Show(DictionaryHead.Of(head).KeyType, Convert.FromHexString(part).AsSpan(sizeof(long) + 1)) is { } key
            ? JsonSerializer.SerializeToUtf8Bytes(key, KeyJson)
            : null;

    public override int ValueStart(string? part, ReadOnlyMemory<byte> record) =>
        part is not null && part.AsSpan(2 * sizeof(long)).StartsWith("00") ? Frame.Length : -1;

    public override long? CountItems(ReadOnlyMemory<byte> head) => DictionaryHead.Of(head).Count;

    /// <remarks>The key leaves out the generation, which is new after the dictionary was empty.</remarks>
    public override RecordContent? ContentOf(ReadOnlyMemory<byte> head, in EntryRecord found, long now)
    {
        if (ValueStart(found.Part, default) < 0)
            return null;
        var expiry = StoredItem.Parse([], found.Record.Value, version: 0).Expiry;
        return expiry != SweepTime.Never && expiry <= now ? null : new(found.Part![(2 * sizeof(long))..], found.Record.Value);
    }

    public override void RequireWhole(byte[] head, RecordLine line, in PartKeys parts)
    {
        var (generation, _, _, count) = DictionaryHead.Of(line.Bytes ?? default);
        if (parts.Count < count || parts.Count > 2 * count || (count > 0
            && (GenerationOf(parts.First.One, head.Length) != generation || GenerationOf(parts.Last, head.Length) != generation)))
        {
            throw new FormatException($"The dictionary needs the {count} items of its export. Only their values can be edited.");
        }
    }

    private static long GenerationOf(ReadOnlySpan<byte> key, int headBytes) =>
        BinaryPrimitives.ReadInt64BigEndian(key[headBytes..]);
}

/// <summary>Logs and queues. The parts are the items, by their offsets.</summary>
internal sealed class LogKind() : CollectionKind("logs", typeof(IReplicatedLog<>), typeof(IReplicatedQueue<>))
{
    /// <summary>The format, the time, the bytes of the earlier items, and the format of the value.</summary>
    private const int FrameBytes = 2 + (2 * sizeof(long));

    protected override ReadOnlySpan<byte> HeadSuffix => [CollectionKeys.LogHeader];

    public override ReadOnlyMemory<byte> AsImported(ReadOnlyMemory<byte> head) => (byte[])[.. AsExported(head).Span, 1];

    public override ReadOnlyMemory<byte> AsExported(ReadOnlyMemory<byte> head) => head[..Math.Min(head.Length, StoredLog.HeaderBytes)];

    public override string? PartName(in ScannedRecord head, ReadOnlySpan<byte> key) =>
        (PartNumbers.Of(key), LogOffsets.Of(head.Value)) is var (offset, (_, first, end)) && offset >= first && offset < end
            ? PartNumbers.Format(offset)
            : null;

    public override byte[] PartKey(ReadOnlySpan<byte> head, string part) =>
        FieldWriter.Key().Rest(CollectionKeys.ItemsOf(head)).Int64(PartNumbers.Parse(part)).ToArray();

    public override int ValueStart(string? part, ReadOnlyMemory<byte> record) =>
        part is null ? -1 : record.Length == FrameBytes - 1 ? record.Length : FrameBytes;

    public override long? CountItems(ReadOnlyMemory<byte> head)
    {
        var offsets = LogOffsets.Of(head);
        return offsets.Tail - offsets.Head;
    }

    /// <remarks>The tail counts, because it shows an item that was appended and then taken.</remarks>
    public override RecordContent? ContentOf(ReadOnlyMemory<byte> head, in EntryRecord found, long now)
    {
        var (tail, consumed, rules, isDeleted) = StoredLog.Describe(head);
        if (isDeleted)
            return null;
        if (found.Part is null)
            return new(null, rules.Write(FieldWriter.Record().Int64(tail).Int64(consumed)).ToArray());
        var mayExpire = rules.MaxAge > TimeSpan.Zero
            && (rules.Overflow != LogOverflow.DropConsumed || PartNumbers.Of(found.Record.Key.Span) < consumed);
        var appended = FieldReader.Record(found.Record.Value).Int64();
        return mayExpire && appended <= now - rules.MaxAge.Ticks ? null : new(found.Part, found.Record.Value);
    }

    public override void RequireWhole(byte[] head, RecordLine line, in PartKeys parts)
    {
        var (_, first, end) = LogOffsets.Of(line.Bytes ?? default);
        if (!PartNumbers.AreAll(first, end, parts.Count, parts.First.One, parts.Last))
            throw new FormatException($"The log needs its {end - first} items, from part \"{first}\" on.");
    }
}
