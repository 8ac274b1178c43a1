using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Groups.Access;

/// <summary>
/// Finds the groups and shards for which all requests of this process fail, for the health check <c>reach</c>. Reads and
/// writes count separately, because a group that cannot write may still answer reads.
/// </summary>
internal sealed partial class UnservedGroups(TimeProvider time, ILogger logger)
{
    /// <summary>Longer than an election, or a change to another silo.</summary>
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(15);

    /// <summary>The group may be unused by then, or removed. An idle silo reads the membership table more often.</summary>
    private static readonly TimeSpan ForgetAfter = TimeSpan.FromSeconds(90);

    private readonly ConcurrentDictionary<(string Group, bool IsWrite), Streak> _streaks = new();

    /// <summary>Each such group, with a description of its last failure.</summary>
    public IEnumerable<(string Group, string Problem)> All => _streaks
        .Where(one => one.Value.IsLong && IsRecent(one.Value))
        .Select(one => (one.Key.Group, Problem: Describe(one.Key.Group, one.Key.IsWrite, one.Value.Reason)))
        .OrderBy(one => one.Problem, StringComparer.Ordinal);

    public void OnServed(string group, bool isWrite)
    {
        // The look-up takes no lock.
        if (_streaks.ContainsKey((group, isWrite)))
            _streaks.TryRemove((group, isWrite), out _);
    }

    public void OnFailed(string group, bool isWrite, string reason)
    {
        var now = time.GetTimestamp();
        if (!_streaks.TryGetValue((group, isWrite), out var before) || !IsRecent(before))
        {
            _streaks[(group, isWrite)] = new(now, now, reason, IsLong: false);
            return;
        }

        var after = new Streak(before.First, now, reason, time.GetElapsedTime(before.First, now) >= Limit);
        if (_streaks.TryUpdate((group, isWrite), after, before) && after.IsLong && !before.IsLong)
            LogUnserved(Describe(group, isWrite, reason));
    }

    private static string Describe(string group, bool isWrite, string reason) =>
        $"No silo serves the {(isWrite ? "writes" : "reads")} of this process for group '{group}'. {reason}";

    private bool IsRecent(Streak streak) => time.GetElapsedTime(streak.Last) < ForgetAfter;

    [LoggerMessage(Level = LogLevel.Warning, Message = "{Problem}")]
    private partial void LogUnserved(string problem);

    /// <summary>Failures without a success between them.</summary>
    private sealed record Streak(long First, long Last, string Reason, bool IsLong);
}
