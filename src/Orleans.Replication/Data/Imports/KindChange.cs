using Orleans.Replication.Groups.Catalog;

namespace Orleans.Replication.Data;

/// <summary>
/// Converts the lines of an import between grain storage and replicated states. The two kinds have other serializers, so only
/// the JSON of a value can cross.
/// </summary>
internal static class KindChange
{
    /// <param name="acceptsLoss">True to convert JSON that does not have all of the value.</param>
    /// <returns>Null for a cleared state. A replicated state that does not exist has no record.</returns>
    /// <exception cref="FormatException">The line does not have all of the value as JSON.</exception>
    public static RecordLine? Convert(RecordLine line, string target, bool acceptsLoss)
    {
        if (!DataNames.ChangesKind(line.Id.Provider, target))
            return line;
        if (line.IsCleared)
            return null;
        return line.Json.IsEmpty || (line.IsPartial && !acceptsLoss)
            ? throw new FormatException(
                $"'value' does not show all that is stored, so {line.Id} cannot be converted for {target}. Export it from a silo that has "
                + "its grain class, with all stored members. If that does not help, copy this state through the grain, and remove the line."
                + (line.Json.IsEmpty ? "" : " --unchecked stores only what 'value' has."))
            : line with { Bytes = null, Frame = null, Check = null, IsConverted = true };
    }
}
