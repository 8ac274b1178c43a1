using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Cluster.Shards;
using Orleans.Replication.Groups;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// The shards of the whole cluster: fails while a shard has no leader, and is degraded while one has fewer replicas than it should. Asks every silo, for two seconds at most. A restart of this silo does not
/// help, so this is not part of liveness or readiness.
/// </summary>
internal sealed class ShardsCheck(ShardBalancer shards, KnownSets sets) : IHealthCheck
{
    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (sets.All.Count == 0)
            return HealthCheckResult.Healthy("There are no shard sets.");
        try
        {
            var states = (await shards.DescribeAsync(cancellationToken).ConfigureAwait(false)).Shards.ToLookup(shard => shard.State, shard => shard.Name, StringComparer.Ordinal);
            var description = string.Join(' ', states.Where(state => state.Key != ShardStates.Ok).Select(state => $"Shards with the state '{state.Key}': {string.Join(", ", state)}."));
            return states.Contains(ShardStates.WithoutLeader) ? new HealthCheckResult(context.Registration.FailureStatus, description)
                : states.Contains(ShardStates.UnderReplicated) || states.Contains(ShardStates.New) ? HealthCheckResult.Degraded(description)
                : HealthCheckResult.Healthy(description);
        }
        catch (ReplicationUnavailableException error)
        {
            return HealthCheckResult.Healthy(error.Message);
        }
        catch (RaftException error)
        {
            return new HealthCheckResult(context.Registration.FailureStatus, error.Message);
        }
    }
}
