using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups.Access;
using Orleans.Replication.Raft.Diagnostics;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Is degraded while this process cannot use a group or shard through other silos, or cannot call an active silo. This is
/// not part of liveness or readiness. One broken silo raises it on all others, and a rollout may be the repair.
/// </summary>
internal sealed class ReachCheck(AccessClient? access = null, ShardReplicas? shards = null, SiloPings? pings = null) : IHealthCheck
{
    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        var silent = pings is null ? null : await pings.FindProblemAsync(cancellationToken).ConfigureAwait(false);
        return Loops.Join([.. access?.Unserved ?? shards?.Unserved ?? [], silent]) is { } problem
            ? HealthCheckResult.Degraded(problem)
            : HealthCheckResult.Healthy();
    }
}
