using Orleans.Replication.Raft.Model;

namespace Orleans.Replication.Raft.Versions;

/// <summary>
/// Measures how long all processes of a cluster have spoken a version. Nothing is stored, because older software would
/// not reset a stored time when the cluster goes back to it. Instead each member takes over the longest time that a peer
/// reports. So the time survives rolling restarts and changes of the leader, and starts again if all members stop.
/// </summary>
internal sealed class UpgradeHold(TimeProvider time)
{
    private volatile Measured? _measured;

    /// <summary>The time so far; null while a process is older, and until all have answered once.</summary>
    public TimeSpan? Held => _measured is { } measured ? measured.Held + time.GetElapsedTime(measured.At) : null;

    /// <summary>Takes in the reports of all processes. A process without an answer does not reset the time.</summary>
    public void Observe(IReadOnlyList<VersionReport> reports, int version)
    {
        var reported = reports.Where(report => report.Speaks == version).Select(report => report.Held).DefaultIfEmpty().Max();
        if (reports.Any(report => report.Speaks < version))
            _measured = null;
        else if (Held is { } held ? reported > held : reported > TimeSpan.Zero || reports.All(report => report.Speaks is not null))
            _measured = new(reported, time.GetTimestamp());
    }

    private sealed record Measured(TimeSpan Held, long At);
}
