using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Orleans.Replication.Cluster.Administration;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Hosting.Health;
using Orleans.Replication.Raft.Diagnostics;

namespace Orleans.Hosting;

public static partial class RaftReplicationExtensions
{
    /// <summary>
    /// Adds health checks. They also work in silos and clients without replicas.
    /// <c>raft-replication-live</c>, tagged <c>live</c>, fails when a replica is out of service and only a restart or a repair can help.
    /// <c>raft-replication-disk</c>, tagged <c>live</c> and <c>ready</c>, fails while a flush on this silo's own disk has hung for
    /// <see cref="Configuration.RaftReplicationOptions.DiskStallTimeout"/>.
    /// <c>raft-replication-progress</c>, tagged <c>progress</c>, fails while a group commits nothing although writes wait.
    /// <c>raft-replication-reach</c>, tagged <c>reach</c>, is degraded while this process cannot use a group or shard through
    /// other silos, or cannot call an active silo. It asks all silos.
    /// <c>raft-replication-threads</c>, tagged <c>threads</c>, is degraded while the thread pool is starved, which causes elections.
    /// <c>raft-replication-serving</c>, tagged <c>ready</c>, fails until the silo serves grain calls.
    /// <c>raft-replication-ready</c>, tagged <c>ready</c>, fails while a replica knows no leader, has many committed entries to apply, or is new and a lost voter is not replaced yet.
    /// <c>raft-replication-equal</c>, tagged <c>equal</c>, fails while the members of a group have different states and no majority has the same state.
    /// <c>raft-replication-catalog</c>, tagged <c>catalog</c>, fails while this silo contradicts the catalog, and is
    /// degraded while it has data that no silo claims.
    /// <c>raft-replication-stores</c>, tagged <c>stores</c>, is degraded until each move from or to another store is complete.
    /// It sends requests only if there is such a move.
    /// <c>raft-replication-streams</c>, tagged <c>streams</c>, is degraded while events are old or wait for an absent grain class,
    /// and after events were skipped. It asks all silos with a stream provider.
    /// <c>raft-replication-backups</c>, tagged <c>backups</c>, fails while the last good scheduled backup is too old, and is degraded
    /// after a failed one.
    /// <c>raft-replication-clocks</c>, tagged <c>clocks</c>, is degraded while the clock of this silo, or the time of a group, differs much from the clocks of a majority.
    /// <c>raft-replication-shards</c>, tagged <c>shards</c>, fails while a shard has no leader, and is degraded while a shard has fewer replicas than it should. It asks all silos, and names the shards.
    /// <c>raft-replication-settings</c>, tagged <c>settings</c>, is degraded while the process has settings that a new cluster would refuse,
    /// or options that must be the same have differed between the silos for 15 minutes.
    /// <c>raft-replication-identity</c>, tagged <c>identity</c>, fails while this silo has a folder that the cluster does
    /// not use, or meets another cluster with the same name.
    /// <c>raft-replication-tasks</c>, tagged <c>tasks</c>, fails while a background task has failed within about a minute.
    /// </summary>
    /// <remarks>
    /// A starting silo waits for a majority, and ASP.NET Core starts the web server after the silo. Call <see cref="StartWebServerFirst"/> too, so that the health
    /// endpoints answer while the silo waits.
    /// </remarks>
    /// <param name="builder">The health checks of the host that runs the silo or client.</param>
    /// <param name="failureStatus">The status that a failed check reports. Default: unhealthy. <c>raft-replication-clocks</c> always reports degraded.</param>
    public static IHealthChecksBuilder AddRaftReplicationHealthChecks(this IHealthChecksBuilder builder, HealthStatus failureStatus = HealthStatus.Unhealthy)
    {
        ArgumentNullException.ThrowIfNull(builder);
        return builder
            .AddCheck<SiloServesCheck>("raft-replication-serving", failureStatus, ["ready"])
            .AddCheck<ReachCheck>("raft-replication-reach", HealthStatus.Degraded, ["reach"])
            .AddCheck<BackupsCheck>("raft-replication-backups", failureStatus, ["backups"])
            .AddCheck<CatalogHealthCheck>("raft-replication-catalog", failureStatus, ["catalog"])
            .AddCheck<StoreMovesCheck>("raft-replication-stores", failureStatus, ["stores"])
            .AddCheck<StreamsCheck>("raft-replication-streams", HealthStatus.Degraded, ["streams"])
            .AddReplicaCheck("raft-replication-live", failureStatus, "live", (manager, _) => new ReplicaProblemsCheck(manager, ReplicaProblemsCheck.Fault))
            .AddStallCheck("raft-replication-disk", failureStatus, ["live", "ready"], watch => watch.Disk?.Problem)
            .AddStallCheck("raft-replication-progress", failureStatus, ["progress"], watch => watch.Progress.Problem)
            .AddStallCheck("raft-replication-threads", HealthStatus.Degraded, ["threads"], watch => watch.Pool?.Problem)
            .AddReplicaCheck("raft-replication-ready", failureStatus, "ready", (manager, services) => ActivatorUtilities.CreateInstance<ReplicasReadyCheck>(services, manager))
            .AddReplicaCheck("raft-replication-equal", failureStatus, "equal", (manager, _) => new ReplicaProblemsCheck(manager, ReplicaProblemsCheck.Divergence))
            .AddReplicaCheck("raft-replication-clocks", HealthStatus.Degraded, "clocks", (manager, _) => new ReplicaProblemsCheck(manager, ReplicaProblemsCheck.Clock))
            .Add(new HealthCheckRegistration(
                "raft-replication-settings",
                services => new StallCheck(
                    Loops.Join([.. services.GetService<SettingDoubts>()?.All ?? [], services.GetService<SameSettings>()?.Problem])),
                HealthStatus.Degraded,
                ["settings"]))
            .AddReplicaCheck("raft-replication-identity", failureStatus, "identity", (_, services) =>
                new StallCheck(Loops.Join(services.GetService<GroupIdentities>()?.Alarms ?? [])))
            .AddCheck<FailedTasksCheck>("raft-replication-tasks", failureStatus, ["tasks"])
            .AddReplicaCheck("raft-replication-shards", failureStatus, "shards", (_, services) => ActivatorUtilities.CreateInstance<ShardsCheck>(services));
    }

    /// <summary>Adds a check of the replicas in this process. It is healthy in a process without replicas.</summary>
    private static IHealthChecksBuilder AddReplicaCheck(
        this IHealthChecksBuilder builder, string name, HealthStatus failureStatus, string tag, Func<ReplicationManager, IServiceProvider, IHealthCheck> create) =>
        builder.Add(new HealthCheckRegistration(
            name, services => services.GetService<ReplicationManager>() is { } manager ? create(manager, services) : new NoReplicasCheck(), failureStatus, [tag]));

    private static IHealthChecksBuilder AddStallCheck(
        this IHealthChecksBuilder builder, string name, HealthStatus failureStatus, string[] tags, Func<StallWatch, string?> problemOf) =>
        builder.Add(new HealthCheckRegistration(
            name,
            services => services.GetService<StallWatch>() is { } watch ? new StallCheck(problemOf(watch)) : new NoReplicasCheck(),
            failureStatus,
            tags));

    private sealed class NoReplicasCheck : IHealthCheck
    {
        public Task<HealthCheckResult> CheckHealthAsync(HealthCheckContext context, CancellationToken cancellationToken = default) =>
            Task.FromResult(HealthCheckResult.Healthy("This process has no replica."));
    }
}
