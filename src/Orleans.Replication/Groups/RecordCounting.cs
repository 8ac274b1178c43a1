namespace Orleans.Replication.Groups;

/// <summary>
/// Lets a <see cref="RecordScan"/> count the records of a range in place of returning them. Records are counted together
/// if their keys have the same section. The default value counts all records together.
/// </summary>
/// <param name="SkippedBytes">The section begins after this many bytes of the key.</param>
/// <param name="Separator">The section ends before these bytes, or with the key. Empty for an empty section.</param>
internal readonly record struct RecordCounting(int SkippedBytes, ReadOnlyMemory<byte> Separator)
{
    public ReadOnlyMemory<byte> SectionOf(ReadOnlyMemory<byte> key)
    {
        var rest = key[Math.Min(SkippedBytes, key.Length)..];
        return rest.Span.IndexOf(Separator.Span) is >= 0 and var end ? rest[..end] : rest;
    }

    /// <summary>Counts one record. The keys are sorted, so only the last count can have its section.</summary>
    public void Add(List<RecordCount> counts, ReadOnlyMemory<byte> key)
    {
        var section = SectionOf(key);
        if (counts is [.., var last] && last.Section.Span.SequenceEqual(section.Span))
            counts[^1] = last with { Records = last.Records + 1 };
        else
            counts.Add(new(section, Records: 1));
    }
}

/// <summary>The number of records in one page whose keys have a section. Other pages can have more of them.</summary>
internal readonly record struct RecordCount(ReadOnlyMemory<byte> Section, int Records);
