using Microsoft.Extensions.Logging;
using Orleans.Replication.Raft.Storage;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Finds writes and flushes in the data folder that hang. It counts its own checks instead of reading a clock, so a pause of
/// the whole process is not a stall of the disk.
/// </summary>
/// <param name="folder">The full path of the data folder.</param>
/// <param name="limit">The time after which the disk is stalled.</param>
/// <param name="logger">The log.</param>
internal sealed partial class DiskStalls(string folder, TimeSpan limit, ILogger logger)
{
    /// <summary>A large write gets more time: it is not late if the disk writes at least at this rate.</summary>
    private const long MinBytesPerSecond = 1 << 20;

    /// <summary>One call of the database flushes several files, one after the other. Each of them may use the limit.</summary>
    private const int FlushesOfDatabase = 8;

    private static readonly TimeSpan LogAfter = TimeSpan.FromSeconds(5);

    private readonly string _prefix = Path.TrimEndingDirectorySeparator(folder) + Path.DirectorySeparatorChar;
    private Dictionary<DiskWork, TimeSpan> _ages = [];
    private bool _isLogged;
    private volatile string? _problem;

    /// <summary>Describes the stall; null while the disk works, however slowly.</summary>
    public string? Problem => _problem;

    /// <summary>Checks the work that is under way. Called every <see cref="StallWatch.Interval"/>.</summary>
    public void Check(IEnumerable<DiskWork> running)
    {
        var own = running.Where(work => (work.Path + Path.DirectorySeparatorChar).StartsWith(_prefix, StringComparison.Ordinal)).ToHashSet();

        // The databases of all groups take turns. While some of their calls end, the others only wait.
        var databaseHasMoved = _ages.Keys.Any(work => work.IsOfDatabase && !own.Contains(work));
        _ages = own.ToDictionary(
            work => work,
            work => _ages.TryGetValue(work, out var age) && !(work.IsOfDatabase && databaseHasMoved) ? age + StallWatch.Interval : TimeSpan.Zero);

        var stalled = FindOlderThan(work => limit * (work.IsOfDatabase ? FlushesOfDatabase : 1));
        var late = stalled ?? FindOlderThan(_ => LogAfter);
        if (late is not null && !_isLogged)
            LogLate(folder, late.Path, _ages[late]);
        else if (late is null && _isLogged)
            LogAnswered(folder);
        if (stalled is not null && _problem is null)
            LogStalled(folder, stalled.Path, _ages[stalled]);
        _isLogged = late is not null;
        _problem = stalled is null ? null : $"The disk of '{folder}' is stalled: a write to '{stalled.Path}' has hung for {_ages[stalled]}.";
    }

    private DiskWork? FindOlderThan(Func<DiskWork, TimeSpan> allowed) =>
        _ages.FirstOrDefault(one => one.Value >= allowed(one.Key) + TimeSpan.FromSeconds(one.Key.Bytes / MinBytesPerSecond)).Key;

    [LoggerMessage(
        Level = LogLevel.Warning,
        Message = "The disk of '{Folder}' is slow or hangs: a write to '{Path}' has not been flushed for {Time}.")]
    private partial void LogLate(string folder, string path, TimeSpan time);

    [LoggerMessage(
        Level = LogLevel.Error,
        Message = "The disk of '{Folder}' is stalled: a write to '{Path}' has hung for {Time}. This silo is not live until the disk answers. "
            + "Repair the disk, or stop the silo, so that other silos take its grains.")]
    private partial void LogStalled(string folder, string path, TimeSpan time);

    [LoggerMessage(Level = LogLevel.Information, Message = "The disk of '{Folder}' answers again.")]
    private partial void LogAnswered(string folder);
}
