using Orleans.Replication.Lifecycle;
using Orleans.Replication.Model;
using Orleans.Runtime;

namespace Orleans.Replication.Providers.StateRules.Triggers;

/// <summary>
/// Remembers when the replicas of this silo had which version. A condition stores no time, so only the version of an entry
/// shows since when its state is due. Older marks are thinned out, so a year needs fewer than 300 for each group.
/// </summary>
/// <remarks>Only a silo that declares a trigger keeps marks. Thread-safe.</remarks>
internal sealed class VersionTimes(IReplicationHost host, DeclaredRules own, LifecycleLoops loops, [SiloClock] TimeProvider time)
    : ILifecycleParticipant<ISiloLifecycle>
{
    /// <summary>An age is known to this fraction of itself.</summary>
    private const int Precision = 8;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private Dictionary<string, List<Mark>> _marks = [];

    public void Participate(ISiloLifecycle lifecycle)
    {
        if (own.Triggers.Length > 0)
            loops.Subscribe(lifecycle, "times of versions", ReplicationStages.Accepted, RunAsync);
    }

    /// <summary>Returns a lower limit for the age of a version. It is never above the time for which this silo has run.</summary>
    /// <returns>Null if this silo has no replica of the group.</returns>
    public TimeSpan? AgeOf(string group, long version)
    {
        lock (_lock)
        {
            if (_marks.GetValueOrDefault(group) is not { } marks)
                return null;
            return marks.Find(mark => mark.Version >= version) is { } first ? time.GetElapsedTime(first.Timestamp) : TimeSpan.Zero;
        }
    }

    private async Task RunAsync(CancellationToken stopping)
    {
        for (; ; await Task.Delay(Interval, time, stopping).ConfigureAwait(false))
        {
            var versions = host.Groups.Select(group => (group.Name, Version: group.Started?.State.Position.Commands ?? 0)).ToList();
            lock (_lock)
                _marks = versions.ToDictionary(one => one.Name, one => Add(_marks.GetValueOrDefault(one.Name) ?? [], one.Version));
        }
    }

    private List<Mark> Add(List<Mark> marks, long version)
    {
        if (marks is [.., var last] && last.Version >= version)
            return marks;
        var now = time.GetTimestamp();
        marks.Add(new(version, now));
        for (var i = marks.Count - 2; i > 0; i--)
        {
            var gap = marks[i + 1].Timestamp - marks[i - 1].Timestamp;
            if (gap < (now - marks[i + 1].Timestamp) / Precision)
                marks.RemoveAt(i);
        }

        return marks;
    }

    private sealed record Mark(long Version, long Timestamp);
}
