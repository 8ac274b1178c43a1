using System.Diagnostics;

namespace Orleans.Replication.Raft.Diagnostics;

/// <summary>
/// Splits the time of each log entry on the leader into stages, and keeps their moving averages. All times are timestamps of
/// <see cref="Stopwatch"/>. The clock is read a few times for each entry, and not for each command.
/// </summary>
internal sealed class WriteStages
{
    /// <summary>The averages cover about this many entries.</summary>
    private const int Window = 100;

    private readonly Lock _gate = new();
    private readonly double[] _means = new double[Names.Count];
    private int _entries;
    private long _endedAt;

    /// <summary>The one command in the queue whose waiting time is measured.</summary>
    private Probe? _probe;
    private long _probeQueuedAt;
    private double _queueSeconds;
    private long _flushedAt;
    private long _committedAt;

    /// <summary>The leader flushes while it sends. So <c>network</c> is only the further wait for a majority, with the disks of the others.</summary>
    public static IReadOnlyList<string> Names { get; } = ["queue", "operation", "flush", "network", "apply"];

    /// <summary>Call this before a command enters the leader's queue.</summary>
    public void Queued(object command)
    {
        if (Volatile.Read(ref _probe) is null)
            Interlocked.CompareExchange(ref _probe, new(command, Stopwatch.GetTimestamp()), null);
    }

    /// <summary>Call this for each command that leaves the queue.</summary>
    public void Taken(object command)
    {
        if (Volatile.Read(ref _probe) is not { } probe || !ReferenceEquals(probe.Command, command))
            return;
        _probeQueuedAt = probe.QueuedAt;
        Volatile.Write(ref _probe, null);
    }

    public void Committing(long flushedAt) => Committing(flushedAt, Stopwatch.GetTimestamp());

    public void Committing(long flushedAt, long now)
    {
        lock (_gate)
            (_flushedAt, _committedAt) = (flushedAt, now);
    }

    /// <summary>Ends an entry, and returns the seconds of its stages.</summary>
    /// <returns>False if this leader has not committed the entry.</returns>
    public bool TryEnd(long gathered, long appended, long now, Span<double> seconds)
    {
        lock (_gate)
        {
            // Under a backlog, not every entry has a measured command. Then the last measurement stays valid.
            if (_probeQueuedAt != 0)
                (_queueSeconds, _probeQueuedAt) = (Between(_probeQueuedAt, gathered), 0);
            if (_committedAt < appended)
                return false;
            var flushed = Math.Clamp(_flushedAt, appended, _committedAt);
            seconds[0] = _queueSeconds;
            seconds[1] = Between(gathered, appended);
            seconds[2] = Between(appended, flushed);
            seconds[3] = Between(flushed, _committedAt);
            seconds[4] = Between(_committedAt, now);
            (_entries, _endedAt) = (Math.Min(_entries + 1, Window), now);
            for (var i = 0; i < _means.Length; i++)
                _means[i] += (seconds[i] - _means[i]) / _entries;
            return true;
        }
    }

    /// <returns>The average seconds of each stage; empty if no entry has ended within <paramref name="maxAge"/>.</returns>
    public double[] Read(TimeSpan maxAge)
    {
        lock (_gate)
            return _entries > 0 && Stopwatch.GetElapsedTime(_endedAt) <= maxAge ? [.. _means] : [];
    }

    private static double Between(long from, long to) => Math.Max(0, to - from) / (double)Stopwatch.Frequency;

    private sealed record Probe(object Command, long QueuedAt);
}
