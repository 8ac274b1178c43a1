using System.Globalization;
using System.Text;
using System.Text.Json;
using Orleans.Runtime;

namespace Orleans.Replication.Data;

/// <summary>
/// Reads the fields of a line. A field that is unknown or repeated is an error, so that a typing error loses nothing.
/// </summary>
internal sealed class LineFields
{
    private static readonly string[] OfStart = ["export", "service", "created"];
    private static readonly string[] OfEnd = ["end", "entries", "counter", "time"];
    private static readonly string[] OfRecord =
        ["provider", "grain", "grainHex", "name", "part", "parts", "etag", "bytes", "cleared", "value", "base64", "frame"];

    private readonly List<(string Name, ReadOnlyMemory<byte> Json)> _fields = new(6);

    /// <exception cref="JsonException">The line is not JSON.</exception>
    /// <exception cref="FormatException">The line is not an object, or repeats a field.</exception>
    public LineFields(ReadOnlyMemory<byte> line)
    {
        var reader = new Utf8JsonReader(line.Span, DataLine.Reading);
        if (!reader.Read() || reader.TokenType != JsonTokenType.StartObject)
            throw new FormatException("It is not a JSON object. Write one object on each line, without an array around them.");
        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            var name = reader.GetString()!;
            reader.Read();
            var start = (int)reader.TokenStartIndex;
            reader.Skip();
            if (!Find(name).IsEmpty)
                throw new FormatException($"It has the field '{name}' twice.");
            if (reader.TokenType != JsonTokenType.Null)
                _fields.Add((name, line[start..(int)reader.BytesConsumed]));
        }

        // Throws if more than white space follows.
        reader.Read();
    }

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
            return new StartLine(Text("service"), Time("created"));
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
        { Span: [(byte)'"', ..] } json => Open(json).GetString(),
        _ => throw new FormatException($"'{name}' must be a text in quotes."),
    };

    private static Utf8JsonReader Open(ReadOnlyMemory<byte> json)
    {
        var reader = new Utf8JsonReader(json.Span);
        reader.Read();
        return reader;
    }

    private ReadOnlyMemory<byte> Find(string name)
    {
        foreach (var field in _fields)
        {
            if (field.Name == name)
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

    private GrainId Grain()
    {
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
