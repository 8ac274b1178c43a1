using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Groups.Catalog;
using Orleans.Replication.Raft.Model;
using Orleans.Replication.Serialization.TypeNames;

namespace Orleans.Replication.Data;

/// <summary>An entry in a batch of lines, or the share of a large entry.</summary>
/// <param name="Line">The number of its first line in the batch.</param>
/// <param name="PartsBefore">The number of its parts in earlier batches.</param>
internal sealed record DecodedEntry(long Line, EntryId Id, EntryPlace Place, ValueFormat Format, long PartsBefore)
{
    public List<LoadedRecord> Parts => field ??= [];

    /// <summary>Null if the entry continues in the next batch.</summary>
    public ReadOnlyMemory<byte>? Head { get; set; }

    /// <summary>The etag in the line of the head; 0 if it has none.</summary>
    public long ETag { get; set; }

    /// <summary>What the grain would miss of an exported entry; null if nothing.</summary>
    public string? Doubt { get; set; }

    /// <summary>True for a complete entry whose values this silo cannot check.</summary>
    public bool IsUntyped => Head is not null && !Format.KnowsType && Place.Layout.IsContiguous;
}

/// <summary>
/// Turns a batch of lines into records, and refuses what a grain could not read. The tool has checked their order.
/// </summary>
internal sealed class LineDecoder(DataMap map, ImportRequest request, int maxBytes, IServiceProvider services)
{
    private readonly StateTypes _types = new(map, services);

    /// <summary>Most lines have the same provider, grain type and name as the line before them.</summary>
    private (EntryId Asked, DataProvider Provider, string Name, ValueFormat Format)? _last;

    private readonly Dictionary<Runtime.GrainType, GrainKeys> _keys = [];

    private readonly Dictionary<ValueFormat, WholeNumbers> _numbers = [];

    private readonly ImportedNames? _names = services.GetService<RenamedTypes>()
        ?.ForImport(request.Classes.Select(pair => new TypeAlias(pair.Name, pair.Alias)));

    /// <summary>The entries with an integer key that may be meant as decimal.</summary>
    public CountedEntries Ambiguous { get; } = new();

    private bool AsksGrains => !request.Writes && !request.Unchecked;

    /// <exception cref="ArgumentException">A line is invalid. The message has its number.</exception>
    public async Task<List<DecodedEntry>> DecodeAsync(CancellationToken cancellationToken)
    {
        var (entries, open, bytes) = (new List<DecodedEntry>(), default(DecodedEntry), 0L);
        var rest = request.Lines.Memory;
        for (var number = request.FirstLine; !rest.IsEmpty; number++)
        {
            var text = rest[..(rest.Span.IndexOf((byte)'\n') is >= 0 and var end ? end + 1 : rest.Length)];
            rest = rest[text.Length..];
            try
            {
                if (DataLine.Parse(text) is not RecordLine parsed
                    || KindChange.Convert(parsed, Mapped(parsed.Id.Provider), request.Unchecked) is not { } line)
                    continue;
                if (open is null)
                    entries.Add(open = Begin(line, number, entries.Count == 0 ? request.PartsBefore : 0));
                var (layout, head) = (open.Place.Layout, open.Place.Head);
                var value = await EncodeAsync(open, LineCheck.Resolve(line), cancellationToken).ConfigureAwait(false);
                if (!request.Writes && line.Part is null)
                    CheckKey(open, line);
                var record = new LoadedRecord(line.Part is null ? head : layout.PartKey(head, line.Part), value);
                bytes = layout.IgnoresLooseParts ? record.Bytes + head.Length : bytes + record.Bytes;
                if (bytes > maxBytes)
                    throw new FormatException(
                        $"It needs {bytes} bytes in one command, and the limit is {maxBytes}. Raise MaxCommandBytes.");
                if (line.Part is not null)
                    open.Parts.Add(record);
                else
                    (open.Head, open.ETag, open, bytes) = (layout.AsImported(value), line.ETag, null, 0);
            }
            catch (Exception error) when (error is FormatException or ArgumentException)
            {
                throw new ArgumentException($"Line {number}: {error.Message}", error);
            }
        }

        return entries;
    }

    private void CheckKey(DecodedEntry entry, RecordLine line)
    {
        var (grain, keys) = (line.Id.Grain, KeysOf(line.Id.Grain.Type));
        if (AsksGrains && keys.FindProblem(grain, line.HasTypedKey) is { } problem)
            Doubt(entry, line, problem);
        if (!line.HasTypedKey && keys.FindAmbiguous(grain) is { } number && Ambiguous.Count++ == 0)
            (Ambiguous.FirstLine, Ambiguous.First) = (entry.Line, $"{grain} is the grain with the key {number}");
    }

    /// <summary>False for a line that may be stored as it was exported.</summary>
    private bool IsByHand(RecordLine line) =>
        request.HasEtag || line.IsConverted || (line.Part is null && line.ETag == 0 && !request.FromBackup)
        || (line is { Check: { } exported, Bytes: null } && exported != LineCheck.Of(line));

    private GrainKeys KeysOf(Runtime.GrainType type) => _keys.TryGetValue(type, out var known) ? known
        : _keys[type] = services.GetRequiredService<IDeclaredStates>().KeysOf(type);

    /// <summary>
    /// Refuses what is probably a typing error. An export is only warned of: its data may be older than the grain class.
    /// </summary>
    private void Doubt(DecodedEntry entry, RecordLine line, string problem)
    {
        if (IsByHand(line))
            throw new FormatException($"{problem} To store it nevertheless, add --unchecked.");
        entry.Doubt ??= problem;
    }

    private DecodedEntry Begin(RecordLine line, long number, long partsBefore)
    {
        var id = line.Id;
        if (DataKinds.FindReservation(id.Grain) is { } reserved)
            throw new ArgumentException(reserved);
        if (_last?.Asked is not { } last || (last.Provider, last.Grain.Type, last.Name) != (id.Provider, id.Grain.Type, id.Name))
            _last = Resolve(id);
        var (_, provider, name, format) = _last.Value;
        id = id with { Provider = name };
        var place = new EntryPlace(provider.Layout, provider.GroupOf(id.Grain), provider.Layout.HeadKey(id, map.Service));
        return new(number, id, place, format, partsBefore);
    }

    private (EntryId Asked, DataProvider Provider, string Name, ValueFormat Format) Resolve(EntryId asked)
    {
        var id = asked;
        var declared = map.FindDeclaration(id.Grain, id.Name);
        var name = id.Provider.Length > 0 ? Mapped(id.Provider)
            : declared is { Places: [var only] } && map.Find(only) is { Layout.HasParts: false } ? only
            : throw new FormatException(
                ($"It needs a 'provider', because the catalog does not tell where {id.Grain} keeps '{id.Name}'. "
                    + NameAdvice.For(map, id)).TrimEnd());
        var provider = map.Find(name)
            ?? throw new FormatException($"{map.Unknown(name)} To use another one, add --map {name}=PROVIDER.");
        id = id with { Provider = map.FindDeclared(provider, id.Grain, id.Name) ?? name };
        if (AsksGrains && declared is not null && provider.Layout.SortsByGrain)
            RequireReadable(id, provider.Layout.CatalogNameOf(id.Provider), declared);
        return (asked, provider, id.Provider, _types.FormatOf(provider.Layout, id));
    }

    /// <summary>A mapping of replicated states also applies to the collections of their group.</summary>
    private string Mapped(string provider) => request.Providers.Count == 0 ? provider
        : request.Providers.TryGetValue(provider, out var mapped) ? mapped
        : RecordLayout.Of(provider) is { } layout && request.Providers.TryGetValue(layout.CatalogNameOf(provider), out mapped)
            && !DataNames.ChangesKind(layout.CatalogNameOf(provider), mapped)
            ? layout.NameIn(mapped)
            : provider;

    private void RequireReadable(EntryId id, string place, CatalogEntry declared)
    {
        if (!declared.Places.Contains(place))
        {
            throw new FormatException(
                $"The grain would not see {id}, because it uses {string.Join(" and ", declared.Places)}. Add --map "
                + $"{place}=PROVIDER to store it there, or --unchecked to store it as it is.");
        }

        if (!services.GetRequiredService<IDeclaredStates>().HasClass(id.Grain.Type))
        {
            throw new FormatException(
                $"This silo cannot check {id}, because it does not have the grain class. Use a silo that has it, or add --unchecked.");
        }
    }

    private async ValueTask<ReadOnlyMemory<byte>> EncodeAsync(
        DecodedEntry entry, RecordLine line, CancellationToken cancellationToken)
    {
        var layout = entry.Place.Layout;
        var hasValue = !line.Json.IsEmpty || line.Bytes is not null;
        if (line.IsCleared)
        {
            return !layout.Tombstone.IsEmpty && !hasValue
                ? layout.Tombstone
                : throw new FormatException("'cleared' is only for grain storage, and for a line without a value.");
        }

        if (line.Part is null && layout.CreateHead(line.Parts ?? 0) is { } created)
            return hasValue ? throw new FormatException("The values of this provider belong on lines with a 'part'.") : created;
        if (layout.ValueStart(line.Part, default) < 0)
        {
            return line is { Bytes: { } whole, Json.IsEmpty: true }
                ? Valid(layout, line, whole, start: -1)
                : throw new FormatException(
                    "This record has no JSON form. Keep the 'base64' of its export, and write no 'value'.");
        }

        if (!hasValue)
            throw new FormatException("It has neither 'value' nor 'base64'.");
        if (line.Original is { } original && !request.Unchecked && entry.Format.HasHiddenMember(original))
        {
            throw new FormatException(
                "The exported value has a member that the class of this silo lacks, so an edit would lose it. Change the state through the "
                + "grain. If that member was removed for good, add --unchecked.");
        }

        if (line is { IsPartial: true, Bytes: null } && !request.Unchecked)
        {
            throw new FormatException(
                "'value' does not show all that is stored, so an edit would lose the rest. Change it through the grain. "
                + "--unchecked stores only what 'value' has.");
        }

        if (line.Bytes is null && entry.Format.KnowsType)
        {
            var json = request.FromBackup
                ? line.Json
                : await entry.Format.OrderAsync(line, cancellationToken).ConfigureAwait(false);
            json = await NumbersOf(entry.Format).RewriteAsync(json, cancellationToken).ConfigureAwait(false);
            line = line with { Json = json };
        }

        var value = Renamed(line.Bytes ?? FromJson(entry, line.Json));
        var frame = line.Frame is { } own ? own.Span : layout.Frame;
        var record = Valid(layout, line, (byte[])[.. frame, .. value.Span], frame.Length);
        if (AsksGrains)
            await CheckAsync(entry, line, value, cancellationToken).ConfigureAwait(false);
        if (!request.Writes && line is { Json.IsEmpty: false, Bytes: { } bytes })
            RequireAgreement(entry, bytes, line.Json);
        return record;
    }

    private ReadOnlyMemory<byte> FromJson(DecodedEntry entry, ReadOnlyMemory<byte> json)
    {
        try
        {
            return entry.Format.FromJson(json);
        }
        catch (FormatException error) when (!entry.Format.KnowsType && NameAdvice.For(map, entry.Id) is { Length: > 0 } advice)
        {
            throw new FormatException(
                $"{advice} Correct the line. Only a declared state can have a 'value' in this provider; others need 'base64'.",
                error);
        }
    }

    private ReadOnlyMemory<byte> Renamed(ReadOnlyMemory<byte> value) => _names?.Replace(value) ?? value;

    private WholeNumbers NumbersOf(ValueFormat format) => _numbers.TryGetValue(format, out var known) ? known
        : _numbers[format] = new((json, cancellationToken) => CanReadAsync(format, json, cancellationToken));

    private async ValueTask<bool> CanReadAsync(
        ValueFormat format, ReadOnlyMemory<byte> json, CancellationToken cancellationToken)
    {
        try
        {
            await format.CheckAsync(Renamed(format.FromJson(json)), cancellationToken).ConfigureAwait(false);
            return true;
        }
        catch (FormatException)
        {
            return false;
        }
    }

    private void RequireAgreement(DecodedEntry entry, ReadOnlyMemory<byte> bytes, ReadOnlyMemory<byte> json)
    {
        var agrees = entry.Format.Agrees(bytes, json);
        if (agrees == true)
            return;
        if (AsksGrains && (agrees == false || request.HasEtag))
        {
            throw new FormatException(
                $"'value' and 'base64' {(agrees is null ? "may " : "")}differ. Remove the one that is not meant. "
                + "--unchecked stores 'base64'.");
        }

        entry.Doubt ??= $"'base64' is stored, and not 'value', which {(agrees is null ? "may differ" : "differs")}.";
    }

    private async ValueTask CheckAsync(
        DecodedEntry entry, RecordLine line, ReadOnlyMemory<byte> value, CancellationToken cancellationToken)
    {
        try
        {
            await entry.Format.CheckAsync(value, cancellationToken).ConfigureAwait(false);
        }
        catch (FormatException error)
        {
            throw new FormatException($"{error.Message} To store it nevertheless, add --unchecked.", error);
        }

        switch (await entry.Format.FindMisreadingAsync(line, value, cancellationToken).ConfigureAwait(false))
        {
            case (Severity.Error, var text):
                throw new FormatException($"{text} To store it nevertheless, add --unchecked.");
            case (Severity.Doubt, var text):
                Doubt(entry, line, text);
                break;
            case (Severity.Note, var text) when IsByHand(line):
                entry.Doubt ??= text;
                break;
        }
    }

    private ReadOnlyMemory<byte> Valid(RecordLayout layout, RecordLine line, ReadOnlyMemory<byte> record, int start)
    {
        const string Invalid = "Its bytes are not a record of this provider. Keep 'base64' and 'frame' as they were exported.";
        try
        {
            if (layout.IsValid(line.Part, record, services) && layout.ValueStart(line.Part, record) == start)
                return record;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            throw new FormatException(Invalid, error);
        }

        throw new FormatException(Invalid);
    }
}
