using System.Buffers;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text.Json;

namespace Orleans.Replication.Serialization.Json;

/// <summary>
/// Rewrites a record whose reader has skipped an object that another member needs. JSON stores a shared object in its first
/// place, with an <c>$id</c>, and as a <c>$ref</c> afterwards. If the class lacks that first member, Newtonsoft.Json reads
/// each reference as null. So the object is copied to the first reference that the class reads.
/// </summary>
/// <remarks>
/// Some references are in skipped members themselves. To find the others, <see cref="MarkReferences"/> gives each one an id
/// of its own, and a reading of that text shows which of them it has asked for.
/// </remarks>
internal sealed class SkippedObjects
{
    private static readonly JsonWriterOptions Unlimited = new() { MaxDepth = int.MaxValue, SkipValidation = true };

    private readonly JsonRecord _record;
    private readonly JsonElement _root;

    /// <summary>The first place of each object that the reading has not created, by its id.</summary>
    private readonly Dictionary<string, JsonElement> _skipped = [];

    private SkippedObjects(JsonRecord record, JsonElement root)
    {
        _record = record;
        _root = root;
    }

    /// <returns>Null unless the reading has asked for an object that the record has in a skipped place.</returns>
    public static SkippedObjects? Find(JsonRecord record, JsonReading reading, JsonProbe probe)
    {
        if (!reading.LacksReference || record.Parse() is not { } root)
            return null;
        var objects = new SkippedObjects(record, root);
        objects.Collect(root);
        foreach (var (id, _) in reading.Ids)
            objects._skipped.Remove(id);

        // An object that JSON cannot create, such as a query, would fail in any place.
        var isNeeded = reading.LackingIds.Any(id => objects._skipped.TryGetValue(id, out var first)
            && (TextOf(first, "$type"u8) is not { } name || !probe.IsNeverCreated(name, [])));
        return isNeeded ? objects : null;
    }

    /// <summary>Returns the record with an id of its own in each reference to a skipped object.</summary>
    public ReadOnlyMemory<byte> MarkReferences() => Rewrite((writer, reference, _) => WriteReference(writer, MarkOf(reference)));

    /// <summary>Returns the record with each skipped object in the first reference that a reading has asked for.</summary>
    /// <param name="marks">The lacking ids of a reading of <see cref="MarkReferences"/>.</param>
    public ReadOnlyMemory<byte> CopyTo(IReadOnlySet<string> marks)
    {
        HashSet<string> copied = [];
        return Rewrite((writer, reference, id) =>
        {
            if (marks.Contains(MarkOf(reference)))
                Write(writer, reference, TryShare);
            else
                WriteReference(writer, id);
        });

        // Inside a copy, each object is written once, too.
        bool TryShare(Utf8JsonWriter writer, JsonElement part)
        {
            if (TextOf(part, "$ref"u8) is { } target && _skipped.TryGetValue(target, out var first))
            {
                Write(writer, first, TryShare);
                return true;
            }

            if (TextOf(part, "$id"u8) is not { } id || (_skipped.ContainsKey(id) && copied.Add(id)))
                return false;
            WriteReference(writer, id);
            return true;
        }
    }

    private static string? TextOf(JsonElement part, ReadOnlySpan<byte> name) =>
        part.ValueKind == JsonValueKind.Object && part.TryGetProperty(name, out var text) && text.ValueKind == JsonValueKind.String
            ? text.GetString()
            : null;

    private static void WriteReference(Utf8JsonWriter writer, string id)
    {
        writer.WriteStartObject();
        writer.WriteString("$ref"u8, id);
        writer.WriteEndObject();
    }

    /// <summary>Copies a part of the record. Numbers and dates keep their text.</summary>
    /// <param name="tryReplace">Returns true if it has written something else in place of an object.</param>
    private static void Write(Utf8JsonWriter writer, JsonElement part, Func<Utf8JsonWriter, JsonElement, bool> tryReplace)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        if (part.ValueKind == JsonValueKind.Array)
        {
            writer.WriteStartArray();
            foreach (var item in part.EnumerateArray())
                Write(writer, item, tryReplace);
            writer.WriteEndArray();
        }
        else if (part.ValueKind != JsonValueKind.Object)
        {
            writer.WriteRawValue(JsonMarshal.GetRawUtf8Value(part), skipInputValidation: true);
        }
        else if (!tryReplace(writer, part))
        {
            writer.WriteStartObject();
            foreach (var member in part.EnumerateObject())
            {
                writer.WritePropertyName(member.Name);
                Write(writer, member.Value, tryReplace);
            }

            writer.WriteEndObject();
        }
    }

    private string MarkOf(JsonElement reference) => $"at {_record.RangeOf(reference).Start}";

    private void Collect(JsonElement part)
    {
        RuntimeHelpers.EnsureSufficientExecutionStack();
        if (TextOf(part, "$id"u8) is { } id)
            _skipped.TryAdd(id, part);
        var inner = part.ValueKind switch
        {
            JsonValueKind.Array => part.EnumerateArray(),
            JsonValueKind.Object => part.EnumerateObject().Select(member => member.Value),
            _ => [],
        };
        foreach (var one in inner)
            Collect(one);
    }

    /// <param name="replace">Writes something in place of a reference to the skipped object with an id.</param>
    private ReadOnlyMemory<byte> Rewrite(Action<Utf8JsonWriter, JsonElement, string> replace)
    {
        var bytes = new ArrayBufferWriter<byte>();
        using (var writer = new Utf8JsonWriter(bytes, Unlimited))
            Write(writer, _root, TryReplace);
        return bytes.WrittenMemory;

        bool TryReplace(Utf8JsonWriter writer, JsonElement part)
        {
            if (TextOf(part, "$ref"u8) is not { } id || !_skipped.ContainsKey(id))
                return false;
            replace(writer, part, id);
            return true;
        }
    }
}
