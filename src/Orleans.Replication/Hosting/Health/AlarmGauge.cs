using System.Diagnostics.Metrics;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// The metric of the health checks that have no other. Each measurement runs them, so they cost nothing without a listener.
/// A measurement cannot wait: the result of a check that asks other silos appears in the next one.
/// </summary>
internal sealed class AlarmGauge(IServiceProvider services) : IHostedLifecycleService, IDisposable
{
    public const string Name = "orleans.replication.alarm";

    private readonly Meter _meter = new(new MeterOptions("Orleans.Replication") { Scope = services });
    private readonly List<(Alarm Alarm, CheckRunner Runner)> _checks =
        [.. Alarms.All.Where(alarm => alarm.HasGauge).Select(alarm => (alarm, alarm.CreateRunner(services)))];

    /// <summary>Starts before the silo, whose start may wait for a majority.</summary>
    public Task StartingAsync(CancellationToken cancellationToken)
    {
        _meter.CreateObservableGauge(Name, Measure, description: "The result of a health check: 0 healthy, 1 degraded, 2 failed.");
        return Task.CompletedTask;
    }

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken)
    {
        Dispose();
        return Task.CompletedTask;
    }

    public void Dispose() => _meter.Dispose();

    /// <summary>A check that has thrown has no result, so it is only degraded.</summary>
    private static int LevelOf(Alarm alarm, HealthCheckResult? result) => result switch
    {
        null or { Status: HealthStatus.Healthy } => 0,
        { Status: HealthStatus.Unhealthy, Exception: null } when alarm.IsFailure => 2,
        _ => 1,
    };

    private List<Measurement<int>> Measure()
    {
        // Only one silo asks all others about the cluster.
        var leads = Alarm.GroupsOf(services).Any(group => group is { Name: ReplicationGroups.Default, Role: RaftRole.Leader });
        return
        [
            .. from check in _checks
               where leads || !check.Alarm.IsOfCluster
               select new Measurement<int>(
                   LevelOf(check.Alarm, check.Runner.Peek()), KeyValuePair.Create<string, object?>("check", check.Alarm.Name)),
        ];
    }
}
