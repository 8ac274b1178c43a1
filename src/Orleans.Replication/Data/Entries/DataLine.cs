using System.Buffers;
using System.Globalization;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Unicode;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>Names an entry: a state, a journal or a reminder, with all its records.</summary>
/// <param name="Provider">The provider's name in the catalog.</param>
internal readonly record struct EntryId(string Provider, GrainId Grain, string Name)
{
    public override string ToString() => Name.Length == 0 ? $"{Grain} in {Provider}" : $"'{Name}' of {Grain} in {Provider}";
}

/// <summary>A line of an export. docs/reference/export-format.md defines the format.</summary>
internal abstract record DataLine
{
    public const int Format = 1;

    /// <summary>No group reaches this version. A counter that is raised to it is still far from an overflow.</summary>
    public const long MaxVersion = 1L << 62;

    /// <summary>Reads a line. The result shares its memory.</summary>
    /// <returns>Null for an empty line.</returns>
    /// <exception cref="FormatException">The line is invalid.</exception>
    public static DataLine? Parse(ReadOnlyMemory<byte> line)
    {
        if (line.Span.Trim(" \t\r\n"u8).IsEmpty)
            return null;
        if (!Utf8.IsValid(line.Span))
            throw new FormatException("It is not UTF-8. Save the file as UTF-8.");
        try
        {
            return new LineFields(line).ToLine();
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            var position = (error as JsonException)?.BytePositionInLine + 1;
            throw new FormatException($"It is not one whole JSON object{(position is null ? "" : $" (byte {position})")}.", error);
        }
    }

    /// <summary>Reads whole lines, and leaves out empty ones.</summary>
    /// <exception cref="FormatException">A line is invalid.</exception>
    public static IEnumerable<DataLine> ParseAll(ReadOnlyMemory<byte> lines)
    {
        while (!lines.IsEmpty)
        {
            var length = lines.Span.IndexOf((byte)'\n') is >= 0 and var end ? end + 1 : lines.Length;
            if (Parse(lines[..length]) is { } line)
                yield return line;
            lines = lines[length..];
        }
    }

    /// <summary>Writes the fields of the line.</summary>
    public abstract void WriteFields(Utf8JsonWriter json);

    /// <summary>Versions are texts, because many JSON tools round numbers above 2^53.</summary>
    protected static string Text(long version) => version.ToString(CultureInfo.InvariantCulture);
}

/// <summary>The first line of an export. It promises an <see cref="EndLine"/>.</summary>
internal sealed record StartLine(string? Service, DateTimeOffset Created) : DataLine
{
    /// <summary>The source is in the name of a field, because 0.2.0 refuses each unknown field that has a value.</summary>
    public const string SourcePrefix = "source:";

    /// <summary>The incarnation of the cluster; null for an export from a backup, or by 0.2.0.</summary>
    public string? Source { get; init; }

    /// <summary>The aliases of the class names that stored JSON may have. The target finds renamed classes with them.</summary>
    public IReadOnlyList<TypeAlias> Classes { get; init; } = [];

    public override void WriteFields(Utf8JsonWriter json)
    {
        json.WriteNumber("export", Format);
        json.WriteString("service", Service);
        json.WriteString("created", Created.UtcDateTime);
        if (Source is not null)
            json.WriteNull(SourcePrefix + Source);
        if (Classes.Count == 0)
            return;
        json.WritePropertyName("classes");
        JsonSerializer.Serialize(json, Classes.Select(pair => (string[])[pair.Name, pair.Alias]));
    }
}

/// <summary>The last line of an export.</summary>
/// <param name="Entries">The number of entries since the first line.</param>
/// <param name="Counter">The highest counter of the groups that were read.</param>
/// <param name="Time">The latest time of these groups.</param>
internal sealed record EndLine(long? Entries, long Counter, DateTimeOffset Time) : DataLine
{
    public override void WriteFields(Utf8JsonWriter json)
    {
        json.WriteBoolean("end", true);
        json.WriteNumber("entries", Entries ?? 0);
        json.WriteString("counter", Text(Counter));
        json.WriteString("time", Time.UtcDateTime);
    }
}

/// <summary>One record. The lines of an entry's parts come first, and the line of its head completes the entry.</summary>
/// <param name="Id">The provider is empty if the line leaves it to the catalog.</param>
internal sealed record RecordLine(EntryId Id) : DataLine
{
    /// <summary>The name of the part; null for the head.</summary>
    public string? Part { get; init; }

    /// <summary>In the head of an entry with parts: their number.</summary>
    public long? Parts { get; init; }

    /// <summary>The version at the source; 0 if unknown.</summary>
    public long ETag { get; init; }

    /// <summary>In a listing: the size of the entry.</summary>
    public long? Size { get; init; }

    public bool IsCleared { get; init; }

    /// <summary>The value as JSON; empty if there is none.</summary>
    public ReadOnlyMemory<byte> Json { get; init; }

    /// <summary>The value as it is stored; null if <see cref="Json"/> gives the same bytes.</summary>
    public ReadOnlyMemory<byte>? Bytes { get; init; }

    /// <summary>The key of a dictionary's item as JSON; empty if there is none. <see cref="Part"/> has its bytes.</summary>
    public ReadOnlyMemory<byte> Key { get; init; }

    public LineCheck? Check { get; init; }

    /// <summary>True if <see cref="Json"/> does not have all of the value.</summary>
    public bool IsPartial { get; init; }

    /// <summary>True if the line was exported from another kind of data (<see cref="KindChange"/>).</summary>
    public bool IsConverted { get; init; }

    /// <summary>True if the line has the grain's key as a number or a Guid.</summary>
    public bool HasTypedKey { get; init; }

    /// <summary>The exported bytes of a value that was edited (<see cref="LineCheck.Resolve"/>).</summary>
    public ReadOnlyMemory<byte>? Original { get; init; }

    /// <summary>The bytes of the record before the value; null for <see cref="RecordLayout.Frame"/>.</summary>
    public ReadOnlyMemory<byte>? Frame { get; init; }

    /// <summary>The line of a state in a listing.</summary>
    public static RecordLine Of(ListedState state) =>
        new(new EntryId(state.Provider, state.Grain, state.Name)) { ETag = state.Version, Size = state.Bytes };

    public override void WriteFields(Utf8JsonWriter json)
    {
        var grain = Id.Grain;
        json.WriteString("provider", Id.Provider);
        json.WriteString("grain", grain.ToString());
        if (grain.Type.AsSpan().Contains((byte)'/') || !Utf8.IsValid(grain.Type.AsSpan()) || !Utf8.IsValid(grain.Key.AsSpan()))
            json.WriteString("grainHex", $"{Convert.ToHexStringLower(grain.Type.AsSpan())}/{Convert.ToHexStringLower(grain.Key.AsSpan())}");
        if (Id.Name.Length > 0)
            json.WriteString("name", Id.Name);
        if (Part is not null)
            json.WriteString("part", Part);
        WriteRaw(json, "key", Key);
        if (Parts is { } parts)
            json.WriteNumber("parts", parts);
        if (ETag > 0)
            json.WriteString("etag", Text(ETag));
        if (Size is { } size)
            json.WriteNumber("bytes", size);
        if (IsCleared)
            json.WriteBoolean("cleared", true);
        WriteRaw(json, "value", Json);
        if (IsPartial)
            json.WriteBoolean("partial", true);
        if (Bytes is { } bytes)
            json.WriteBase64String("base64", bytes.Span);
        if (Frame is { } frame)
            json.WriteBase64String("frame", frame.Span);
        if (Check is { } check)
            json.WriteString("check", check.ToString());
    }

    private static void WriteRaw(Utf8JsonWriter json, string name, ReadOnlyMemory<byte> value)
    {
        if (value.IsEmpty)
            return;
        json.WritePropertyName(name);
        json.WriteRawValue(value.Span, skipInputValidation: true);
    }
}

/// <summary>Writes lines to a stream, in pieces of bounded size.</summary>
internal sealed class LineWriter(Stream destination) : IDisposable
{
    public static readonly JsonWriterOptions Writing = new()
    {
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
        MaxDepth = 1024,
    };

    private const int PieceBytes = 64 << 10;

    private readonly ArrayBufferWriter<byte> _buffer = new(2 * PieceBytes);
    private Utf8JsonWriter? _json;

    /// <summary>The number of lines so far.</summary>
    public long Count { get; private set; }

    public ValueTask WriteAsync(DataLine line, CancellationToken cancellationToken)
    {
        Count++;
        _json ??= new(_buffer, Writing);
        _json.WriteStartObject();
        line.WriteFields(_json);
        _json.WriteEndObject();
        _json.Flush();
        _json.Reset();
        _buffer.Write("\n"u8);
        return _buffer.WrittenCount < PieceBytes ? default : FlushAsync(cancellationToken);
    }

    public async ValueTask FlushAsync(CancellationToken cancellationToken)
    {
        await destination.WriteAsync(_buffer.WrittenMemory, cancellationToken).ConfigureAwait(false);
        _buffer.ResetWrittenCount();
    }

    public void Dispose() => _json?.Dispose();
}
