using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using Orleans.Replication.Serialization.TypeNames;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>
/// Reads the fields of a line. A field that is unknown or repeated is an error, so that a typing error loses nothing.
/// </summary>
internal sealed class LineFields
{
    /// <summary>More than any valid line has.</summary>
    private const int MaxFields = 32;

    private static readonly string[] OfStart = ["export", "service", "created", "classes"];
    private static readonly string[] OfEnd = ["end", "entries", "counter", "time"];
    private static readonly string[] OfRecord =
    [
        "provider", "grain", "name", "value", "etag", "base64", "check", "part", "parts", "key", "partial", "frame", "bytes",
        "cleared", "grainHex", "grainType", "integerKey", "guidKey", "stringKey",
    ];

    /// <summary>Each line of an import is parsed four times, so its names are not decoded.</summary>
    private static readonly byte[][] RecordNames = Array.ConvertAll(OfRecord, Encoding.UTF8.GetBytes);

    private readonly List<(string Name, ReadOnlyMemory<byte> Json)> _fields = new(8);
    private readonly string? _source;

    /// <exception cref="JsonException">The line is not JSON.</exception>
    /// <exception cref="FormatException">The line is not an object, or repeats a field.</exception>
    public LineFields(ReadOnlyMemory<byte> line)
    {
        var reader = new Utf8JsonReader(line.Span, JsonLimits.Reading);
        if (!reader.Read() || reader.TokenType != JsonTokenType.StartObject)
            throw new FormatException("It is not a JSON object. Write one object for each entry, or one array of them.");
        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            var name = NameAt(ref reader);
            reader.Read();
            var start = (int)reader.TokenStartIndex;
            Skip(ref reader);
            if (_fields.Count == MaxFields)
                throw new FormatException(
                    $"It has more than {MaxFields} fields. Write one object for each entry, with 'grain', 'name' and 'value'.");
            if (!Find(name).IsEmpty)
                throw new FormatException($"It has the field '{name}' twice.");
            if (reader.TokenType != JsonTokenType.Null)
                _fields.Add((name, line[start..(int)reader.BytesConsumed]));
            else if (name.StartsWith(StartLine.SourcePrefix, StringComparison.Ordinal))
                _source = name[StartLine.SourcePrefix.Length..];
        }

        // Throws if more than white space follows.
        reader.Read();
    }

    private bool HasTypedKey => !Find("integerKey").IsEmpty || !Find("guidKey").IsEmpty;

    /// <summary>Reads a time with its zone.</summary>
    /// <exception cref="FormatException">The text is something else.</exception>
    public static DateTimeOffset ParseTime(string name, string? text) =>
        text is not null && (text.EndsWith('Z') || text is [.., '+' or '-', _, _, ':', _, _])
        && DateTimeOffset.TryParseExact(
            text, "yyyy-MM-dd'T'HH:mm:ss.FFFFFFFK", CultureInfo.InvariantCulture, default, out var time)
            ? time
            : throw new FormatException($"'{name}' must be a time with its zone, such as \"2030-01-31T12:00:00Z\".");

    /// <exception cref="FormatException">The fields do not form a line.</exception>
    public DataLine ToLine()
    {
        if (Number("export") is { } format)
        {
            if (format != DataLine.Format)
                throw new FormatException($"The export has format {format}, but this release reads format {DataLine.Format}.");
            RequireOnly(OfStart);
            return new StartLine(Text("service"), Time("created")) { Classes = Classes(), Source = _source };
        }

        if (Flag("end"))
        {
            RequireOnly(OfEnd);
            return new EndLine(Number("entries"), Number("counter") ?? 0, Time("time"));
        }

        RequireOnly(OfRecord);
        return new RecordLine(new EntryId(Text("provider") ?? "", Grain(), Text("name") ?? ""))
        {
            Part = Text("part"),
            Parts = Number("parts"),
            ETag = Number("etag") ?? 0,
            Size = Number("bytes"),
            IsCleared = Flag("cleared"),
            Json = Find("value"),
            Bytes = Base64("base64"),
            Frame = Base64("frame"),
            Key = Find("key"),
            Check = Text("check") is { } check ? LineCheck.Parse(check) : null,
            IsPartial = Flag("partial"),
            HasTypedKey = HasTypedKey,
        };
    }

    /// <exception cref="FormatException">There is another field.</exception>
    public void RequireOnly(string[] names)
    {
        foreach (var (name, _) in _fields)
        {
            if (!names.Contains(name))
                throw new FormatException($"It has the unknown field '{name}'. The fields are: {string.Join(", ", names)}.");
        }
    }

    public string? Text(string name) => Find(name) switch
    {
        { IsEmpty: true } => null,
        { Span: [(byte)'"', .. var plain, _] } when !plain.Contains((byte)'\\') => Encoding.UTF8.GetString(plain),
        { Span: [(byte)'"', ..] } json => Open(json).GetString(),
        _ => throw new FormatException($"'{name}' must be a text in quotes."),
    };

    private static string NameAt(ref Utf8JsonReader reader)
    {
        for (var i = 0; i < RecordNames.Length; i++)
        {
            if (reader.ValueSpan.SequenceEqual(RecordNames[i]))
                return OfRecord[i];
        }

        return reader.GetString()!;
    }

    private static void Skip(ref Utf8JsonReader reader)
    {
        try
        {
            reader.Skip();
        }
        catch (JsonException error) when (reader.CurrentDepth >= JsonLimits.Reading.MaxDepth - 1)
        {
            throw new FormatException($"It is nested too deeply. The limit is {JsonLimits.Reading.MaxDepth} levels.", error);
        }
    }

    private static Utf8JsonReader Open(ReadOnlyMemory<byte> json)
    {
        var reader = new Utf8JsonReader(json.Span);
        reader.Read();
        return reader;
    }

    private ReadOnlyMemory<byte> Find(string name)
    {
        foreach (ref readonly var field in CollectionsMarshal.AsSpan(_fields))
        {
            if (field.Name.Length == name.Length && field.Name == name)
                return field.Json;
        }

        return default;
    }

    private DateTimeOffset Time(string name) => Text(name) is { } text ? ParseTime(name, text) : default;

    private bool Flag(string name) => Find(name).Span is var json && !json.IsEmpty && !json.SequenceEqual("false"u8)
        && (json.SequenceEqual("true"u8) ? true : throw new FormatException($"'{name}' must be true or false."));

    private long? Number(string name)
    {
        if (Find(name) is not { IsEmpty: false } json)
            return null;
        return long.TryParse(json.Span.Trim((byte)'"'), NumberStyles.None, CultureInfo.InvariantCulture, out var number)
            && number < DataLine.MaxVersion
            ? number
            : throw new FormatException($"'{name}' must be a whole number from 0 to 2^62. Leave out the etags of other stores.");
    }

    private ReadOnlyMemory<byte>? Base64(string name)
    {
        if (Find(name) is not { IsEmpty: false } json)
            return null;
        return json.Span[0] == '"' && Open(json).TryGetBytesFromBase64(out var bytes)
            ? new ReadOnlyMemory<byte>(bytes)
            : throw new FormatException($"'{name}' must be a text in base64.");
    }

    private TypeAlias[] Classes() => Find("classes") is { IsEmpty: false } json
        ? Array.ConvertAll(JsonSerializer.Deserialize<string?[]?[]>(json.Span)!, pair => pair is [{ } name, { } alias]
            ? new TypeAlias(name, alias)
            : throw new FormatException("'classes' must have pairs of a class name and an alias."))
        : [];

    /// <summary>Reads a key as <c>GetGrain</c> takes it. A text beside a number or a Guid is the extension of the key.</summary>
    private IdSpan TypedKey() => (Find("integerKey"), Text("guidKey"), Text("stringKey")) switch
    {
        ({ IsEmpty: true }, null, { Length: > 0 } text) => IdSpan.Create(text),
        ({ IsEmpty: true }, { } text, var extension) => Guid.TryParse(text, out var key)
            ? GrainIdKeyExtensions.CreateGuidKey(key, extension)
            : throw new FormatException("'guidKey' must be a Guid."),
        ({ IsEmpty: false } json, null, var extension) =>
            long.TryParse(json.Span.Trim((byte)'"'), NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out var key)
                ? GrainIdKeyExtensions.CreateIntegerKey(key, extension)
                : throw new FormatException("'integerKey' must be a whole decimal number of up to 64 bits."),
        _ => throw new FormatException("'grainType' needs either 'integerKey', 'guidKey' or 'stringKey'."),
    };

    private GrainId Grain()
    {
        if (HasTypedKey || !Find("grainType").IsEmpty || !Find("stringKey").IsEmpty)
        {
            return Text("grainType") is { Length: > 0 } grainType && Find("grain").IsEmpty && Find("grainHex").IsEmpty
                ? new GrainId(new GrainType(Encoding.UTF8.GetBytes(grainType)), TypedKey())
                : throw new FormatException("Write either 'grain', or 'grainType' and a key.");
        }

        var text = Text("grain")
            ?? throw new FormatException("It has no 'grain'. Write the id as Orleans prints it, such as \"cart/42\".");
        if (Text("grainHex") is { } hex)
        {
            return hex.Split('/') is [{ Length: > 0 } type, var key]
                && new GrainId(new GrainType(Convert.FromHexString(type)), new IdSpan(Convert.FromHexString(key))) is var exact
                && exact.ToString() == text
                ? exact
                : throw new FormatException("'grainHex' and 'grain' are different grains. Correct one, or remove 'grainHex'.");
        }

        return text.IndexOf('/', StringComparison.Ordinal) is > 0 and var slash
            ? new GrainId(new GrainType(Encoding.UTF8.GetBytes(text[..slash])), IdSpan.Create(text[(slash + 1)..]))
            : throw new FormatException($"'{text}' is not a grain id. Write the type, a slash and the key, such as \"cart/42\".");
    }
}
