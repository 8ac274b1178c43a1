using System.Buffers;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using Orleans.Replication.Serialization.Kept;

namespace Orleans.Replication.Serialization.Records;

/// <summary>Converts between JSON and nodes. Names, numbers and dates keep their text.</summary>
internal static class JsonNodes
{
    private static readonly JsonReaderOptions Lenient =
        new() { MaxDepth = int.MaxValue, AllowTrailingCommas = true, CommentHandling = JsonCommentHandling.Skip };

    public static Utf8JsonReader Open(ReadOnlySpan<byte> json) => new(json[StartOf(json)..], Lenient);

    /// <exception cref="InvalidDataException">It is not standard JSON.</exception>
    public static RecordNode Parse(ReadOnlyMemory<byte> json)
    {
        try
        {
            var reader = Open(json.Span);
            reader.Read();
            return new Parser(json[StartOf(json.Span)..]).Read(ref reader);
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            // The message of the reader can show a value.
            throw new InvalidDataException("The new record is not standard JSON.");
        }
    }

    /// <summary>Writes each object with an <c>$id</c> in its first place, and as a <c>$ref</c> afterwards.</summary>
    /// <param name="resolve">See <see cref="RecordFormat.Write"/>.</param>
    public static byte[] Write(RecordNode root, Func<RecordNode, RecordNode> resolve)
    {
        var writer = new Writer(root, resolve);
        writer.Write(root);
        return writer.Bytes.WrittenSpan.ToArray();
    }

    /// <summary>Returns the name of a field as a text of JSON.</summary>
    public static RecordNode NameOf(RecordField field) =>
        new(field.Node.Source, (byte)JsonTokenType.String) { Scalar = Encoding.UTF8.GetBytes($"\"{field.Header}\"") };

    /// <returns>Null unless the node is a text or a number.</returns>
    public static string? TextOf(RecordNode node)
    {
        if (node.Form is not ((byte)JsonTokenType.String or (byte)JsonTokenType.Number))
            return null;
        var reader = Open(node.Scalar.Span);
        reader.Read();
        try
        {
            return reader.TokenType == JsonTokenType.String ? reader.GetString() : Encoding.UTF8.GetString(node.Scalar.Span);
        }
        catch (InvalidOperationException)
        {
            // It has half a character.
            return null;
        }
    }

    private static int StartOf(ReadOnlySpan<byte> json) => json.StartsWith(Encoding.UTF8.Preamble) ? Encoding.UTF8.Preamble.Length : 0;

    private static bool IsBlank(JsonTokenType token, ReadOnlySpan<byte> text) => token switch
    {
        JsonTokenType.Number => !text.ContainsAnyInRange((byte)'1', (byte)'9'),
        JsonTokenType.String => text.IsEmpty || text.StartsWith("0001-01-01T00:00:00"u8) || text.SequenceEqual("00:00:00"u8)
            || text.SequenceEqual("00000000-0000-0000-0000-000000000000"u8),
        _ => token != JsonTokenType.True,
    };

    /// <summary>The source of the nodes of one record.</summary>
    private sealed class Parser(ReadOnlyMemory<byte> json)
    {
        private readonly Dictionary<string, RecordNode> _ids = [];

        /// <summary>The highest <c>$id</c> that is a number.</summary>
        public long LastId { get; private set; }

        public RecordNode Read(ref Utf8JsonReader reader)
        {
            RuntimeHelpers.EnsureSufficientExecutionStack();
            var token = reader.TokenType;
            if (token is not (JsonTokenType.StartObject or JsonTokenType.StartArray))
            {
                var text = json[(int)reader.TokenStartIndex..(int)reader.BytesConsumed];
                return new(this, (byte)token) { Scalar = text, IsBlank = IsBlank(token, reader.ValueSpan) };
            }

            var node = new RecordNode(this, (byte)token) { Fields = [] };
            while (reader.Read() && reader.TokenType is not (JsonTokenType.EndObject or JsonTokenType.EndArray))
                ReadField(ref reader, node);
            if (node is { Id: null, Fields: [{ Key.Name: "$ref" } only] } && _ids.TryGetValue(TextOf(only.Node) ?? "", out var target))
            {
                target.Uses++;
                return target;
            }

            node.IsBlank = node.Fields.TrueForAll(field => field.Key.Name == "$values" ? field.Node.IsBlank : field.Key.Name is ['$', ..]);
            return node;
        }

        private void ReadField(ref Utf8JsonReader reader, RecordNode owner)
        {
            if (reader.TokenType != JsonTokenType.PropertyName)
            {
                owner.Fields!.Add(new(default, Read(ref reader), Header: null));
                return;
            }

            var name = reader.GetString()!;
            var escaped = reader.ValueIsEscaped ? Encoding.UTF8.GetString(reader.ValueSpan) : name;
            reader.Read();
            if (name == "$id" && owner is { Id: null, Fields: [] } && reader is { TokenType: JsonTokenType.String, ValueIsEscaped: false })
            {
                owner.Id = reader.GetString()!;
                _ids[owner.Id] = owner;
                if (int.TryParse(owner.Id, NumberStyles.None, CultureInfo.InvariantCulture, out var number))
                    LastId = Math.Max(LastId, number);
                return;
            }

            owner.Fields!.Add(new(new(name), Read(ref reader), escaped));
        }
    }

    /// <summary>The objects of the new record keep their ids. Those of earlier records get the next numbers.</summary>
    private sealed class Writer(RecordNode root, Func<RecordNode, RecordNode> resolve)
    {
        private readonly Dictionary<RecordNode, string> _written = [];
        private long _lastId = ((Parser)root.Source).LastId;

        public ArrayBufferWriter<byte> Bytes { get; } = new();

        public void Write(RecordNode node)
        {
            RuntimeHelpers.EnsureSufficientExecutionStack();
            if (node.Fields is null)
            {
                Bytes.Write(node.Scalar.Span);
                return;
            }

            if (_written.TryGetValue(node, out var id))
            {
                Add($$"""{"$ref":"{{id}}"}""");
                return;
            }

            var isArray = node.Form == (byte)JsonTokenType.StartArray;
            Add(isArray ? "[" : "{");
            var separator = "";
            if (node.Id is not null)
            {
                var keepsId = node.Source == root.Source || !node.Id.All(char.IsAsciiDigit);
                _written[node] = keepsId ? node.Id : (++_lastId).ToString(CultureInfo.InvariantCulture);
                Add($"\"$id\":\"{_written[node]}\"");
                separator = ",";
            }

            foreach (var field in node.Fields)
            {
                Add(isArray ? separator : $"{separator}\"{field.Header}\":");
                Write(resolve(field.Node));
                separator = ",";
            }

            Add(isArray ? "]" : "}");
        }

        private void Add(string text) => Encoding.UTF8.GetBytes(text, Bytes);
    }
}
