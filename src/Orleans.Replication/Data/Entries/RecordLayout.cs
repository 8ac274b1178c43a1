using System.Buffers.Binary;
using System.Globalization;
using System.Reflection;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Replication.Groups;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Groups.Tables;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Replication.Serialization.Values;
using Orleans.Serialization;
using Orleans.Storage;

namespace Orleans.Replication.Data;

/// <summary>
/// Describes a kind of data that has entries, for listing, export and import. An entry is a head record, and any number of parts.
/// It exists while its head does, and has the version of the head. The defaults fit keys of the form
/// <c>provider | grain | name | suffix</c>, where the head has the lowest suffix.
/// </summary>
/// <remarks>The names of kinds and parts are in users' exports: do not change them.</remarks>
/// <param name="facets">The generic types with which grains declare such entries. Their last argument is the stored type.</param>
internal abstract class RecordLayout(string kind, string table, params Type[] facets) : DataKind(kind, table)
{
    public static IEnumerable<RecordLayout> All => DataKinds.All.OfType<RecordLayout>();

    /// <summary>
    /// True if parts without a head do no harm. Only then can an entry be larger than a command.
    /// </summary>
    public virtual bool IgnoresLooseParts => false;

    /// <summary>False if the parts do not follow their head directly. Then each entry needs a scan of its own.</summary>
    public virtual bool IsContiguous => true;

    /// <summary>The bytes of a record before its value, unless a line has others.</summary>
    public virtual ReadOnlySpan<byte> Frame => [FieldWriter.Format];

    /// <summary>The format of all values; null if it depends on the provider and the grain.</summary>
    public virtual ValueFormat? Format => null;

    /// <summary>The record of a cleared entry, which is also the command that writes it; empty if none is kept.</summary>
    public virtual ReadOnlyMemory<byte> Tombstone => default;

    /// <summary>True if Orleans' serializer writes all values. Then every silo can read them, without a provider.</summary>
    public virtual bool HasFixedSerializer => false;

    protected virtual ReadOnlySpan<byte> HeadSuffix => [];

    /// <summary>Returns null for a name of the catalog that is not a provider with data of grains.</summary>
    public static RecordLayout? Of(string provider) => DataKinds.Of(provider) as RecordLayout;

    /// <summary>Returns the name of this layout's entries in a provider of the catalog.</summary>
    public string NameIn(string catalogName) => DataNames.Of(Kind, DataNames.Split(catalogName).Name);

    /// <summary>The inverse of <see cref="NameIn"/>.</summary>
    public string CatalogNameOf(string provider) => DataNames.Of(CatalogKind, DataNames.Split(provider).Name);

    /// <summary>Returns the stored type in a grain's declaration; null if that is for something else.</summary>
    public Type? TypeIn(Type declared) =>
        declared.IsGenericType && facets.Contains(declared.GetGenericTypeDefinition()) ? declared.GenericTypeArguments[^1] : null;

    /// <summary>False for a record of another layout in the same table.</summary>
    public virtual bool Has(ReadOnlySpan<byte> key) => true;

    /// <summary>The start of the keys of all heads of a provider.</summary>
    /// <param name="service">The service id; null if unknown.</param>
    public virtual byte[] Prefix(string provider, string? service) => PrefixOf(provider);

    /// <summary>A range that has all heads of a grain.</summary>
    public virtual RecordRange RangeOf(EntryId entry, string? service) =>
        RecordRange.Prefix(FieldWriter.Key().Rest(Prefix(entry.Provider, service)).Grain(entry.Grain).ToKey());

    /// <exception cref="ArgumentException">The names are too long, or do not fit this kind of provider.</exception>
    public virtual byte[] HeadKey(EntryId entry, string? service) =>
        FieldWriter.Key().Rest(Prefix(entry.Provider, service)).Grain(entry.Grain).Text(entry.Name).Rest(HeadSuffix).ToKey();

    /// <summary>Returns the entry of a head; null for a part.</summary>
    public virtual EntryId? ReadHead(string provider, ReadOnlySpan<byte> key) =>
        FindOwner(key) is { } owner && key[owner.UnitBytes..].SequenceEqual(HeadSuffix)
            ? new(provider, owner.Grain, owner.Name)
            : null;

    /// <summary>The keys that the parts of an entry can have, in their order.</summary>
    public virtual IReadOnlyList<RecordRange> PartRanges(ReadOnlyMemory<byte> head) =>
        HasParts ? [new((byte[])[.. head.Span, 0], RecordRange.Prefix(head[..^HeadSuffix.Length]).End)] : [];

    /// <summary>Returns the name of a record in <see cref="PartRanges"/>; null if the head does not use it.</summary>
    public virtual string? PartName(in ScannedRecord head, ReadOnlySpan<byte> key) => null;

    /// <summary>The inverse of <see cref="PartName"/>.</summary>
    /// <exception cref="FormatException">There is no such part.</exception>
    public virtual byte[] PartKey(ReadOnlySpan<byte> head, string part) =>
        throw new FormatException("This provider has no parts.");

    /// <summary>Returns the key that the application knows a part by, as JSON; empty if its name says all.</summary>
    public virtual ReadOnlyMemory<byte> ShowKey(ReadOnlyMemory<byte> head, string part) => default;

    /// <summary>
    /// Returns the head that an import stores in place of the exported one. A kind can change it, so that its readers notice
    /// that the entry was replaced.
    /// </summary>
    public virtual ReadOnlyMemory<byte> AsImported(ReadOnlyMemory<byte> head) => head;

    /// <summary>The inverse of <see cref="AsImported"/>. Returns any other head as it is.</summary>
    public virtual ReadOnlyMemory<byte> AsExported(ReadOnlyMemory<byte> head) => head;

    /// <summary>Returns where the serialized value starts; -1 if the record has none, and is passed on as it is.</summary>
    /// <param name="part">Null for the head.</param>
    /// <param name="record">The record; empty to ask for a record with the default <see cref="Frame"/>.</param>
    public virtual int ValueStart(string? part, ReadOnlyMemory<byte> record) => Frame.Length;

    /// <summary>True for a head that the grain does not see.</summary>
    /// <param name="head">The record; empty if it is large, and was not read.</param>
    public virtual bool IsCleared(ReadOnlyMemory<byte> head) => !Tombstone.IsEmpty && head.Span.SequenceEqual(Tombstone.Span);

    /// <summary>The size of an entry whose parts were not read with its head.</summary>
    public virtual long SizeOf(in ScannedRecord head) => head.Length;

    /// <summary>The number of items of a collection or a journal; null if the head does not have it.</summary>
    public virtual long? CountItems(ReadOnlyMemory<byte> head) => null;

    /// <summary>Returns what a grain can read of a record, without the fields that a sweep or an import changes.</summary>
    /// <param name="head">The head of its entry.</param>
    /// <param name="found">That head, or a part.</param>
    /// <param name="now">The group's time in ticks.</param>
    /// <returns>Null for an expired item, and for a record that follows from the others.</returns>
    public virtual RecordContent? ContentOf(ReadOnlyMemory<byte> head, in EntryRecord found, long now) =>
        found.Part is null && CreateHead(0) is not null ? null : new(found.Part, found.Record.Value);

    /// <summary>Creates a head that follows from the number of parts; null if the line must have the head.</summary>
    public virtual byte[]? CreateHead(long parts) => null;

    /// <summary>Checks that a head fits the parts before it.</summary>
    /// <param name="head">The key of the head.</param>
    /// <param name="line">The line of the head.</param>
    /// <param name="parts">The parts.</param>
    /// <exception cref="FormatException">Parts are missing.</exception>
    public virtual void RequireWhole(byte[] head, RecordLine line, in PartKeys parts)
    {
    }

    /// <summary>Checks the bytes of a record that are not its value. May throw anything.</summary>
    public virtual bool IsValid(string? part, ReadOnlyMemory<byte> record, IServiceProvider services) =>
        record.Span is [FieldWriter.Format, ..];

    /// <summary>Returns the values of a provider; null if this process lacks the provider, or that has no serializer.</summary>
    public ProviderValues? ValuesOf(IServiceProvider services, string name)
    {
        if (!HasFixedSerializer)
            return services.GetKeyedService<ProviderValues>(DataNames.Of(Kind, name));
        var renamed = services.GetService<RenamedTypes>() ?? new(services) { IsOffline = true };
        return new(new OrleansGrainStorageSerializer(services.GetRequiredService<Serializer>()), renamed);
    }

    /// <summary>True if a provider leaves a <see cref="Tombstone"/> when a grain clears its state.</summary>
    public virtual bool KeepsTombstone(IServiceProvider services, string name) => false;

    /// <summary>Returns the entry that a parameter of a grain's constructor declares; null if it is of another kind.</summary>
    public virtual Declaration? DeclaredBy(ParameterInfo parameter, IFacetMetadata facet, IProviderNames providers) => null;

    /// <summary>Returns the entries that a grain class has because of one of its generic base classes.</summary>
    public virtual IEnumerable<Declaration> DeclaredBy(Type grainClass, Type baseClass, IProviderNames providers) => [];

    /// <summary>Returns the name under which <c>usage</c> shows an internal record; null for a record of an entry.</summary>
    public virtual string? InternalNameOf(RecordOwner owner) => null;

    /// <summary>True if an active grain keeps a copy of an entry. Then a load deactivates the grain.</summary>
    public virtual bool IsKeptByGrain(EntryId entry) => true;

    /// <summary>Returns how to keep the tokens in the value of an entry from falling; null if it has none.</summary>
    public virtual TokenMerge? FindTokens(EntryId entry, IServiceProvider services) => null;

    /// <summary>
    /// Returns the entries of a provider that still wait in rows of a former store; null if there can be none.
    /// </summary>
    /// <param name="services">Those of a silo or a client; null for a backup.</param>
    public virtual IWaitingEntries? OpenWaiting(EntryReader reader, DataProvider provider, IServiceProvider? services) => null;

    /// <summary>
    /// The start of the keys under which a provider keeps the rows of a former store; null if it has none.
    /// </summary>
    public virtual byte[]? RowsPrefixOf(string provider) => null;

    /// <summary>
    /// Opens the states of a grain class for indexes and expiry. Only for grain storage and replicated states.
    /// </summary>
    public virtual StateAccess OpenStates(StateSource source, Type grainClass, Type stateType, IServiceProvider services) =>
        throw new NotSupportedException();

    /// <summary>Like <see cref="OpenStates"/>, for a query. It needs no grain class, so it works on a client too.</summary>
    /// <exception cref="ReplicationConfigurationException">This process lacks the provider's serializer.</exception>
    public virtual StateDecoder OpenDecoder<TState>(StateSource source, IServiceProvider services) =>
        throw new NotSupportedException();

    /// <summary>Called before a batch of entries is checked, and again before it is written.</summary>
    /// <exception cref="ArgumentException">An entry does not fit this cluster.</exception>
    public virtual Task PrepareLoadAsync(
        IEnumerable<DecodedEntry> entries, bool writes, IServiceProvider services, CancellationToken cancellationToken) =>
        Task.CompletedTask;

    protected static TOptions OptionsOf<TOptions>(IServiceProvider services, string name) =>
        services.GetRequiredService<IOptionsMonitor<TOptions>>().Get(name);
}

/// <summary>Returns the record to store when a load replaces another one.</summary>
/// <param name="loaded">The record of the file.</param>
/// <param name="former">
/// The stored record. Without a value, it stands for one that may have been deleted up to its version. The result is then
/// <paramref name="loaded"/> itself, unless that has a token which may have ended.
/// </param>
internal delegate ReadOnlyMemory<byte> TokenMerge(ReadOnlyMemory<byte> loaded, ScannedRecord former);

/// <param name="Key">Tells the records of one entry apart.</param>
internal readonly record struct RecordContent(string? Key, ReadOnlyMemory<byte> Value);

/// <summary>An entry that a grain class declares.</summary>
/// <param name="Place">The name of its provider in the catalog; null if this silo has none.</param>
/// <param name="Declared">The parameter's type or the base class. Its arguments are the stored types.</param>
internal readonly record struct Declaration(string Name, string? Place, Type Declared);

/// <summary>Chooses the providers of a silo as Orleans does.</summary>
internal interface IProviderNames
{
    /// <summary>Returns the name in the catalog, or <see cref="DataNames.Outside"/> for a provider of another library.</summary>
    /// <param name="name">Null for the default provider.</param>
    /// <returns>Null if the silo has no such provider. Then the grain cannot be activated here.</returns>
    string? Find<TProvider>(string kind, string? name);
}

/// <summary>The parts of an entry, whose keys rise strictly.</summary>
/// <param name="First">The keys of the first two parts.</param>
/// <param name="Last">The key of the last part.</param>
internal readonly record struct PartKeys(long Count, (byte[]? One, byte[]? Two) First, byte[]? Last)
{
    /// <exception cref="FormatException">The key is not above the last one.</exception>
    public PartKeys Add(byte[] key) => Last is null || key.AsSpan().SequenceCompareTo(Last) > 0
        ? new(Count + 1, (First.One ?? key, Count == 1 ? key : First.Two), key)
        : throw new FormatException("The part is repeated, or out of order. Keep the order of the export.");
}

/// <summary>The names of parts whose keys end with a number.</summary>
internal static class PartNumbers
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
