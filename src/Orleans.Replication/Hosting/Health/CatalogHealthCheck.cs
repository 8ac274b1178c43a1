using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Cluster.Catalog;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// Fails while this silo contradicts the catalog, and is degraded while it has data that no silo claims. The silo still serves
/// all other data, so this is not part of liveness or readiness.
/// </summary>
internal sealed class CatalogHealthCheck(CatalogWatch? watch = null) : IHealthCheck
{
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default) =>
        Task.FromResult(watch switch
        {
            { Conflicts: [_, ..] conflicts } => new HealthCheckResult(context.Registration.FailureStatus, string.Join(' ', conflicts)),
            { Unclaimed: [_, ..] unclaimed } => HealthCheckResult.Degraded(string.Join(' ', unclaimed)),
            _ => HealthCheckResult.Healthy(),
        });
}
