namespace Orleans.Replication.Raft.Backups;

/// <summary>
/// The order of backups and recovery points, without I/O. Their times come from clocks that may have been wrong. So the
/// links between the files count first, and a time only orders files without a link.
/// </summary>
internal static class PointOrder
{
    /// <summary>The precision of <see cref="PointFolder.Show"/>.</summary>
    private static readonly TimeSpan Printed = TimeSpan.FromMilliseconds(1);

    /// <summary>A manual backup and a point that are closer than this may have made their cuts in either order.</summary>
    private static readonly TimeSpan Concurrent = TimeSpan.FromMinutes(1);

    /// <summary>Returns the files, oldest first.</summary>
    public static List<PointFile> Sort(IEnumerable<PointFile> files)
    {
        var chains = files.OrderBy(NumberOf).ToLookup(ChainOf);
        var before = new Dictionary<string, PointFile>();
        foreach (var chain in chains)
        {
            foreach (var (earlier, later) in chain.Zip(chain.Skip(1)))
                before[later.Name] = earlier;
            if (chain.First() is not { Origin.After: { } after } backup)
                continue;

            // Retention may have deleted that point, and kept its backup.
            var number = PointFolder.PlaceOf(after).Number;
            if (chains[PointFolder.BackupOf(after)].LastOrDefault(file => NumberOf(file) <= number) is { } last)
                before[backup.Name] = last;
        }

        var all = chains.SelectMany(chain => chain).ToList();
        var ranks = Rank(all, before);
        return [.. all.OrderBy(file => ranks[file.Name]).ThenBy(file => file.Name, StringComparer.Ordinal)];
    }

    /// <summary>
    /// Returns each file that was the newest one when a clock passed a time. The printed time of a file means only that
    /// file, so that each one can be chosen.
    /// </summary>
    /// <param name="history">The sorted files of one history.</param>
    /// <param name="until">Null for the newest file.</param>
    public static List<PointFile> FindAt(List<PointFile> history, DateTimeOffset? until)
    {
        if (until is not { } time)
            return [history[^1]];
        if (history.FindLast(file => file.Time <= time && time - file.Time < Printed) is { } exact)
            return [exact];
        return [.. history.Where((file, i) => file.Time <= time && (i == history.Count - 1 || history[i + 1].Time > time))];
    }

    /// <summary>Returns the last usable file of each chain whose writes a later file lacks.</summary>
    /// <param name="history">The sorted files of one history.</param>
    public static IEnumerable<PointFile> FindAbandoned(List<PointFile> history)
    {
        var usable = history.FindAll(file => file.Gap is null);
        return usable.Select((_, place) => FindAbandonedBefore(usable, place)).OfType<PointFile>().Distinct();
    }

    private static PointFile? FindAbandonedBefore(List<PointFile> files, int place)
    {
        var file = files[place];
        if (file.Origin is { UnknownPoint: { } unknown } origin)
        {
            // The lost cluster may have begun further chains. This one may have continued an older chain for a while.
            var lost = PointFolder.BackupOf(unknown);
            var own = PointFolder.BackupOf(origin.After ?? unknown);
            var since = files.SkipWhile(one => one.Name != unknown).TakeWhile(one => one != file);
            var isBefore = files.Take(place).Any(one => one.Name == unknown);
            if (since.LastOrDefault(one => ChainOf(one) == lost || (isBefore && ChainOf(one) != own)) is { } last)
                return last;
        }

        // The cluster has not noticed it, but a log never gets shorter.
        var previous = files[Math.Max(0, place - 1)];
        return previous.Index > file.Index && file.Time - previous.Time > Concurrent ? previous : null;
    }

    /// <summary>Gives each file its time, or the tick after its predecessor if that is later.</summary>
    private static Dictionary<string, long> Rank(List<PointFile> files, Dictionary<string, PointFile> before)
    {
        var ranks = new Dictionary<string, long>();
        var waiting = new Stack<PointFile>();
        foreach (var file in files)
        {
            // A recursion would be as deep as the chains are long. Renamed files may form a circle.
            var next = file;
            while (next is not null && ranks.TryAdd(next.Name, next.Time.UtcTicks))
            {
                waiting.Push(next);
                next = before.GetValueOrDefault(next.Name);
            }

            while (waiting.TryPop(out var later))
            {
                if (before.TryGetValue(later.Name, out var earlier))
                    ranks[later.Name] = Math.Max(ranks[later.Name], ranks[earlier.Name] + 1);
            }
        }

        return ranks;
    }

    private static string ChainOf(PointFile file) => PointFolder.BackupOf(file.Name);

    private static int NumberOf(PointFile file) => PointFolder.PlaceOf(file.Name).Number;
}
