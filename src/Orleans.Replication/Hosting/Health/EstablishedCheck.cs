using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// "Has been ready, and is live": for a platform with one probe, which both paces its rollouts and replaces a process that
/// fails. A silo that has lost its majority is not ready, but may have the last copy of the data. So readiness counts only
/// until a probe has found it.
/// </summary>
/// <param name="ready">The checks with the tag <c>ready</c>.</param>
/// <param name="live">The checks with the tag <c>live</c>.</param>
internal sealed class EstablishedCheck(IReadOnlyList<IHealthCheck> ready, IReadOnlyList<IHealthCheck> live) : IHealthCheck
{
    public const string Name = "established";

    private volatile bool _hasBeenReady;

    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (!_hasBeenReady && await FindFailureAsync(ready, context, cancellationToken).ConfigureAwait(false) is { } unready)
            return unready;
        _hasBeenReady = true;
        return await FindFailureAsync(live, context, cancellationToken).ConfigureAwait(false) ?? HealthCheckResult.Healthy();
    }

    private static async Task<HealthCheckResult?> FindFailureAsync(
        IReadOnlyList<IHealthCheck> checks, HealthCheckContext context, CancellationToken cancellationToken)
    {
        foreach (var check in checks)
        {
            var result = await check.CheckHealthAsync(context, cancellationToken).ConfigureAwait(false);
            if (result.Status == HealthStatus.Unhealthy)
                return result;
        }

        return null;
    }
}
