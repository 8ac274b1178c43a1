using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary>
/// Names the points that the operator may have meant in place of the chosen one. The newest point is right after a
/// restore, and wrong after silos have started with empty or older disks. Only the operator knows which has happened.
/// </summary>
internal static class OtherPoints
{
    /// <param name="history">The value of <c>--history</c>.</param>
    public static void Warn(TextWriter errors, PointFolder folder, PointFile chosen, string? history)
    {
        var histories = folder.Files.Where(file => PointFolder.Names(history, file.History)).ToLookup(file => file.History);
        foreach (var last in PointOrder.FindAbandoned([.. histories[chosen.History]]).Where(last => last != chosen))
            errors.WriteLine(DescribeAbandoned(last));
        if (histories.Count < 2)
            return;
        errors.WriteLine("WARNING: The folder has several histories. Check that the right one was taken:");
        foreach (var files in histories)
        {
            var mark = files.Key == chosen.History ? " (taken)" : "";
            errors.WriteLine($"  --history {DataFiles.Printable(files.Key)}{mark} has {Summarize([.. files])}");
        }
    }

    public static string DescribeAbandoned(PointFile last) => DataFiles.Printable(
        $"WARNING: The files after {last.Name} lack some of its writes. The cluster has started from an older disk, or a "
        + $"clock was wrong. To take that point, use --history {last.History} --until {PointFolder.Show(last.Time)}");

    private static string Summarize(List<PointFile> files)
    {
        var text = $"{PointFolder.Show(files[0].Time)} to {PointFolder.Show(files[^1].Time)}: "
            + $"{files.Count:N0} file(s), {files.Sum(file => file.Bytes):N0} bytes";
        return files.FindLast(file => file.Previous is null) is { } backup
            ? $"{text}; its last full backup has {backup.Bytes:N0} bytes."
            : $"{text}.";
    }
}
