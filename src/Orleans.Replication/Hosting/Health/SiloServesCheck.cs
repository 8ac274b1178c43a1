using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Groups.States;
using Orleans.Replication.Providers.Clustering.Membership;
using Orleans.Runtime;

namespace Orleans.Replication.Hosting.Health;

/// <summary>The lifecycle of a standby that stays out of Orleans, and so never becomes active there.</summary>
internal interface IReplicasOnly
{
    /// <summary>True from the end of the start to the beginning of the stop.</summary>
    bool IsRunning { get; }
}

/// <summary>Readiness: this silo is an active member of its cluster, so it serves grain calls. In a client, the check is always healthy.</summary>
internal sealed class SiloServesCheck(
    ISiloStatusOracle? silo = null, JoinWait? join = null, ISiloLifecycleSubject? lifecycle = null, IBuildGate? build = null)
    : IHealthCheck
{
    public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default) => Task.FromResult(silo?.CurrentStatus switch
    {
        _ when lifecycle is IReplicasOnly { IsRunning: true } => HealthCheckResult.Healthy(),
        SiloStatus.Active when build?.HasDeferredStates == true => new HealthCheckResult(
            context.Registration.FailureStatus, "The silo is starting. It compares its state contracts after the startup tasks."),
        null or SiloStatus.Active => HealthCheckResult.Healthy(),
        SiloStatus.Joining when join?.Reason is { } reason =>
            new HealthCheckResult(context.Registration.FailureStatus, $"The silo is starting. {reason}"),
        SiloStatus.None or SiloStatus.Created or SiloStatus.Joining =>
            new HealthCheckResult(context.Registration.FailureStatus, "The silo is starting. It serves grain calls when its groups have a leader, and when it has joined the cluster."),
        var status => new HealthCheckResult(context.Registration.FailureStatus, $"The silo is stopping ({status})."),
    });
}
