using System.Diagnostics.Metrics;
using Microsoft.Extensions.Hosting;
using Orleans.Replication.Cluster.Messages;
using Orleans.Replication.Raft;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// The metric of the health checks that have no other. Each measurement runs them, so they cost nothing without a listener.
/// A measurement cannot wait: the result of a check that asks other silos appears in the next one.
/// </summary>
internal sealed class AlarmGauge(IServiceProvider services, TimeProvider time) : IHostedLifecycleService, IDisposable
{
    public const string Name = "orleans.replication.alarm";

    private readonly Meter _meter = new(new MeterOptions("Orleans.Replication") { Scope = services });
    private readonly Lock _lock = new();
    private readonly Dictionary<string, (Task<CheckProblem?> Finding, int Level)> _checks = [];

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

    /// <returns>Null while the check runs.</returns>
    private static int? LevelOf(Task<CheckProblem?>? finding) => finding is { IsCompletedSuccessfully: true }
        ? finding.Result switch { null => 0, { IsFailure: false } => 1, _ => 2 }
        : null;

    private List<Measurement<int>> Measure()
    {
        // Only one silo asks all others about the cluster.
        var leads = Alarm.GroupsOf(services).Any(group => group is { Name: ReplicationGroups.Default, Role: RaftRole.Leader });
        lock (_lock)
            return [.. Alarms.All.Where(alarm => alarm.HasGauge && (leads || !alarm.IsOfCluster)).Select(Measure)];
    }

    private Measurement<int> Measure(Alarm alarm)
    {
        var (finding, level) = _checks.GetValueOrDefault(alarm.Name);
        if (finding is null or { IsCompleted: true })
        {
            level = LevelOf(finding) ?? level;
            finding = alarm.FindAsync(services, time, CancellationToken.None);
            level = LevelOf(finding) ?? level;
            _checks[alarm.Name] = (finding, level);
        }

        return new(level, KeyValuePair.Create<string, object?>("check", alarm.Name));
    }
}
