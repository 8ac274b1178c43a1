using Orleans.Replication.Cluster.Identity;

namespace Orleans.Replication.Cluster.Discovery;

/// <summary>Decides which of two clusters with one name and one secret stops. In doubt, neither does (SAFETY 18).</summary>
internal static class RivalRules
{
    /// <summary>Smaller differences between clocks are ignored, so that all silos compare the same two times.</summary>
    private static readonly TimeSpan ClockTolerance = TimeSpan.FromSeconds(2);

    /// <summary>The error of <see cref="GroupIdentity.RunTime"/> in a young cluster.</summary>
    private static readonly TimeSpan RunTimeTolerance = TimeSpan.FromMinutes(1);

    /// <summary>True if this silo's cluster must stop serving because of another one.</summary>
    /// <remarks>The rest of a former cluster has no leader. It must not stop the cluster that was restored in its place.</remarks>
    public static bool MustStop(ClusterReport own, ClusterReport other) => other.Serves && IsLater(own, other);

    /// <summary>True if a cluster was certainly founded, restored or recovered after another one.</summary>
    public static bool IsLater(ClusterReport one, ClusterReport other)
    {
        if (one.Incarnation == other.Incarnation || other.Former.Contains(one.Incarnation))
            return false;
        if (one.Former.Contains(other.Incarnation))
            return true;

        // The date of a founding may come from a wrong clock. So the cluster that has clearly run for longer never stops,
        // whatever the dates say.
        if (one.RunTicks - other.RunTicks > RunTimeTolerance.Ticks)
            return false;

        // An older release stores no date. A cluster that it has founded counts as older; one that it has restored may be a copy.
        if (one.SinceTicks == 0 || other.SinceTicks == 0)
            return one.SinceTicks != 0 && other.Founded;

        // Compare the ages, each by its own clock. So a clock that was always wrong does not matter.
        var offset = one.NowTicks - other.NowTicks;
        return StartOf(one) > StartOf(other) + (Math.Abs(offset) > ClockTolerance.Ticks ? offset : 0);
    }

    /// <summary>A cluster is at least as old as its run time, also after its clock was set back.</summary>
    private static long StartOf(ClusterReport cluster) =>
        Math.Min(cluster.SinceTicks, cluster.NowTicks - cluster.RunTicks + RunTimeTolerance.Ticks);
}
