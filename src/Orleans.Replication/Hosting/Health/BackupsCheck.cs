using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Cluster.Backups.Schedule;

namespace Orleans.Replication.Hosting.Health;

/// <summary>Fails while the last good scheduled backup is too old, and is degraded while the backups have another problem.</summary>
internal sealed class BackupsCheck(BackupStatusReader? backups = null) : IHealthCheck
{
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default) =>
        Task.FromResult(backups?.Read() switch
        {
            null or { NextTicks: 0 } => HealthCheckResult.Healthy("This process has no scheduled backups."),
            { IsOverdue: true } status => new HealthCheckResult(context.Registration.FailureStatus, string.Join(' ', status.Problems)),
            { Problems.Count: > 0 } status => HealthCheckResult.Degraded(string.Join(' ', status.Problems)),
            { Last: { } last } => HealthCheckResult.Healthy($"The last good backup is {last.Name}."),
            _ => HealthCheckResult.Healthy("The first backup is due."),
        });
}
