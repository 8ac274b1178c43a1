using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Cluster.Administration;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Is degraded while a stream provider has an alarm on any silo. It never fails: one subscriber must not take all silos out of a
/// load balancer.
/// </summary>
internal sealed class StreamsCheck(IStreamAdministration? streams = null) : IHealthCheck
{
    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (streams is null)
            return HealthCheckResult.Healthy("This process delivers no events.");
        var reply = await streams.DescribeAsync(cancellationToken).ConfigureAwait(false);
        var alarms = string.Join('\n', reply.Providers.SelectMany(provider => provider.Alarms));
        return alarms.Length == 0 ? HealthCheckResult.Healthy() : HealthCheckResult.Degraded(alarms);
    }
}
