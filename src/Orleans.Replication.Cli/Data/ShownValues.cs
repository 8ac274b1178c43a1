using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Orleans.Replication.Data;

namespace Orleans.Replication.Cli;

/// <summary>Turns entries of backups into one JSON value each, for people to read.</summary>
internal sealed class ShownValues : IDisposable
{
    /// <summary>The only member of a value that has no JSON.</summary>
    public const string BytesMember = "base64";

    public static readonly JsonSerializerOptions OneLine = new() { Encoder = LineWriter.Writing.Encoder, MaxDepth = 1100 };

    private readonly MemoryStream _text = new();
    private readonly DecodedLines _decoded;
    private readonly LineWriter _lines;

    /// <summary>The arguments are those of <see cref="DecodedLines"/>.</summary>
    public ShownValues(Func<Task<AdminClient>> connect, Action<string> failed)
    {
        _decoded = new(_text, connect, failed);
        _lines = new(_decoded);
    }

    public static string Format(JsonNode? value) => DataFiles.Printable(value?.ToJsonString(OneLine) ?? "none");

    /// <remarks>A node throws if a name occurs twice, as in a dictionary with the key "$id". Its text does not.</remarks>
    public static ValueTree TreeOf(JsonNode? value) => ValueTree.Of(JsonSerializer.SerializeToUtf8Bytes(value, OneLine));

    /// <summary>True for the bytes that stand in place of a value without JSON.</summary>
    public static bool IsBinary(ValueTree value) => value.Names is [BytesMember];

    /// <returns>The value of an entry, or an array with the values of its parts; null if it does not exist.</returns>
    public Task<JsonNode?> ShowAsync(EntryReader backup, EntryId entry, CancellationToken cancellationToken) =>
        ShowAsync(backup, backup.ReadAsync(entry, cancellationToken), cancellationToken);

    /// <param name="entry">The head of one entry, and its parts.</param>
    public async Task<JsonNode?> ShowAsync(
        EntryReader backup, IAsyncEnumerable<EntryRecord> entry, CancellationToken cancellationToken)
    {
        _text.SetLength(0);
        await new EntryExport(backup, services: null).WriteAsync(entry, _lines, cancellationToken).ConfigureAwait(false);
        await _lines.FlushAsync(cancellationToken).ConfigureAwait(false);
        await _decoded.FlushAsync(cancellationToken).ConfigureAwait(false);
        var records = DataLine.ParseAll(_text.ToArray()).Cast<RecordLine>().ToList();
        return records switch
        {
            [] or [{ IsCleared: true }] => null,
            [{ Parts: null } only] => ValueOf(only),
            _ => new JsonArray([.. records.SkipLast(1).Select(part => new JsonObject
            {
                ["key"] = part.Key.IsEmpty ? part.Part : Encoding.UTF8.GetString(part.Key.Span),
                ["value"] = ValueOf(part),
            })]),
        };
    }

    public void Dispose()
    {
        _lines.Dispose();
        _decoded.Dispose();
        _text.Dispose();
    }

    private static JsonNode? ValueOf(RecordLine line)
    {
        if (!line.Json.IsEmpty)
        {
            var value = JsonNode.Parse(line.Json.Span, documentOptions: new() { MaxDepth = JsonLimits.Reading.MaxDepth });
            try
            {
                Format(value);
                return value;
            }
            catch (InvalidOperationException)
            {
                // A text has half of a surrogate pair.
            }
        }

        return new JsonObject { [BytesMember] = Convert.ToBase64String((line.Bytes ?? line.Json).Span) };
    }
}
