using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Hosting.Health;

/// <summary>Fails when a group on this silo has a problem of one kind. A starting silo is healthy.</summary>
/// <param name="manager">Knows the status of the groups.</param>
/// <param name="problemOf">Describes the problem of a group; null if it has none.</param>
internal sealed class ReplicaProblemsCheck(ReplicationManager manager, Func<RaftGroupStatus, string?> problemOf) : IHealthCheck
{
    /// <summary>
    /// Liveness: a replica is out of service, and only a restart or a repair can help. A full disk is not such a problem, because a restart does not free space.
    /// Neither is a replica that is being replaced: its peers may have caused that, and on a slow disk it takes long.
    /// </summary>
    public static string? Fault(RaftGroupStatus group) => group is { Fault: { } fault, DiskAlarm: null, IsRecovering: false }
        ? $"Group '{group.Name}' is out of service on this silo: {fault}"
        : null;

    /// <summary>
    /// The members of the group have different states, and no majority has the same state. Only an operator can then decide which state is correct. Neither a restart nor less traffic helps, so
    /// this is not part of liveness or readiness.
    /// </summary>
    public static string? Divergence(RaftGroupStatus group) => group.Divergence is { } divergence ? $"Group '{group.Name}': {divergence}" : null;

    /// <summary>
    /// The clock of this silo, or the time of the group, differs from the clocks of the other silos. A wrong clock does not stop the silo, so this is not part of liveness or readiness.
    /// </summary>
    public static string? Clock(RaftGroupStatus group) => group.Clock is { } clock ? $"Group '{group.Name}': {clock}" : null;

    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        try
        {
            var problems = manager.GetStatus().Select(problemOf).OfType<string>().ToList();
            return Task.FromResult(problems.Count == 0 ? HealthCheckResult.Healthy() : new HealthCheckResult(context.Registration.FailureStatus, string.Join(' ', problems)));
        }
        catch (ReplicationUnavailableException error)
        {
            return Task.FromResult(HealthCheckResult.Healthy(error.Message));
        }
    }
}
