using Orleans.Replication.Raft;
using Orleans.Replication.Raft.Backups;

namespace Orleans.Replication.Cli;

/// <summary>The files of one history between two times, and the gaps that their headers show.</summary>
internal sealed class PointPeriod
{
    /// <summary>A time less than this after a point means that point, as for <c>merge</c>.</summary>
    private static readonly TimeSpan Precision = TimeSpan.FromSeconds(1);

    private readonly PointFolder _folder;
    private readonly DateTimeOffset? _since;
    private readonly DateTimeOffset? _until;
    private readonly bool _hasOlder;

    /// <summary>The first file after the period; null if there is none.</summary>
    private readonly PointFile? _next;

    /// <summary>True if the period ends at the time of a point, so that no later file can belong to it.</summary>
    private readonly bool _endsAtPoint;

    /// <param name="since">Null to begin at the newest full backup.</param>
    /// <param name="until">Null to end at the newest point.</param>
    /// <exception cref="ArgumentException">The times are in the wrong order.</exception>
    /// <exception cref="RaftStorageException">The history is not certain, or begins later.</exception>
    public PointPeriod(PointFolder folder, DateTimeOffset? since, DateTimeOffset? until, string? history)
    {
        if (since > until)
        {
            throw new ArgumentException(
                $"--since is {PointFolder.Show(since.Value)}, which is after --until, {PointFolder.Show(until.Value)}.");
        }

        // After a wrong clock, a time can fit twice. The period then has both places.
        var all = folder.SelectHistory(until, history);
        var last = all.FindLastIndex(file => !(file.Time > until));
        if (last < 0)
        {
            throw new RaftStorageException(
                $"'{folder.Path}' has no point of that time. The oldest one is of {PointFolder.Show(all[0].Time)}.");
        }

        var first = since is null
            ? all.FindLastIndex(last, file => file.Previous is null)
            : all.TakeWhile(file => file.Time <= since).Count() - 1;
        Files = all[Math.Max(first, 0)..(last + 1)];
        _folder = folder;
        _since = since;
        _until = until;
        _hasOlder = first > 0;
        _next = all.ElementAtOrDefault(last + 1);
        _endsAtPoint = until - all[last].Time < Precision;
    }

    /// <summary>At least one file, oldest first.</summary>
    public IReadOnlyList<PointFile> Files { get; }

    /// <summary>A point with checkpoints of all groups is usable, but can still follow a missing one.</summary>
    public string? FindGapBefore(PointFile file) => (file == Files[0] ? null : _folder.FindGapBefore(file)) ?? file.Gap;

    /// <summary>Finds the damaged and missing files that may be of the period, although none of its files follows them.</summary>
    public IEnumerable<string> FindOtherGaps()
    {
        var end = _endsAtPoint ? Files[^1] : _next;
        foreach (var (name, problem) in _folder.Damaged)
        {
            if (PointFolder.IsBefore(Files[0].Name, name) && (end is null || PointFolder.IsBefore(name, end.Name)))
                yield return $"{name} cannot be used. {problem}";
        }

        if (!_endsAtPoint && _next is not null && _folder.FindGapBefore(_next) is { } gap)
            yield return gap;
    }

    /// <summary>Returns a note for each end of the period that the operator may not expect.</summary>
    public IEnumerable<string> DescribeEnds()
    {
        if (_since is null && _hasOlder)
            yield return "There are older points. To see them, add --since.";
        if (Files[0].Time > _since)
            yield return "This history has no older point.";
        if (_next is null && (_until ?? _since) - Files[^1].Time >= Precision)
            yield return "The points end before that time. If the cluster went on, newer files are missing.";
    }
}
