using System.IO.Hashing;
using System.Text.Json;

namespace Orleans.Replication.Data;

/// <summary>Finds members of a JSON value that a serializer skips. It asks the serializer, so any settings work.</summary>
internal sealed class IgnoredMembers
{
    /// <summary>Each probe reads the whole value again.</summary>
    private const int MaxProbes = 64;

    /// <summary>The paths that a probe has shown to be read. Most lines of a file have the same members.</summary>
    private readonly HashSet<string> _read = [];

    /// <summary>The shapes of the values without such a member. A look at the shape costs far less than the serializer.</summary>
    private readonly HashSet<ulong> _cleanShapes = [];

    /// <summary>A member that is read either refuses this value, or keeps its text.</summary>
    private static ReadOnlySpan<byte> Probe => "[[\"orleans-replication-probe\"]]"u8;

    /// <param name="given">The value.</param>
    /// <param name="rewrite">Reads and writes a value. Returns nothing if that fails.</param>
    /// <returns>The path of the first such member; null if none was found.</returns>
    public async ValueTask<string?> FindAsync(ReadOnlyMemory<byte> given, Func<ReadOnlyMemory<byte>, ValueTask<ReadOnlyMemory<byte>>> rewrite)
    {
        if (ShapeOf(given.Span) is not { } shape || _cleanShapes.Contains(shape))
            return null;
        var kept = await rewrite(given).ConfigureAwait(false);
        var found = kept.IsEmpty ? null : await ProbeAsync(given, kept, rewrite).ConfigureAwait(false);
        if (found is null)
            _cleanShapes.Add(shape);
        return found;
    }

    /// <summary>Returns a hash of the names, their depths and the types in a value; null if it is not strict JSON.</summary>
    private static ulong? ShapeOf(ReadOnlySpan<byte> json)
    {
        var reader = new Utf8JsonReader(json, DataLine.Reading);
        var shape = 0UL;
        try
        {
            for (var isType = false; reader.Read();)
            {
                var isName = reader.TokenType == JsonTokenType.PropertyName;
                if (isName || isType)
                    shape = XxHash3.HashToUInt64(reader.ValueSpan, unchecked((long)shape + reader.CurrentDepth));
                isType = isName && reader.ValueSpan.SequenceEqual("$type"u8);
            }
        }
        catch (JsonException)
        {
            return null;
        }

        return shape;
    }

    private async ValueTask<string?> ProbeAsync(
        ReadOnlyMemory<byte> given, ReadOnlyMemory<byte> kept, Func<ReadOnlyMemory<byte>, ValueTask<ReadOnlyMemory<byte>>> rewrite)
    {
        if (given.Span.SequenceEqual(kept.Span) || MembersOf(kept.Span) is not { } known || MembersOf(given.Span) is not { } all)
            return null;

        // A serializer may also leave out a member because it has its default value.
        var missing = all.Where(member => !known.ContainsKey(member.Key) && !_read.Contains(member.Key));
        foreach (var (path, value) in missing.Take(MaxProbes))
        {
            byte[] probed = [.. given.Span[..value.Start], .. Probe, .. given.Span[value.End..]];
            var result = await rewrite(probed).ConfigureAwait(false);
            if (!result.IsEmpty && result.Span.IndexOf(Probe[3..^3]) < 0)
                return path;
            _read.Add(path);
        }

        return null;
    }

    /// <summary>Returns where each path first has a value. The items of an array have one path.</summary>
    /// <returns>Null if the text is not strict JSON.</returns>
    private static Dictionary<string, Range>? MembersOf(ReadOnlySpan<byte> json)
    {
        var (members, open) = (new Dictionary<string, Range>(StringComparer.Ordinal), new Stack<string>());
        var reader = new Utf8JsonReader(json, DataLine.Reading);
        var path = "";
        try
        {
            while (reader.Read())
            {
                if (reader.TokenType is JsonTokenType.StartObject or JsonTokenType.StartArray)
                    open.Push(path);
                else if (reader.TokenType is JsonTokenType.EndObject or JsonTokenType.EndArray)
                    path = open.Pop();
                if (reader.TokenType != JsonTokenType.PropertyName)
                    continue;

                // $id, $type and $values belong to the serializer.
                var (name, parent) = (reader.GetString()!, open.Peek());
                path = name.StartsWith('$') ? parent : parent.Length == 0 ? name : $"{parent}.{name}";
                if (name.StartsWith('$') || members.ContainsKey(path))
                    continue;
                var value = reader;
                value.Read();
                var start = (int)value.TokenStartIndex;
                value.Skip();
                members.Add(path, start..(int)value.BytesConsumed);
            }
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            return null;
        }

        return members;
    }
}
