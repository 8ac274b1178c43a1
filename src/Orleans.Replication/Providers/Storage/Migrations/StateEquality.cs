using System.Text.Json;
using Orleans.Replication.Data;

namespace Orleans.Replication.Providers.Storage.Migrations;

/// <summary>Compares states whose JSON differs each time, for example because a property is computed from the clock.</summary>
internal static class StateEquality
{
    /// <summary>True if a copy differs only where two readings of the same record differ too.</summary>
    /// <param name="before">The original, serialized before the copy was.</param>
    /// <param name="after">The original, read again and serialized after the copy was.</param>
    public static bool IsSame(ReadOnlyMemory<byte> before, ReadOnlyMemory<byte> copy, ReadOnlyMemory<byte> after)
    {
        try
        {
            using JsonDocument first = JsonComparison.Parse(before), other = JsonComparison.Parse(copy), last = JsonComparison.Parse(after);
            return IsSame(first.RootElement, other.RootElement, last.RootElement);
        }
        catch (JsonException)
        {
            return false;
        }
    }

    private static bool IsSame(JsonElement before, JsonElement copy, JsonElement after)
    {
        if (before.ValueKind != after.ValueKind)
            return true;
        if (before.ValueKind is not (JsonValueKind.Object or JsonValueKind.Array))
            return before.GetRawText() == copy.GetRawText() || before.GetRawText() != after.GetRawText();
        if (copy.ValueKind != before.ValueKind)
            return false;
        var (first, other, last) = (PartsOf(before), PartsOf(copy), PartsOf(after));
        return first.Select(part => part.Name).SequenceEqual(other.Select(part => part.Name)) && first.Count == last.Count
            && first.Zip(other, last).All(parts => IsSame(parts.First.Value, parts.Second.Value, parts.Third.Value));
    }

    /// <remarks>The order of members does not count: that of a concurrent dictionary can change with each copy.</remarks>
    private static List<(string Name, JsonElement Value)> PartsOf(JsonElement whole) => whole.ValueKind == JsonValueKind.Array
        ? [.. whole.EnumerateArray().Select(item => ("", item))]
        : [.. whole.EnumerateObject().Select(member => (member.Name, member.Value)).OrderBy(member => member.Name, StringComparer.Ordinal)];
}
