namespace Orleans.Replication.Raft.Log;

/// <summary>
/// The entries that a log keeps although its newest snapshot contains them. A member that lacks only such entries needs no snapshot.
/// The default value keeps none.
/// </summary>
/// <param name="Always">The size of the tail that is kept for any member.</param>
/// <param name="OnClaim">The maximum size of the tail that is kept for a claim.</param>
/// <param name="Claims">The indexes after which members need the log. A claim is met completely or not at all.</param>
internal readonly record struct LogTail(LogSize Always, LogSize OnClaim, IReadOnlyCollection<long>? Claims)
{
    /// <summary>No entry up to this index is kept, whatever the sizes and the claims say.</summary>
    public long GivenUpThrough { get; init; }

    /// <summary>Returns the last entry to remove.</summary>
    /// <param name="records">The log. It has all entries after <paramref name="removed"/>, up to the snapshot.</param>
    /// <param name="removed">The last entry that was removed already.</param>
    /// <param name="snapshot">The last entry in the snapshot.</param>
    public long FindCut(GroupRecords records, long removed, long snapshot)
    {
        removed = Math.Max(removed, Math.Min(GivenUpThrough, snapshot));
        var oldestClaim = Claims?.Where(claim => claim >= removed).DefaultIfEmpty(snapshot).Min() ?? snapshot;
        var (cut, size) = (snapshot, default(LogSize));
        for (var index = snapshot; index > removed; index--)
        {
            size = new(size.Bytes + records.Find(index)!.Size, size.Entries + 1);
            var isAlwaysKept = size.IsWithin(Always);
            if (!isAlwaysKept && (index <= oldestClaim || !size.IsWithin(OnClaim)))
                break;
            if (isAlwaysKept || Claims!.Contains(index - 1))
                cut = index - 1;
        }

        return cut;
    }

    /// <summary>
    /// Finds the tail in the records that were read from disk. It ends with the snapshot's last entry, so it is equal to the log of
    /// the group (Raft §5.3, log matching). Entries before a gap or before damage are left over, and may never have been committed.
    /// </summary>
    /// <returns>The entry before the tail; the snapshot's last entry if there is no tail.</returns>
    public static (long Index, long Term) FindStart(GroupRecords records, (long Index, long Term) snapshot)
    {
        if (records.Find(snapshot.Index) is not { IsDamaged: false } first || first.Term != snapshot.Term)
            return snapshot;
        while (records.Find(first.Index - 1) is { IsDamaged: false } earlier && earlier.Term <= first.Term)
            first = earlier;

        // A follower needs the term of the entry before those that it gets. So the first entry cannot be sent, unless it is entry 1.
        return first.Index == 1 ? default : (first.Index, first.Term);
    }
}

/// <summary>The size of a part of the log.</summary>
internal readonly record struct LogSize(long Bytes, long Entries)
{
    public bool IsWithin(LogSize limit) => Bytes <= limit.Bytes && Entries <= limit.Entries;
}
