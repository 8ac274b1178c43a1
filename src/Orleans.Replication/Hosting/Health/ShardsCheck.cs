using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Cluster.Messages;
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
    public static IEnumerable<RaisedAlarm> AlarmsOf(IEnumerable<ShardStatus> shards, int maxNames = int.MaxValue) =>
        from shard in shards
        where shard.State is not (ShardStates.Ok or ShardStates.Moving)
        group shard.Name by shard.State into state
        let names = string.Join(", ", state.Take(maxNames)) + (state.Count() > maxNames ? ", …" : "")
        select RaisedAlarm.Of("shards", state.Key == ShardStates.WithoutLeader, $"Shards with the state '{state.Key}': {names}.");

    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (sets.All.Count == 0)
            return HealthCheckResult.Healthy("There are no shard sets.");
        try
        {
            var alarms = AlarmsOf((await shards.DescribeAsync(cancellationToken).ConfigureAwait(false)).Shards).ToList();
            return alarms.Count == 0 ? HealthCheckResult.Healthy() : new(
                alarms.Exists(alarm => alarm.IsFailure) ? context.Registration.FailureStatus : HealthStatus.Degraded,
                string.Join(' ', alarms.Select(alarm => alarm.Text)));
        }
        catch (ReplicationUnavailableException)
        {
            return HealthCheckResult.Healthy(Alarm.Starting);
        }
        catch (RaftException error)
        {
            return new HealthCheckResult(context.Registration.FailureStatus, error.Message);
        }
    }
}
