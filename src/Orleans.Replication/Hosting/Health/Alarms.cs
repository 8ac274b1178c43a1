using Microsoft.Extensions.DependencyInjection;
using Orleans.Replication.Cluster.Discovery;
using Orleans.Replication.Cluster.Identity;
using Orleans.Replication.Cluster.Leaving;
using Orleans.Replication.Cluster.Sites;
using Orleans.Replication.Data;
using Orleans.Replication.Jobs;
using Orleans.Replication.Lifecycle;
using Orleans.Replication.Providers.GrainDirectories;
using Orleans.Replication.Providers.StateRules;
using Orleans.Replication.Raft.Diagnostics;
using Orleans.Runtime;
using static Orleans.Replication.Hosting.Health.Alarm;

namespace Orleans.Replication.Hosting.Health;

/// <summary>
/// All alarms. The health checks, <c>status</c>, the dashboard, <c>docs/alerts.yml</c> and the table in
/// <c>docs/reference/metrics.md</c> derive from this list. <c>AlarmListTests</c> with <c>UPDATE_DOCS=1</c> rewrites the
/// two files.
/// </summary>
/// <remarks>
/// Use the tag <c>live</c> only if a restart helps, and <c>ready</c> only if calls or a rollout must wait. A problem of one
/// silo must not take all others out of service.
/// </remarks>
internal static class Alarms
{
    /// <summary>It has no health check, because programs with such a break have been healthy in all releases.</summary>
    public const string Contracts = "contracts";

    private const bool Fails = true;
    private const bool Warns = false;
    private const string Critical = "critical";
    private const string Warning = "warning";

    public static IReadOnlyList<Alarm> All { get; } =
    [
        new("serving", Fails, "A silo does not serve", "repair/alarms.md#a-silo-is-live-but-not-ready")
        {
            When = "the silo starts or stops",
            Remedy = "Wait for its start or its stop. A starting silo needs a majority of the voters.",
            Check = By<SiloServesCheck>,
            Tags = ["ready"],
        },
        new("reach", Warns, "A group or a silo cannot be reached", "repair/alarms.md#a-group-or-a-silo-cannot-be-reached")
        {
            When = "the process cannot use a group or shard through other silos, or cannot call an active silo. Asks all "
                + "silos",
            Remedy = "Check the network to the named silos in both directions, and the AccessToken.",
            Check = By<ReachCheck>,
        },
        new("live", Fails, "A replica is out of service", "repair/alarms.md#disks-and-data")
        {
            When = "a replica does not come back by itself. Never because of other silos, or of a full or slow disk",
            Remedy = "Read the silo's log, and correct the cause. Then restart the silo, unless its disk was full.",
            Check = OfGroups(group => group is { Fault: { } fault, DiskAlarm: null, IsRecovering: false }
                ? $"Group '{group.Name}' is out of service on this silo: {fault}"
                : null),
            Rules = [new("ReplicaOutOfService", Critical, "1m", "orleans_replication_raft_fault > 0",
                "A replica of {{ $labels.group }}{{ $labels.set }} on {{ $labels.instance }} is out of service.")],
        },
        new("disk", Fails, "A disk hangs", "repair/alarms.md#the-disk-hangs")
        {
            When = "a flush on this silo has hung for `DiskStallTimeout` (20 s)",
            Remedy = "Check the volume and the kernel's log. Stop the silo, so that its grains move.",
            Check = Of<StallWatch>(watch => watch.Disk?.Problem),
            Tags = ["live", "ready"],
            Rules = [new("DiskHangs", Critical, null, "orleans_replication_disk_stalled > 0",
                "A flush on {{ $labels.instance }} hangs.")],
        },
        new("folder", Fails, "A data folder is gone", "repair/alarms.md#the-data-folder-is-gone")
        {
            When = "the data folder, or the folder of a group, was deleted, emptied, moved or replaced while the silo runs",
            Remedy = "Do not restart the silo yet. Put a moved folder back. Otherwise, if other silos have all data, replace this "
                + "one. If they do not, stop the callers and run 'orleans-replication export' at once.",

            // Neither "live" nor "ready": this process may have the last copy of the data, and a restart would lose it.
            Check = Of<FolderWatch>(watch => watch.Problem),
            Rules = [new("DataFolderGone", Critical, null, "orleans_replication_folder_lost > 0",
                "The data folder of {{ $labels.instance }} is gone. A restart loses the data of this silo.")],
        },
        new("writable", Fails, "A disk accepts no writes", "repair/alarms.md#the-disk-is-full")
        {
            When = "a full or failing disk has kept a group out of service for `DiskStallTimeout` (20 s), while a "
                + "majority of its voters works",
            Remedy = "Delete other files on the volume, enlarge it, or repair it. Until then, stop the silo, so that its grains move.",
            Check = By<WritableCheck>,
            Tags = ["live"],
        },
        new("ready", Fails, "A silo is not ready", "repair/alarms.md#a-silo-is-live-but-not-ready")
        {
            When = "a replica is out of service, waits for its peers, knows no leader, has more than 1,000 entries to apply, "
                + "or is new while a lost silo is not replaced",
            Remedy = "Follow the message. Without a leader, check that a majority of the silos runs, and that they reach "
                + "each other. If most disks are lost for good, see docs/repair/lost-majority.md.",
            Check = WithReplicas<ReplicasReadyCheck>,
        },
        new("ready", Warns, "A disk is nearly full", "repair/alarms.md#the-disk-is-nearly-full")
        {
            When = "less than `MinFreeDiskBytes` is free; with `DisposableDataDirectory`, less than 20 %; or no snapshot can be taken",
            Remedy = "Delete data, lower the retention of events, or enlarge the volume. A restart alone frees no space.",
            Rules = [new("DiskNearlyFull", Critical, "1m", "orleans_replication_raft_disk_alarm > 0",
                "A disk of {{ $labels.group }}{{ $labels.set }} is nearly full, or {{ $labels.instance }} cannot take a snapshot.")],
        },
        new("progress", Fails, "Writes are not committed", "repair/alarms.md#a-group-commits-nothing")
        {
            When = "writes to a group or shard have waited for 10 s, and none was committed. The limit rises with "
                + "`ProposalTimeout` and `MaxElectionTimeout`",
            Remedy = "If all silos report it, restore the majority. Otherwise, check this silo's network and disk.",
            Check = Of<StallWatch>(watch => watch.Progress.Problem),
            Rules = [new("NoProgress", Critical, "30s", "orleans_replication_progress_stalled > 0",
                "Writes of {{ $labels.instance }} wait, and none is committed.")],
        },
        new("lease", Warns, "A silo has no activation lease", "repair/alarms.md#a-silo-has-no-activation-lease")
        {
            When = "the grains of a Raft grain directory wait for the lease of their silo",
            Remedy = "If all silos report it, restore the majority of 'default'. Otherwise, check this silo's network.",
            Check = Of(services => services.GetService<SiloLease>() is { HasLapsed: true }
                && services.GetRequiredService<ISiloStatusOracle>().CurrentStatus == SiloStatus.Active
                ? "The activation lease of this silo has lapsed, so its grains of the Raft grain directory wait."
                : null),
            Rules = [new("LeaseLapsed", Critical, "30s", "orleans_replication_lease_lapsed > 0",
                "The grains of the directory on {{ $labels.instance }} wait for its activation lease.")],
        },
        new("equal", Fails, "The data of the silos differs", "repair/alarms.md#the-data-of-the-silos-differs")
        {
            When = "no majority of the voters has the same data",
            Remedy = "Stop the writes. Take 'backup --stale' from each silo, compare them with 'export --from', and restore "
                + "the right one on all silos with --replace. A restart does not help.",
            Check = OfGroups(group => group.Divergence is { } text ? $"Group '{group.Name}': {text}" : null),
            Rules = [new("DataDiffers", Critical, null, "orleans_replication_raft_divergence > 0",
                "The silos have different data in {{ $labels.group }}{{ $labels.set }}.")],
        },
        new("identity", Fails, "Data of another cluster or history", "repair/alarms.md#a-folder-that-the-cluster-does-not-use")
        {
            When = "the silo has a folder that the cluster does not use, or has met another cluster with its name",
            Remedy = "Delete nothing. Follow the message in the silo's log, after you know which data is right.",
            Check = Of<GroupIdentities>(identities => Loops.Join(identities.Alarms)),
            Rules = [new("ForeignData", Critical, "1m", "orleans_replication_identity_alarms > 0",
                "{{ $labels.instance }} has a folder that the cluster does not use, or has met a cluster with the same name.")],
        },
        new("set-aside", Warns, "A silo keeps files from before its removal", "repair/set-aside.md")
        {
            When = "a silo with `DisposableDataDirectory` has set its former files aside, and has not caught up beyond them",
            Remedy = "Do not delete this silo or its disk: the files may be the last copy. If the cluster serves all data, delete "
                + "the named folder. Otherwise, recover from it.",
            Check = Of<SetAsideWatch>(watch => watch.Problem),
        },
        new("shards", Fails, "Shards have no leader", "repair/alarms.md#shards-are-not-available")
        {
            When = "any shard of the cluster has no leader",
            Remedy = "Start the silos with their replicas. 'orleans-replication shards' shows each reason.",
            Check = WithReplicas<ShardsCheck>,
            IsOfCluster = true,
        },
        new("shards", Warns, "Shards lack replicas", "repair/alarms.md#shards-are-not-available")
        {
            When = "a shard is new, or has too few replicas",
            Remedy = "Start the missing silos, and stop no other. 'orleans-replication shards' shows each reason.",
        },
        new("zones", Warns, "A group would not survive the loss of a zone", "repair/alarms.md#a-group-needs-one-zone")
        {
            When = "silos have a `Zone`, and a group or shard has no majority without one of the zones",
            Remedy = "Run silos in three zones, and give each its Zone. The votes then spread by themselves.",
            Check = Of<SiteAlarms>(sites => sites.Zones),
        },
        new("standby", Warns, "A standby lacks data", "repair/alarms.md#a-standby-lacks-data")
        {
            When = "a standby is not connected, or one of its copies is more than 30 s old",
            Remedy = "Start the standby, and check its network and disk. Remove one that is gone for good.",
            Check = Of<SiteAlarms>(sites => sites.Standbys),
        },
        new("catalog", Fails, "Settings and catalog differ", "repair/alarms.md#a-silo-contradicts-the-catalog")
        {
            When = "the silo contradicts the catalog",
            Remedy = "Run 'orleans-replication catalog', and correct the settings or the catalog.",
            Check = By<CatalogHealthCheck>,
            Rules = [new("CatalogConflict", Critical, "1m", "orleans_replication_catalog_conflicts > 0",
                "The settings of {{ $labels.instance }} contradict the catalog.")],
        },
        new("catalog", Warns, "Data is unclaimed", "operate/catalog.md")
        {
            When = "the silo has data that no silo claims",
            Remedy = "Run 'orleans-replication catalog'. "
                + "The silos that use the data may be stopped, or a provider or a grain class may have been renamed.",
            Rules = [new("UnclaimedData", Warning, "15m", "orleans_replication_catalog_unclaimed > 0",
                "{{ $labels.instance }} has data that no silo claims.")],
        },
        new(Contracts, Warns, "A build misreads stored states", "build/changing-classes.md#at-the-start-of-a-silo")
        {
            When = "the build that has started last has a break of a state contract, which nobody has accepted",
            Remedy = "Return to the former build. If the change is deliberate, restart a silo with the setting in the message.",
        },
        new("backups", Fails, "Backups have a problem", "operate/backups.md#watch-them")
        {
            When = "the last good scheduled backup or recovery point is too old; only degraded after failed ones. The rules fit "
                + "a daily schedule, and a point each minute",
            Remedy = "Check that the silos can write to the target, and that it has space.",
            Check = By<BackupsCheck>,
            Rules =
            [
                new("BackupIsOld", Warning, "10m", "min by (job) (orleans_replication_backup_age_seconds) > 26 * 3600",
                    "The last good backup is {{ $value | humanizeDuration }} old."),
                new("RecoveryPointIsOld", Warning, "5m", "min by (job) (orleans_replication_backup_point_age_seconds) > 600",
                    "A recovery would lose the last {{ $value | humanizeDuration }}."),
            ],
        },
        new("stores", Fails, "A move from or to another store is not complete", "adopt/other-stores.md")
        {
            When = "the silo lacks the setting of an unfinished move in; only degraded until all moves are complete",
            Remedy = "Keep its settings. 'orleans-replication stores' shows the progress.",
            Check = By<MigrationsCheck>,
        },
        new("streams", Warns, "Events are not delivered", "repair/alarms.md#events-are-not-delivered")
        {
            When = "events are old, were skipped, or wait for an absent grain class",
            Remedy = "Run 'orleans-replication streams'. Correct a slow or failing subscriber, and rewind it to the skipped "
                + "tokens in the log. Start a silo with an absent class, or release the class.",
            Check = By<StreamsCheck>,
            IsOfCluster = true,

            // The age is 5 minutes and three CheckpointIntervals.
            Rules =
            [
                new("EventsAreOld", Warning, "1m",
                    "max by (job, provider) (orleans_replication_streams_undelivered_age_seconds) > 315",
                    "An event of {{ $labels.provider }} is undelivered for {{ $value | humanizeDuration }}."),
                new("EventsSkipped", Warning, null, "increase(orleans_replication_streams_skipped_total[15m]) > 0",
                    "{{ $labels.instance }} has skipped events of {{ $labels.provider }}."),
                new("SubscriberAbsent", Warning, null,
                    "max by (job, provider) (orleans_replication_streams_absent_classes) > 0",
                    "Events of {{ $labels.provider }} wait for a grain class that no silo has."),
            ],
        },
        new("rules", Warns, "An index, an expiry or a sweep does not work", "repair/alarms.md#an-index-or-an-expiry-does-not-work")
        {
            When = "an index, a trigger or a rule of expiry waits for a silo or a migration; an index has "
                + "skipped a state, or its selector hangs; a trigger is paused, or its calls leave states due; a leader's job on "
                + "data has been stuck for a minute; or a grain keeps a deleted state",
            Remedy = "Run 'orleans-replication indexes' and 'expiry'. Finish the rollout, or correct what the message names.",
            Check = Of(services => Loops.Join(
                services.GetService<DeclaredRules>()?.Running.Problem, services.GetService<LeaderJobs>()?.Problem,
                services.GetService<HeldCopies>()?.Problem)),
        },
        new("tasks", Fails, "A background task has failed", "repair/alarms.md#a-background-task-has-failed")
        {
            When = "a task has failed, and has not run for a minute since",
            Remedy = "Read the exception in the silo's log. The task starts again by itself.",
            Check = Of(services => Loops.Join(
                [services.GetService<LifecycleLoops>()?.Problem, .. GroupsOf(services).Select(group => group.FailedTasks)])),
        },
        new("threads", Warns, "The thread pool is starved", "repair/alarms.md#the-thread-pool-is-starved")
        {
            When = "work waits for a thread long enough to cause elections",
            Remedy = "Remove blocking calls, raise ThreadPoolMinThreads, or add processor time.",
            Check = Of<StallWatch>(watch => watch.Pool?.Problem),
            Rules = [new("ThreadPoolStarved", Warning, "2m", "orleans_replication_threads_starved > 0",
                "The thread pool of {{ $labels.instance }} is starved, which causes elections.")],
        },
        new("clocks", Warns, "A clock is wrong", "repair/alarms.md#wrong-clocks")
        {
            When = "the clock of the silo, or the time of a group, differs from the majority",
            Remedy = "Check the time service of the machine.",
            Check = OfGroups(group => group.Clock is { } text ? $"Group '{group.Name}': {text}" : null),
        },
        new("settings", Warns, "Settings need attention", "repair/alarms.md#settings-and-clocks")
        {
            When = "the process has settings that a new cluster refuses, a secret is a placeholder, a member has another "
                + "`ClusterSecret`, or options have differed between silos for 15 minutes",
            Remedy = "Correct the named settings, and restart the silos one at a time.",
            Check = Of(services => Loops.Join(
            [
                .. services.GetService<SettingDoubts>()?.All ?? [], services.GetService<SameSettings>()?.Problem,
                services.GetService<RivalWatch>()?.OtherSecrets,
            ])),
        },
        new("leader", Fails, "A group has no leader", "repair/alarms.md#a-group-commits-nothing")
        {
            When = "a silo knows no leader, or the dashboard finds none",
            Remedy = "Start the missing silos with their data folders, and never empty a folder to help. If only one silo "
                + "reports it, check its network.",
            Rules = [new("NoLeader", Critical, "30s", "orleans_replication_raft_leader_known == 0",
                "{{ $labels.instance }} knows no leader of {{ $labels.group }}{{ $labels.set }}.")],
        },
        new("silent", Fails, "A silo does not answer", "repair/alarms.md#a-silo-vanished")
        {
            When = "the dashboard gets no answer, or `status` finds a voter without a connection. In Prometheus, alert "
                + "on `up == 0` for your job",
            Remedy = "Start the silo, or check its machine and network. It catches up by itself. Stop no other silo meanwhile.",
        },
        new("relay", Warns, "Silos use a relay", "operate/networks.md#silos-behind-a-nat")
        {
            When = "a silo reaches a peer only through a relay",
            Remedy = "Open the port for peers between these silos. A relay makes writes slower.",
        },
        new("flushes", Warns, "A disk is slow", "operate/sizing.md#sizing")
        {
            When = "the p99 of flushes is above 50 ms",
            Remedy = "Check what else uses the disk, or use a disk with faster flushes.",
            Rules = [new("SlowDisk", Warning, "5m",
                "histogram_quantile(0.99, sum by (job, instance, le) "
                + "(rate(orleans_replication_raft_flush_duration_seconds_bucket[2m]))) > 0.05",
                "The p99 of flushes on {{ $labels.instance }} is {{ $value | humanizeDuration }}.")],
        },
        new("elections", Warns, "Elections are frequent", "operate/sizing.md#longer-time-outs")
        {
            When = "a group has more than ten elections in an hour",
            Remedy = "Look for pauses, overload and lost packets, or set longer time-outs.",

            // One election counts twice: the leader is lost, and a new one is found. Shards change leaders on purpose.
            Rules = [new("FrequentElections", Warning, null,
                "increase(orleans_replication_raft_leader_changes_total{group!=\"\"}[1h]) > 20",
                "{{ $labels.group }} often changes its leader, as seen by {{ $labels.instance }}.")],
        },
        new("lag", Warns, "A silo falls behind", "internals/mechanisms.md#catching-up")
        {
            When = "a silo lacks more than 1,000 log entries, and the number grows",
            Remedy = "Start the silo, or check its disk and its network.",
            Rules = [new("SiloFallsBehind", Warning, "5m",
                "orleans_replication_raft_peer_lag > 1000 and deriv(orleans_replication_raft_peer_lag[5m]) > 0",
                "{{ $labels.peer }} is {{ $value }} log entries behind in {{ $labels.group }}{{ $labels.set }}.")],
        },
        new("busy", Warns, "Writes are refused", "operate/sizing.md#overload")
        {
            When = "a group is overloaded",
            Remedy = "Write less at once. The dashboard shows which stage of a write is slow.",
            Rules = [new("WritesRefused", Warning, "5m",
                "sum by (job, instance) (rate(orleans_replication_raft_proposals_total{outcome=\"busy\"}[2m])) > 0",
                "Writes of {{ $labels.instance }} are refused because of overload.")],
        },
    ];

    /// <summary>The alarms that are health checks.</summary>
    public static IEnumerable<Alarm> Checked => All.Where(alarm => alarm.Check is not null);
}
