using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Cluster.Migrations;

namespace Orleans.Replication.Hosting.Health;

/// <summary>Is degraded until each move from or to another store is complete. Fails if this silo lacks the setting of a move in too early.</summary>
internal sealed class MigrationsCheck(StoreMigrations? moves = null) : IHealthCheck
{
    public async Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default)
    {
        if (moves?.Abandoned.FirstOrDefault() is { } abandoned)
            return new(context.Registration.FailureStatus, abandoned.MissingSetting);
        try
        {
            var all = moves is null ? [] : await moves.GetStatusAsync(cancellationToken).ConfigureAwait(false);
            return new(
                all.All(move => move.Phase == StoreMovePhase.Complete) ? HealthStatus.Healthy : HealthStatus.Degraded,
                all.Count == 0 ? null : string.Join(' ', all.Select(move => $"{move.Name}: {move.Summary}")));
        }
        catch (ReplicationUnavailableException)
        {
            return HealthCheckResult.Degraded($"{Alarm.NoResult}: the silo is starting, or reaches no leader.");
        }
        catch (ReplicationException error)
        {
            return HealthCheckResult.Degraded(error.Message);
        }
    }
}
