using System.Buffers;
using System.Globalization;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;

namespace Orleans.Replication.Serialization.Records;

/// <summary>Converts between JSON and nodes. Names, numbers and dates keep their text.</summary>
internal static class JsonNodes
{
    private static readonly JsonReaderOptions Lenient =
        new() { MaxDepth = int.MaxValue, AllowTrailingCommas = true, CommentHandling = JsonCommentHandling.Skip };

    public static Utf8JsonReader Open(ReadOnlySpan<byte> json) => new(json[StartOf(json)..], Lenient);

    /// <summary>Reads JSON as it stands: <c>$id</c> and <c>$ref</c> are members like any other.</summary>
    /// <remarks>A name with half a character has only its <see cref="RecordField.Header"/>.</remarks>
    /// <exception cref="JsonException">It is not standard JSON.</exception>
    public static RecordNode Read(ReadOnlyMemory<byte> json) => new Parser(json[StartOf(json.Span)..], resolves: false).ReadRoot();

    /// <summary>Like <see cref="Read"/>, but resolves the references.</summary>
    /// <exception cref="InvalidDataException">It is not standard JSON.</exception>
    public static RecordNode Parse(ReadOnlyMemory<byte> json)
    {
        try
        {
            return new Parser(json[StartOf(json.Span)..], resolves: true).ReadRoot();
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            // The message of the reader can show a value.
            throw new InvalidDataException("The new record is not standard JSON.");
        }
    }

    /// <summary>Writes JSON without white space. An object with an <see cref="ObjectNode.Id"/> is a <c>$ref</c> after its first place.</summary>
    /// <param name="resolve">Returns the node to write in place of a node.</param>
    public static byte[] Write(RecordNode root, Func<RecordNode, RecordNode> resolve)
    {
        var writer = new Writer(root, resolve);
        writer.Write(resolve(root));
        return writer.Bytes.WrittenSpan.ToArray();
    }

    /// <summary>Returns a node that is written as this JSON.</summary>
    public static RecordNode Verbatim(byte[] json) => new ScalarNode(json, (byte)JsonTokenType.None) { Bytes = json };

    public static RecordNode Verbatim(string json) => Verbatim(Encoding.UTF8.GetBytes(json));

    /// <summary>Returns the name of a field as a text of JSON.</summary>
    public static RecordNode NameOf(RecordField field) =>
        new ScalarNode(field.Node.Source, (byte)JsonTokenType.String) { Bytes = Encoding.UTF8.GetBytes($"\"{field.Header}\"") };

    public static bool IsText(RecordNode node) => node.Form == (byte)JsonTokenType.String;

    /// <returns>Null unless the node is a number, or a text with whole characters.</returns>
    public static string? TextOf(RecordNode node)
    {
        if (!IsText(node))
            return node.Form == (byte)JsonTokenType.Number ? Encoding.UTF8.GetString(node.Bytes.Span) : null;
        var reader = Open(node.Bytes.Span);
        reader.Read();
        return TryGetString(ref reader);
    }

    /// <summary>Returns the text of a member, such as <c>$type</c>; null if the node has no such text.</summary>
    public static string? TextOf(RecordNode node, string name) =>
        node.Fields?.FindLast(field => field.Key.Name == name) is { Node: var value } && IsText(value) ? TextOf(value) : null;

    /// <summary>Counts the <c>$id</c> and the <c>$type</c> that begin an object. Later, the same names are keys of a dictionary.</summary>
    public static int CountMetadata(ObjectNode node)
    {
        var count = Has(0, "$id") ? 1 : 0;
        return Has(count, "$type") ? count + 1 : count;

        bool Has(int position, string name) => node.Fields.ElementAtOrDefault(position) is { } field && field.Key.Name == name && IsText(field.Node);
    }

    private static string? TryGetString(ref Utf8JsonReader reader)
    {
        try
        {
            return reader.GetString();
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
    private sealed class Parser(ReadOnlyMemory<byte> json, bool resolves)
    {
        private readonly Dictionary<string, RecordNode> _ids = [];

        /// <summary>The highest <c>$id</c> that is a number.</summary>
        public long LastId { get; private set; }

        public RecordNode ReadRoot()
        {
            var reader = Open(json.Span);
            reader.Read();
            return Read(ref reader);
        }

        private RecordNode Read(ref Utf8JsonReader reader)
        {
            RuntimeHelpers.EnsureSufficientExecutionStack();
            var token = reader.TokenType;
            var start = (int)reader.TokenStartIndex;
            RecordNode node = token switch
            {
                JsonTokenType.StartObject => new ObjectNode(this, (byte)token),
                JsonTokenType.StartArray => new ListNode(this, (byte)token),
                _ => new ScalarNode(this, (byte)token),
            };
            while (node is not ScalarNode && reader.Read() && reader.TokenType is not (JsonTokenType.EndObject or JsonTokenType.EndArray))
            {
                if (node is ObjectNode owner)
                    ReadMember(ref reader, owner);
                else
                    node.Fields!.Add(ReadField(ref reader, name: null, header: null));
            }

            node.Bytes = json[start..(int)reader.BytesConsumed];
            node.IsBlank = node.Fields?.TrueForAll(field => field.Key.Name == "$values" ? field.Node.IsBlank : field.Key.Name is ['$', ..])
                ?? IsBlank(token, reader.ValueSpan);
            return node;
        }

        private void ReadMember(ref Utf8JsonReader reader, ObjectNode owner)
        {
            var name = resolves ? reader.GetString() : TryGetString(ref reader);
            var escaped = reader.ValueIsEscaped || name is null ? Encoding.UTF8.GetString(reader.ValueSpan) : name;
            reader.Read();
            if (resolves && name == "$id" && owner is { Id: null, Fields: [] }
                && reader is { TokenType: JsonTokenType.String, ValueIsEscaped: false })
            {
                owner.Id = reader.GetString()!;
                _ids[owner.Id] = owner;
                if (int.TryParse(owner.Id, NumberStyles.None, CultureInfo.InvariantCulture, out var number))
                    LastId = Math.Max(LastId, number);
                return;
            }

            owner.Fields.Add(ReadField(ref reader, name, escaped));
        }

        private RecordField ReadField(ref Utf8JsonReader reader, string? name, string? header)
        {
            var node = Read(ref reader);
            if (node is not ObjectNode { Id: null, Fields: [{ Key.Name: "$ref" } only] }
                || !_ids.TryGetValue(TextOf(only.Node) ?? "", out var target))
                return new(new(name), node, header);
            target.Uses++;
            return new(new(name), target, header) { IsReference = true };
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
            switch (node)
            {
                case ScalarNode:
                    Bytes.Write(node.Bytes.Span);
                    break;
                case ListNode list:
                    WriteFields("[", list.Fields, "]");
                    break;
                case ObjectNode { Id: null } owner:
                    WriteFields("{", owner.Fields, "}");
                    break;
                case ObjectNode when _written.TryGetValue(node, out var id):
                    Add($$"""{"$ref":"{{id}}"}""");
                    break;
                case ObjectNode owner:
                    var keepsId = node.Source == root.Source || !owner.Id.All(char.IsAsciiDigit);
                    _written[node] = keepsId ? owner.Id : (++_lastId).ToString(CultureInfo.InvariantCulture);
                    WriteFields($"{{\"$id\":\"{_written[node]}\"{(owner.Fields is [] ? "" : ",")}", owner.Fields, "}");
                    break;
            }
        }

        private void WriteFields(string start, List<RecordField> fields, string end)
        {
            Add(start);
            var separator = "";
            foreach (var field in fields)
            {
                Add(field.Header is null ? separator : $"{separator}\"{field.Header}\":");
                Write(resolve(field.Node));
                separator = ",";
            }

            Add(end);
        }

        private void Add(string text) => Encoding.UTF8.GetBytes(text, Bytes);
    }
}
