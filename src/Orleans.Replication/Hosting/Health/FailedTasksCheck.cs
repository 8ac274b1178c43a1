using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Raft.Diagnostics;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Fails while a background task of the silo, or of one of its replicas, has failed. This is not part of liveness: the task
/// starts again by itself, and the cause may be another silo.
/// </summary>
internal sealed class FailedTasksCheck(LifecycleLoops? silo = null, ReplicationManager? manager = null) : IHealthCheck
{
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default) =>
        Task.FromResult(Loops.Join(silo?.Problem, OfReplicas()) is { } problem
            ? new HealthCheckResult(context.Registration.FailureStatus, problem)
            : HealthCheckResult.Healthy());

    private string? OfReplicas()
    {
        try
        {
            return manager is null ? null : Loops.Join(manager.GetStatus().Select(group => group.FailedTasks));
        }
        catch (ReplicationUnavailableException)
        {
            // The silo is starting or stopping.
            return null;
        }
    }
}
