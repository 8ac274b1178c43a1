using System.Buffers.Binary;
using System.Globalization;
using System.Text;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Configuration;
using Orleans.EventSourcing;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Collections;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Providers.Journals;
using Orleans.Replication.Providers.Reminders;
using Orleans.Replication.Providers.Storage;
using Orleans.Replication.Providers.Transactions;
using Orleans.Runtime;
using Orleans.Serialization;
using Orleans.Storage;
using Orleans.Transactions.Abstractions;

namespace Orleans.Replication.Data;

// The names of the parts are in users' exports: do not change them.

internal sealed class StorageLayout() : RecordLayout(DataNames.Storage, typeof(IPersistentState<>), typeof(Grain<>))
{
    public override ReadOnlySpan<byte> Frame => GrainRecord.StateHeader;

    public override ReadOnlyMemory<byte> Tombstone => GrainRecord.Tombstone;

    public override bool IsValid(string? part, ReadOnlyMemory<byte> record, IServiceProvider services) =>
        record.Span.StartsWith(Frame);

    public override IGrainStorageSerializer? SerializerOf(IServiceProvider services, string name) =>
        services.OptionsOf<RaftGrainStorageOptions>(name).GrainStorageSerializer;

    public override bool KeepsTombstone(IServiceProvider services, string name) =>
        !services.OptionsOf<RaftGrainStorageOptions>(name).DeleteStateOnClear;
}

internal sealed class StatesLayout() : RecordLayout(DataNames.States, typeof(IReplicatedState<>))
{
    public override byte[] Prefix(string provider, string? service) => [];

    public override byte[] HeadKey(EntryId entry, string? service) => entry.Name.Length > 0
        ? StateKey.Encode(entry.Grain, entry.Name)
        : throw new ArgumentException("A replicated state needs a 'name'.");

    /// <remarks>Every silo deserializes these values, so one that is nested too deeply would stop them all.</remarks>
    public override bool IsValid(string? part, ReadOnlyMemory<byte> record, IServiceProvider services) =>
        base.IsValid(part, record, services) && Nesting.DepthOf(record.Span[1..]) <= Nesting.MaxDepth;

    public override IGrainStorageSerializer? SerializerOf(IServiceProvider services, string name) =>
        new OrleansGrainStorageSerializer(services.GetRequiredService<Serializer>());
}

/// <summary>Reminders sort by the hash of their grain. A line has no service id: it gets that of the cluster.</summary>
internal sealed class ReminderLayout() : RecordLayout(DataNames.Reminders)
{
    public override bool SortsByGrain => false;

    public override ReadOnlySpan<byte> Frame => [];

    public override ValueFormat? Format { get; } = new ReminderFormat();

    public override byte[] Prefix(string provider, string? service) => service is null ? [] : ReminderStateTable.Service(service);

    public override RecordRange RangeOf(EntryId entry, string? service) =>
        RecordRange.Prefix(service is null ? [] : ReminderStateTable.OfGrain(service, entry.Grain));

    public override byte[] HeadKey(EntryId entry, string? service) => entry.Grain.Key.AsSpan().IsEmpty || entry.Name.Length == 0
        ? throw new ArgumentException("A reminder needs a grain with a key, and a 'name'.")
        : ReminderStateTable.Key(service ?? "", entry.Grain, entry.Name);

    /// <remarks>A move from another store keeps notes under a service id with a zero.</remarks>
    public override EntryId? ReadHead(string provider, ReadOnlySpan<byte> key) =>
        FieldReader.Key(key).Span().Contains((byte)0) ? null : base.ReadHead(provider, key);

    public override bool IsValid(string? part, ReadOnlyMemory<byte> record, IServiceProvider services) =>
        ReminderRecord.Decode(record).Kind == ReminderRecordKind.Reminder;

    private sealed class ReminderFormat() : ValueFormat(isJson: false)
    {
        public override bool KnowsType => true;

        public override (ReadOnlyMemory<byte> Json, bool IsExact) ToJson(ReadOnlyMemory<byte> stored)
        {
            var (_, startAt, period) = ReminderRecord.Decode(stored);
            return (JsonSerializer.SerializeToUtf8Bytes(new { startAt, period }), true);
        }

        public override ReadOnlyMemory<byte> FromJson(ReadOnlyMemory<byte> json)
        {
            var fields = new LineFields(json);
            fields.RequireOnly(["startAt", "period"]);

            // .NET reads a number alone as days.
            return fields.Text("period") is { } text && text.Count(':'.Equals) == 2
                && TimeSpan.TryParseExact(text, "c", CultureInfo.InvariantCulture, out var period)
                ? ReminderRecord.Encode(LineFields.ParseTime("startAt", fields.Text("startAt")).UtcDateTime, period)
                : throw new FormatException("'period' must be a time span, such as \"00:05:00\", or \"1.00:00:00\" for one day.");
        }

        public override ValueTask CheckAsync(ReadOnlyMemory<byte> stored, CancellationToken cancellationToken) =>
            ReminderRecord.Decode(stored).Period is var period && (period > TimeSpan.Zero || period == Timeout.InfiniteTimeSpan)
                ? default
                : throw new FormatException("'period' must be more than 0.");
    }
}

/// <summary>The parts of a journal are its events, numbered from 0.</summary>
internal sealed class JournalLayout() : RecordLayout(DataNames.Journals, typeof(JournaledGrain<,>))
{
    private static readonly byte[] EventFrame = new JournalEvent(Guid.Empty, default).Encode();

    public override bool HasParts => true;

    public override bool IgnoresLooseParts => true;

    public override ReadOnlySpan<byte> Frame => EventFrame;

    protected override ReadOnlySpan<byte> HeadSuffix => [1];

    public override byte[] HeadKey(EntryId entry, string? service) => entry.Name.Length == 0
        ? JournalTable.Header(DataNames.Split(entry.Provider).Name, entry.Grain)
        : throw new ArgumentException("The journal of a grain has no 'name'.");

    public override string? PartName(in ScannedRecord head, ReadOnlySpan<byte> key) =>
        PartNumbers.Of(key) is var place && place < JournalHeader.Decode(head.Value).Count ? PartNumbers.Format(place) : null;

    public override byte[] PartKey(ReadOnlySpan<byte> head, string part) => JournalTable.Event(head, PartNumbers.Parse(part));

    public override bool IsCleared(ReadOnlyMemory<byte> head) => JournalHeader.Decode(head).Clearing;

    /// <remarks>
    /// The incarnation is new, so that an activation which knows a former journal reads this one from its start. It is
    /// negative, so it is not the index of any command.
    /// </remarks>
    public override byte[]? CreateHead(long parts) =>
        new JournalHeader(Random.Shared.NextInt64(long.MinValue, 0), parts, false).Encode();

    public override void RequireWhole(byte[] head, RecordLine line, in PartKeys parts)
    {
        if (parts.Count == 0 || PartNumbers.Of(parts.Last) != parts.Count - 1)
            throw new FormatException("The events of a journal must be the parts \"0\", \"1\" and so on, without a gap.");
    }

    public override IGrainStorageSerializer? SerializerOf(IServiceProvider services, string name) =>
        services.OptionsOf<RaftLogConsistencyOptions>(name).GrainStorageSerializer;
}

/// <summary>
/// The head of a transactional state has the data of the protocol. The parts are the committed and the prepared states.
/// </summary>
internal sealed class TransactionLayout() : RecordLayout(DataNames.Transactions, typeof(ITransactionalState<>))
{
    private const string Committed = "committed";

    public override bool HasParts => true;

    protected override ReadOnlySpan<byte> HeadSuffix => [1];

    public override string? PartName(in ScannedRecord head, ReadOnlySpan<byte> key) =>
        key.Length == head.Key.Length ? Committed : PartNumbers.Format(PartNumbers.Of(key));

    public override byte[] PartKey(ReadOnlySpan<byte> head, string part) =>
        part == Committed ? TransactionStateTable.Committed(head) : TransactionStateTable.Prepared(head, PartNumbers.Parse(part));

    public override int ValueStart(string? part, ReadOnlyMemory<byte> record) =>
        part is null ? -1 : part == Committed
            || record.IsEmpty ? Frame.Length : record.Length - PreparedState.Decode(record).State.Length;

    public override void RequireWhole(byte[] head, RecordLine line, in PartKeys parts)
    {
        if (TransactionalHeader.Decode(line.Bytes ?? default).Committed > 0 != (parts.First.One?.Length == head.Length))
            throw new FormatException($"The state and its part '{Committed}' do not belong together.");
    }

    public override bool IsValid(string? part, ReadOnlyMemory<byte> record, IServiceProvider services) => part switch
    {
        null => Reads<TransactionalStateMetaData>(TransactionalHeader.Decode(record).Metadata, services),
        Committed => base.IsValid(part, record, services),
        _ => PreparedState.Decode(record) is var prepared
            && prepared.Sequence == PartNumbers.Parse(part) && Reads<PreparedTransaction>(prepared.Transaction, services),
    };

    public override IGrainStorageSerializer? SerializerOf(IServiceProvider services, string name) =>
        services.OptionsOf<RaftTransactionalStateOptions>(name).GrainStorageSerializer;

    private static bool Reads<T>(ReadOnlyMemory<byte> bytes, IServiceProvider services) =>
        Nesting.DepthOf(bytes.Span) <= Nesting.MaxDepth
            && services.GetRequiredService<Serializer>().Deserialize<T>(bytes.Span) is not null;
}

/// <summary>
/// The table is in the package Orleans.Replication.Journaling, and Orleans defines the content of the segments. The name of an
/// entry is the id of the journal, unless that is the id of its grain.
/// </summary>
internal sealed class DurableJournalLayout() : RecordLayout(DataNames.DurableJournals)
{
    private const string Properties = "properties";

    public override bool SortsByGrain => false;

    public override bool HasParts => true;

    public override bool IgnoresLooseParts => true;

    public override bool IsContiguous => false;

    public override byte[] Prefix(string provider, string? service) => [.. base.Prefix(provider, service), 1];

    public override RecordRange RangeOf(EntryId entry, string? service) => RecordRange.Prefix((byte[])[
        .. Prefix(entry.Provider, service), .. Encoding.UTF8.GetBytes(entry.Name.Length > 0 ? entry.Name : entry.Grain.ToString())]);

    public override byte[] HeadKey(EntryId entry, string? service) => RangeOf(entry, service).First.ToArray() is var key
        && key.Length <= FieldWriter.MaxKeyBytes && Owners.FindOwner(key)?.Grain.ToString() == entry.Grain.ToString()
        ? key
        : throw new ArgumentException("The 'name' of a durable journal is its id. It is too long, or belongs to another grain.");

    public override EntryId? ReadHead(string provider, ReadOnlySpan<byte> key) =>
        Owners.FindOwner(key) is { } owner && key.StartsWith(Prefix(provider, null))
            ? new(provider, owner.Grain, owner.Name == owner.Grain.ToString() ? "" : owner.Name)
            : null;

    public override IReadOnlyList<RecordRange> PartRanges(ReadOnlyMemory<byte> head) =>
        [RecordRange.Key(UnitOf(head.Span)[1].Prefix), RecordRange.Prefix(UnitOf(head.Span)[2].Prefix)];

    public override string? PartName(in ScannedRecord head, ReadOnlySpan<byte> key)
    {
        var (first, end, _) = Read(head.Value);
        return key.Length == head.Key.Length ? Properties
            : PartNumbers.Of(key) is var place && place >= first && place < end ? PartNumbers.Format(place) : null;
    }

    public override byte[] PartKey(ReadOnlySpan<byte> head, string part) =>
        part == Properties
            ? UnitOf(head)[1].Prefix
            : FieldWriter.Key().Rest(UnitOf(head)[2].Prefix).Int64(PartNumbers.Parse(part)).ToArray();

    public override int ValueStart(string? part, ReadOnlyMemory<byte> record) => -1;

    public override long SizeOf(in ScannedRecord head) => head.Length + (head.Value.IsEmpty ? 0 : Read(head.Value).Bytes);

    public override void RequireWhole(byte[] head, RecordLine line, in PartKeys parts)
    {
        var (first, end, _) = Read(line.Bytes ?? default);
        var (count, lowest) = parts.First.One?.Length == head.Length
            ? (parts.Count - 1, parts.First.Two)
            : (parts.Count, parts.First.One);
        if (!PartNumbers.AreAll(first, end, count, lowest, parts.Last))
            throw new FormatException($"The journal needs its {end - first} segments, from part \"{first}\" on.");
    }

    private static (long First, long End, long Bytes) Read(ReadOnlyMemory<byte> head)
    {
        var reader = FieldReader.Record(head);
        return (reader.Int64(), reader.Int64(), reader.Int64() + reader.Int64());
    }

    private IReadOnlyList<(byte[] Prefix, bool IsKey)> UnitOf(ReadOnlySpan<byte> head) =>
        RecordOwners.UnitOf(Table, head, Owners.FindOwner(head)!.Value);
}

/// <summary>Collections are where the replicated states of their group are. The items come before the head.</summary>
internal abstract class CollectionLayout(string kind, params Type[] facets) : RecordLayout(kind, facets)
{
    public override string CatalogKind => DataNames.States;

    public override string Table => ICollectionsTable.TableName;

    public override bool HasParts => true;

    public override bool IgnoresLooseParts => true;

    public override bool IsContiguous => false;

    public override bool Has(ReadOnlySpan<byte> key) => HeadSuffix[0] - key[CollectionKeys.KindAt(key)] is 0 or 1;

    public override byte[] Prefix(string provider, string? service) => [];

    public override byte[] HeadKey(EntryId entry, string? service) =>
        entry.Name.Length > 0 ? base.HeadKey(entry, service) : throw new ArgumentException("A collection needs a 'name'.");

    public override IReadOnlyList<RecordRange> PartRanges(ReadOnlyMemory<byte> head) =>
        [RecordRange.Prefix(CollectionKeys.ItemsOf(head.Span))];

    public override IGrainStorageSerializer? SerializerOf(IServiceProvider services, string name) =>
        new OrleansGrainStorageSerializer(services.GetRequiredService<Serializer>());
}

/// <summary>The name of a part is its key after the kind, in hexadecimal. The garbage of a clear is left out.</summary>
internal sealed class DictionaryLayout() : CollectionLayout("dictionaries", typeof(IReplicatedDictionary<,>))
{
    public override ReadOnlySpan<byte> Frame => [FieldWriter.Format, 0, 0, 0, 0, 0, 0, 0, 0, FieldWriter.Format];

    protected override ReadOnlySpan<byte> HeadSuffix => [CollectionKeys.DictionaryHeader];

    public override string? PartName(in ScannedRecord head, ReadOnlySpan<byte> key) =>
        GenerationOf(key, head.Key.Length) == Read(head.Value).Generation
            ? Convert.ToHexStringLower(key[head.Key.Length..])
            : null;

    public override byte[] PartKey(ReadOnlySpan<byte> head, string part) => part.Length > 2 * (sizeof(long) + 1)
        ? [.. CollectionKeys.ItemsOf(head), .. Convert.FromHexString(part)]
        : throw new FormatException($"A dictionary has no part '{part}'.");

    public override int ValueStart(string? part, ReadOnlyMemory<byte> record) =>
        part is not null && part.AsSpan(2 * sizeof(long)).StartsWith("00") ? Frame.Length : -1;

    public override void RequireWhole(byte[] head, RecordLine line, in PartKeys parts)
    {
        var (generation, count) = Read(line.Bytes ?? default);
        if (parts.Count < count || parts.Count > 2 * count || (count > 0
            && (GenerationOf(parts.First.One, head.Length) != generation || GenerationOf(parts.Last, head.Length) != generation)))
        {
            throw new FormatException($"The dictionary needs the {count} items of its export. Only their values can be edited.");
        }
    }

    private static long GenerationOf(ReadOnlySpan<byte> key, int headBytes) =>
        BinaryPrimitives.ReadInt64BigEndian(key[headBytes..]);

    private static (long Generation, long Count) Read(ReadOnlyMemory<byte> head)
    {
        var reader = FieldReader.Record(head);
        var (_, generation, _, _) = (reader.Int64(), reader.Int64(), reader.Int64(), reader.Text());
        return (generation, reader.Int64());
    }
}

/// <summary>Logs and queues. The parts are the items, by their offsets.</summary>
internal sealed class LogLayout() : CollectionLayout("logs", typeof(IReplicatedLog<>), typeof(IReplicatedQueue<>))
{
    /// <summary>The format, the time, the bytes of the earlier items, and the format of the value.</summary>
    private const int FrameBytes = 2 + (2 * sizeof(long));

    protected override ReadOnlySpan<byte> HeadSuffix => [CollectionKeys.LogHeader];

    public override string? PartName(in ScannedRecord head, ReadOnlySpan<byte> key) =>
        (PartNumbers.Of(key), Read(head.Value)) is var (offset, (first, end)) && offset >= first && offset < end
            ? PartNumbers.Format(offset)
            : null;

    public override byte[] PartKey(ReadOnlySpan<byte> head, string part) =>
        FieldWriter.Key().Rest(CollectionKeys.ItemsOf(head)).Int64(PartNumbers.Parse(part)).ToArray();

    public override int ValueStart(string? part, ReadOnlyMemory<byte> record) =>
        part is null ? -1 : record.Length == FrameBytes - 1 ? record.Length : FrameBytes;

    public override void RequireWhole(byte[] head, RecordLine line, in PartKeys parts)
    {
        var (first, end) = Read(line.Bytes ?? default);
        if (!PartNumbers.AreAll(first, end, parts.Count, parts.First.One, parts.Last))
            throw new FormatException($"The log needs its {end - first} items, from part \"{first}\" on.");
    }

    /// <summary>Returns the offsets of the items. Trimmed ones that are still stored are left out.</summary>
    private static (long First, long End) Read(ReadOnlyMemory<byte> head)
    {
        var reader = FieldReader.Record(head);
        var (_, _, first, tail) = (reader.Int64(), reader.Int64(), reader.Int64(), reader.Int64());
        return (first, tail);
    }
}

/// <summary>The names of parts whose keys end with a number.</summary>
file static class PartNumbers
{
    public static long Of(ReadOnlySpan<byte> key) => BinaryPrimitives.ReadInt64BigEndian(key[^sizeof(long)..]);

    /// <summary>
    /// True if some rising keys are exactly those from <paramref name="first"/> to before <paramref name="end"/>.
    /// </summary>
    public static bool AreAll(long first, long end, long count, byte[]? lowest, byte[]? highest) =>
        count == end - first && (count == 0 || (Of(lowest) == first && Of(highest) == end - 1));

    public static string Format(long number) => number.ToString(CultureInfo.InvariantCulture);

    public static long Parse(string part) =>
        VersionETag.TryParse(part, out var number) ? number : throw new FormatException($"This provider has no part '{part}'.");
}

file static class NamedOptions
{
    public static TOptions OptionsOf<TOptions>(this IServiceProvider services, string name) =>
        services.GetRequiredService<IOptionsMonitor<TOptions>>().Get(name);
}
