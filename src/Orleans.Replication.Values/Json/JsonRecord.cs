using System.Globalization;
using System.Runtime.InteropServices;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;
using Newtonsoft.Json;
using Newtonsoft.Json.Serialization;
using JsonSerializer = Newtonsoft.Json.JsonSerializer;

namespace Orleans.Replication.Serialization.Json;

/// <summary>Stored JSON, which can be read several times, and compared with values.</summary>
/// <param name="createSerializer">Returns a new serializer with the caller's settings.</param>
internal sealed partial class JsonRecord(ReadOnlyMemory<byte> bytes, Type type, Func<JsonSerializer> createSerializer)
    : IDisposable
{
    /// <summary>A larger record is not also held in memory as text.</summary>
    private const int LargeBytes = 16 << 10;

    private static readonly JsonDocumentOptions Lenient =
        new() { MaxDepth = int.MaxValue, AllowTrailingCommas = true, CommentHandling = JsonCommentHandling.Skip };

    private JsonDocument? _document;
    private Dictionary<Type, JsonConverter?>? _converters;

    public ReadOnlyMemory<byte> Bytes => bytes;

    public Type Type => type;

    /// <inheritdoc cref="ExactMark"/>
    public int Form => ExactMark.FormOf(bytes.Span);

    private JsonSerializer Serializer => field ??= createSerializer();

    public JsonSerializer CreateSerializer() => createSerializer();

    /// <summary>Returns a record with the same type and settings.</summary>
    public JsonRecord With(ReadOnlyMemory<byte> otherBytes) => new(otherBytes, type, createSerializer);

    public TextReader Open() => bytes.Length < LargeBytes
        ? new StringReader(Encoding.UTF8.GetString(bytes.Span))
        : new StreamReader(new BinaryData(bytes).ToStream());

    /// <returns>Null for a text that only Newtonsoft.Json reads, such as one with <c>NaN</c>.</returns>
    public JsonElement? Parse()
    {
        _document ??= (JsonDocument?)JsonProbe.Try(() => JsonDocument.Parse(bytes, Lenient));
        return _document?.RootElement;
    }

    public (int Start, int End) RangeOf(JsonElement stored)
    {
        var part = JsonMarshal.GetRawUtf8Value(stored);
        bytes.Span.Overlaps(part, out var start);
        return (start, start + part.Length);
    }

    /// <summary>Returns the converter of a type, from its attribute or from the settings.</summary>
    public JsonConverter? FindConverter(Type converted)
    {
        _converters ??= [];
        if (!_converters.TryGetValue(converted, out var converter))
        {
            converter = JsonProbe.Plain.ResolveContract(converted).Converter
                ?? Serializer.Converters.FirstOrDefault(one => one.CanConvert(converted));
            _converters[converted] = converter;
        }

        return converter;
    }

    /// <summary>True if a value would be written as this part of the record.</summary>
    /// <param name="form">The contracts that write the value.</param>
    public bool Shows(JsonElement stored, object value, JsonConverter? converter, IContractResolver form) =>
        (converter, value, stored.ValueKind) switch
        {
            (null, string text, JsonValueKind.String) when stored.ValueEquals(text) => true,
            (null, bool flag, JsonValueKind.True or JsonValueKind.False) => stored.GetBoolean() == flag,
            (null, int or long or decimal or Enum, JsonValueKind.Number) when stored.TryGetDecimal(out var number)
                && number == Convert.ToDecimal(value, CultureInfo.InvariantCulture) => true,
            _ => ShowsText(stored, value, converter, form),
        };

    public void Dispose() => _document?.Dispose();

    /// <summary>The numbers of objects depend on the rest of the record.</summary>
    [GeneratedRegex("""
        "\$id":"\d+",?
        """)]
    private static partial Regex Id();

    private bool ShowsText(JsonElement stored, object value, JsonConverter? converter, IContractResolver form)
    {
        var written = Encode(value, converter, form);
        if (written == Id().Replace(stored.GetRawText(), ""))
            return true;

        // The record may have an earlier form of the same value, such as the number of an enum.
        if (stored.ValueKind is not (JsonValueKind.String or JsonValueKind.Number))
            return false;
        using var text = new JsonTextReader(new StringReader(stored.GetRawText()));
        var read = converter is { CanRead: true } && text.Read()
            ? converter.ReadJson(text, value.GetType(), null, Serializer)
            : Serializer.Deserialize(text, value.GetType());
        return read is not null && written == Encode(read, converter, form);
    }

    private string Encode(object value, JsonConverter? converter, IContractResolver form)
    {
        // A serializer remembers the objects that it has written.
        var serializer = value is ValueType or string && converter is null ? Serializer : createSerializer();
        serializer.Formatting = Formatting.None;
        serializer.ContractResolver = form;
        using var text = new StringWriter(CultureInfo.InvariantCulture);
        using var writer = new JsonTextWriter(text);
        if (converter is { CanWrite: true })
            converter.WriteJson(writer, value, serializer);
        else
            serializer.Serialize(writer, value);
        return Id().Replace(text.ToString(), "");
    }
}
