using System.Buffers;
using System.Text.Json;
using System.Text.Unicode;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Options;
using Orleans.Replication.Serialization.Kept;
using Orleans.Replication.Serialization.Shapes;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Replication.Serialization.Values;
using Orleans.Serialization;
using Orleans.Serialization.Session;

namespace Orleans.Replication.Data;

/// <summary>How much of a stored value its JSON has.</summary>
internal enum Fidelity
{
    /// <summary>Something would be lost if the JSON were stored.</summary>
    Partial,

    /// <summary>
    /// Storing the JSON gives an equal value, but other bytes. After a member is renamed, for example, only the bytes
    /// would still be read right.
    /// </summary>
    Equal,
    Exact,
}

/// <summary>
/// Converts stored values to JSON and back. This class knows no type, so it passes on only what is stored as JSON.
/// </summary>
/// <param name="isJson">Whether the provider's serializer writes JSON; null if unknown.</param>
internal class ValueFormat(bool? isJson)
{
    /// <summary>True if <see cref="CheckAsync"/> tells whether the grain can read a value.</summary>
    public virtual bool KnowsType => false;

    protected bool? IsJson => isJson;

    /// <summary>Returns the JSON for a line with a <see cref="LineCheck"/>; empty if the value has none.</summary>
    public virtual (ReadOnlyMemory<byte> Json, Fidelity Fidelity) Show(ReadOnlyMemory<byte> stored)
    {
        var (json, isExact) = ToJson(stored);
        return (json, isExact ? Fidelity.Exact : Fidelity.Equal);
    }

    /// <summary>Returns the JSON of several values, all with the same names for their members.</summary>
    /// <returns>Null unless each JSON has all that this build reads of its value.</returns>
    public virtual ReadOnlyMemory<byte>[]? ShowAlike(params ReadOnlyMemory<byte>[] stored) =>
        Array.ConvertAll(stored, one => ToJson(one).Json) is var all && Array.TrueForAll(all, json => !json.IsEmpty) ? all : null;

    /// <summary>False if a value has a member that this build drops when it converts the value.</summary>
    public virtual bool KeepsAllOf(ReadOnlyMemory<byte> stored) => true;

    /// <summary>True if a readable binary value has a member that the class lacks, and that a save would keep. Its JSON lacks that member.</summary>
    public virtual bool HasHiddenMember(ReadOnlyMemory<byte> stored) => false;

    /// <returns>Empty JSON if the value has none. Exact, if each release with an import turns it into the same bytes.</returns>
    public virtual (ReadOnlyMemory<byte> Json, bool IsExact) ToJson(ReadOnlyMemory<byte> stored)
    {
        // A few bytes of a binary format can look like a number.
        var text = stored.Span.Trim(" \t\r\n"u8);
        if (isJson == false || text.IsEmpty || text[0] == 'n' || (isJson is null && text[0] is not ((byte)'{' or (byte)'['))
            || !IsValid(text))
            return default;
        if (text.Length == stored.Length && !text.ContainsAny((byte)'\r', (byte)'\n'))
            return (stored, true);
        var oneLine = new ArrayBufferWriter<byte>();
        try
        {
            using var document = JsonComparison.Parse(stored);
            using var writer = new Utf8JsonWriter(oneLine, LineWriter.Writing);
            document.WriteTo(writer);
        }
        catch (InvalidOperationException)
        {
            // A text has half of a surrogate pair.
            return default;
        }

        return (oneLine.WrittenMemory, false);
    }

    /// <exception cref="FormatException">The JSON cannot be converted.</exception>
    public virtual ReadOnlyMemory<byte> FromJson(ReadOnlyMemory<byte> json) => isJson != false
        ? json
        : throw new FormatException(
            "The provider does not store JSON, and this silo does not know the type of the state. Write 'base64'.");

    /// <exception cref="FormatException">The grain cannot read the value.</exception>
    public virtual ValueTask CheckAsync(ReadOnlyMemory<byte> stored, CancellationToken cancellationToken) =>
        isJson != true || IsValid(stored.Span)
        ? default
        : throw new FormatException("The provider stores JSON, but the bytes are something else.");

    /// <summary>Finds what the grain would read differently from a readable value; null if nothing is known.</summary>
    /// <param name="line">The line of the value.</param>
    /// <param name="stored">The bytes that are stored for it.</param>
    /// <param name="cancellationToken">Cancels the waiting.</param>
    public virtual ValueTask<LineFinding?> FindMisreadingAsync(
        RecordLine line, ReadOnlyMemory<byte> stored, CancellationToken cancellationToken) => default;

    /// <summary>Returns the value of a line with its members in an order that the serializer reads.</summary>
    public virtual ValueTask<ReadOnlyMemory<byte>> OrderAsync(RecordLine line, CancellationToken cancellationToken) =>
        new(line.Json);

    /// <summary>Whether stored bytes have this JSON; null if this silo cannot convert them.</summary>
    public bool? Agrees(ReadOnlyMemory<byte> stored, ReadOnlyMemory<byte> json)
    {
        return ToJson(stored).Json is { IsEmpty: false } shown ? Is(shown) || Is(Show(stored).Json) : null;

        bool Is(ReadOnlyMemory<byte> expected)
        {
            using JsonDocument one = JsonComparison.Parse(expected), other = JsonComparison.Parse(json);
            return JsonElement.DeepEquals(one.RootElement, other.RootElement);
        }
    }

    protected static bool IsValid(ReadOnlySpan<byte> json)
    {
        try
        {
            // The line adds a level.
            var reader = new Utf8JsonReader(json, new JsonReaderOptions { MaxDepth = JsonLimits.Reading.MaxDepth - 1 });
            return Utf8.IsValid(json) && reader.Read() && reader.TrySkip() && !reader.Read();
        }
        catch (JsonException)
        {
            return false;
        }
    }
}

/// <summary>The format of values whose type and serializer this silo has.</summary>
/// <param name="state">Finds the members that were removed on purpose; null if they are unknown.</param>
internal sealed class ValueFormat<T>(ProviderValues values, bool? isJson, IServiceProvider services, KeptState? state = null) : ValueFormat(isJson)
{
    private readonly SerializerSessionPool _sessions = services.GetRequiredService<SerializerSessionPool>();

    public override bool KnowsType => true;

    private bool IsOrleans => values.IsOrleansBinary;

    private BinaryRecords Records => field ??= new(services.GetRequiredService<RenamedTypes>().Members, _sessions);

    private Misreadings Misreadings => field ??= new((json, stop) => RewriteAsync(json, withoutDefaults: false, stop));

    private Misreadings MisreadingsWithoutDefaults => field ??= new((json, stop) => RewriteAsync(json, withoutDefaults: true, stop));

    private ObjectJson Converter => field ??=
        new(services.GetRequiredService<IOptions<OrleansJsonSerializerOptions>>().Value.JsonSerializerSettings);

    public override (ReadOnlyMemory<byte> Json, Fidelity Fidelity) Show(ReadOnlyMemory<byte> stored)
    {
        if (IsJson == true)
            return base.Show(stored);
        var shown = Convert(stored, JsonView.Public);
        if (shown is { IsWhole: false, Json.IsEmpty: false } && Convert(stored, JsonView.Stored) is { IsWhole: true } whole)
            shown = whole;
        return (shown.Json, shown.IsWhole && !HasHiddenMember(stored) ? Fidelity.Equal : Fidelity.Partial);
    }

    public override ReadOnlyMemory<byte>[]? ShowAlike(params ReadOnlyMemory<byte>[] stored)
    {
        if (IsJson == true)
            return base.ShowAlike(stored);
        foreach (var view in (JsonView[])[JsonView.Public, JsonView.Stored])
        {
            var shown = Array.ConvertAll(stored, one => Convert(one, view));
            if (Array.TrueForAll(shown, one => one.IsWhole))
                return Array.ConvertAll(shown, one => one.Json);
        }

        return null;
    }

    public override bool KeepsAllOf(ReadOnlyMemory<byte> stored)
    {
        try
        {
            if (IsJson == true)
                return true;
            var written = values.BytesOf(values.ReadBinary<T>(stored));
            return IsOrleans
                ? WireDigest.PlacesIn(written, _sessions).IsSupersetOf(WireDigest.PlacesIn(stored, _sessions))
                : written.Span.SequenceEqual(stored.Span);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // A member that only a later build has can name a class that this one lacks.
            return false;
        }
    }

    public override bool HasHiddenMember(ReadOnlyMemory<byte> stored)
    {
        try
        {
            return IsOrleans && state is { } known && Records.MayHaveUnknown(typeof(T), stored.Span) && !KeepsAllOf(stored)
                && KeptMembers.Find(Records, stored, values.ReadBinary<T>(stored), services.GetRequiredService<IKeptRules>().Find(known)) is not null;
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // An edit may repair an unreadable value.
            return false;
        }
    }

    public override (ReadOnlyMemory<byte> Json, bool IsExact) ToJson(ReadOnlyMemory<byte> stored) =>
        IsJson == true ? base.ToJson(stored) : Convert(stored, JsonView.Former);

    public override ReadOnlyMemory<byte> FromJson(ReadOnlyMemory<byte> json)
    {
        if (IsJson == true)
            return json;
        try
        {
            return values.Import(Converter.Read<T>(json.Span).Value);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            throw new FormatException($"The value is not a {typeof(T)}: {error.Message}", error);
        }
    }

    public override async ValueTask CheckAsync(ReadOnlyMemory<byte> stored, CancellationToken cancellationToken)
    {
        try
        {
            if (IsOrleans)
                values.ReadBinary<T>(stored);
            else
                await values.ReadAsync<T>(stored, state: default, cancellationToken).ConfigureAwait(false);
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException or ReplicationUnavailableException))
        {
            throw new FormatException($"The grain could not read the value as {typeof(T)}: {error.Message}", error);
        }
    }

    public override ValueTask<LineFinding?> FindMisreadingAsync(
        RecordLine line, ReadOnlyMemory<byte> stored, CancellationToken cancellationToken) =>
        IsJson == true ? FindInJsonAsync(stored, cancellationToken)
        : line.Bytes is not null ? default
        : Misreadings.FindAsync(line.Json, line.Original is { } original ? Show(original).Json : default, cancellationToken);

    public override async ValueTask<ReadOnlyMemory<byte>> OrderAsync(RecordLine line, CancellationToken cancellationToken)
    {
        var ordered = MemberOrder.Restore(line.Json);
        if (ordered.IsEmpty)
            return line.Json;
        var read = await RewriteAsync(line.Json, withoutDefaults: false, cancellationToken).ConfigureAwait(false);
        if (read.Span.SequenceEqual(line.Json.Span))
            return line.Json;
        if (!IsValid(read.Span) || !MemberOrder.HasLateMetadata(read.Span))
            return ordered;

        // The name was read as a key of a dictionary, and may be meant as one. It is certainly metadata only if the
        // serializer adds its own there, and has therefore also written one into the export.
        return line.Check is not null && MemberOrder.HasRepeatedMetadata(read) ? ordered : line.Json;
    }

    /// <summary>Judges stored JSON in the form in which the grain reads it.</summary>
    private async ValueTask<LineFinding?> FindInJsonAsync(ReadOnlyMemory<byte> json, CancellationToken cancellationToken)
    {
        var found = await Misreadings.FindAsync(json, original: default, cancellationToken).ConfigureAwait(false);
        if (found is null or { Severity: Severity.Note })
            return found;
        return await values.IsReadWithoutDefaultsAsync<T>(json, cancellationToken).ConfigureAwait(false)
            ? await MisreadingsWithoutDefaults.FindAsync(json, original: default, cancellationToken).ConfigureAwait(false)
            : found;
    }

    /// <summary>Converts a binary value, and tries the way back.</summary>
    private (ReadOnlyMemory<byte> Json, bool IsWhole) Convert(ReadOnlyMemory<byte> stored, JsonView view)
    {
        ReadOnlyMemory<byte> json = default;
        try
        {
            if (values.ReadBinary<T>(stored) is not { } value)
                return default;
            json = Converter.Write(value, view);
            var back = values.BytesOf(view == JsonView.Former ? Converter.Read<T>(json.Span, view) : Converter.Read<T>(json.Span).Value);
            if (IsOrleans ? stored.Span.StartsWith(back.Span) : stored.Span.SequenceEqual(back.Span))
                return (json, true);

            // An earlier class may have written the record.
            var current = values.BytesOf(value);
            return (json, view != JsonView.Former && (IsOrleans
                ? WireDigest.Of(current, _sessions) == WireDigest.Of(back, _sessions)
                : current.Span.SequenceEqual(back.Span)));
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            // The record is unreadable, or its type does not fit JSON. The line has its bytes.
            return (json, false);
        }
    }

    /// <summary>Returns the JSON of what the grain reads, if this JSON is imported; nothing if that fails.</summary>
    private async ValueTask<ReadOnlyMemory<byte>> RewriteAsync(
        ReadOnlyMemory<byte> json, bool withoutDefaults, CancellationToken cancellationToken)
    {
        try
        {
            if (IsJson == true)
                return await values.RewriteAsync<T>(json, withoutDefaults, cancellationToken).ConfigureAwait(false);
            var (value, view) = Converter.Read<T>(json.Span);
            return Converter.Write(values.ReadBinary<T>(values.BytesOf(value)), view);
        }
        catch (Exception error) when (error is not (OutOfMemoryException or OperationCanceledException))
        {
            return default;
        }
    }
}
