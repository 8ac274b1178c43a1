namespace Orleans.Replication.Lifecycle;

/// <summary>The stages of the silo lifecycle (<see cref="ServiceLifecycleStage"/>) in which replication starts and stops.</summary>
internal static class ReplicationStages
{
    /// <summary>
    /// Starts before every component that uses a group, and stops after it. The last of these writes that the silo is dead to the membership table, when stage 2001 stops.
    /// </summary>
    public const int Host = ServiceLifecycleStage.RuntimeInitialize - 1_000;

    /// <summary>
    /// Waits until the replicas have all acknowledged writes. It runs after the silo has joined the membership table, which may need other silos to start. It runs before application services and
    /// calls from other silos can read from the replicas.
    /// </summary>
    public const int CatchUp = ServiceLifecycleStage.ApplicationServices - 1_000;
}
