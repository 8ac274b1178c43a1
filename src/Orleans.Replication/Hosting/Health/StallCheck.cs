using Microsoft.Extensions.Diagnostics.HealthChecks;

namespace Orleans.Replication.Hosting.Health;

/// <summary>Fails while the <see cref="StallWatch"/> reports a problem of one kind.</summary>
/// <param name="problem">The problem; null if there is none.</param>
internal sealed class StallCheck(string? problem) : IHealthCheck
{
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default) =>
        Task.FromResult(problem is null ? HealthCheckResult.Healthy() : new HealthCheckResult(context.Registration.FailureStatus, problem));
}
