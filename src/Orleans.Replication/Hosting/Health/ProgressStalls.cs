using Microsoft.Extensions.Logging;

namespace Orleans.Replication.Hosting.Health;

/// <summary>The writes to a group at one moment, as this silo sees them.</summary>
/// <param name="Group">The name of the group.</param>
/// <param name="Committed">A number that changes whenever a write was committed. An election does not change it.</param>
/// <param name="AreWaiting">True if writes wait.</param>
/// <param name="Limit">How long writes may wait while none is committed.</param>
internal readonly record struct WriteSample(string Group, long Committed, bool AreWaiting, TimeSpan Limit);

/// <summary>
/// Finds the groups that commit nothing although writes wait. The waiting times since the last commit add up, because callers
/// give up and try again. It counts its own checks instead of reading a clock, so a pause of this process does not count.
/// </summary>
internal sealed partial class ProgressStalls(ILogger logger)
{
    /// <summary>A group is idle when no write has waited for this time.</summary>
    private static readonly TimeSpan IdleAfter = TimeSpan.FromSeconds(30);

    private Dictionary<string, (long Committed, TimeSpan Waited, TimeSpan Idle)> _groups = [];
    private volatile string[] _stalled = [];

    /// <summary>The names of the stalled groups.</summary>
    public IReadOnlyList<string> Stalled => _stalled;

    /// <summary>Describes the stalls; null if there are none.</summary>
    public string? Problem => _stalled is { Length: > 0 } stalled
        ? $"Writes wait, but this silo sees none committed in {string.Join(", ", stalled.Select(group => $"group '{group}'"))}."
        : null;

    /// <summary>Checks all groups. Called every <see cref="StallWatch.Interval"/>.</summary>
    public void Check(IReadOnlyCollection<WriteSample> samples)
    {
        _groups = samples.ToDictionary(sample => sample.Group, Count);
        string[] stalled = [.. samples.Where(sample => _groups[sample.Group].Waited >= sample.Limit).Select(sample => sample.Group)];
        foreach (var group in stalled.Except(_stalled))
            LogStalled(group, _groups[group].Waited);
        foreach (var group in _stalled.Except(stalled))
            LogEnded(group);
        _stalled = stalled;
    }

    private (long Committed, TimeSpan Waited, TimeSpan Idle) Count(WriteSample sample)
    {
        if (!_groups.TryGetValue(sample.Group, out var before) || before.Committed != sample.Committed || before.Idle >= IdleAfter)
            before = default;
        return sample.AreWaiting
            ? (sample.Committed, before.Waited + StallWatch.Interval, TimeSpan.Zero)
            : (sample.Committed, before.Waited, before.Idle + StallWatch.Interval);
    }

    [LoggerMessage(
        Level = LogLevel.Error,
        Message = "Writes to group '{Group}' have waited for {Time}, and this silo has seen none committed. Check that a majority of its "
            + "voters runs, and their disks and links.")]
    private partial void LogStalled(string group, TimeSpan time);

    [LoggerMessage(Level = LogLevel.Information, Message = "Group '{Group}' commits writes again, or none is waiting any more.")]
    private partial void LogEnded(string group);
}
