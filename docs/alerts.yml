# Alerts for Prometheus. Add this file to rule_files. See reference/metrics.md.
# Generated from src/Orleans.Replication/Hosting/Health/Alarms.cs.
groups:
  - name: orleans-replication
    rules:
      - alert: ReplicationCheckServing
        expr: orleans_replication_alarm{check="serving"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: A silo does not serve."
          description: "Wait for its start or its stop. A starting silo needs a majority of the voters. See docs/repair/alarms.md#a-silo-is-live-but-not-ready"

      - alert: ReplicationCheckReach
        expr: orleans_replication_alarm{check="reach"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: A group or a silo cannot be reached."
          description: "Check the network to the named silos in both directions, and the AccessToken. See docs/repair/alarms.md#a-group-or-a-silo-cannot-be-reached"

      - alert: ReplicationReplicaOutOfService
        expr: orleans_replication_raft_fault > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A replica of {{ $labels.group }}{{ $labels.set }} on {{ $labels.instance }} is out of service."
          description: "Read the silo's log, and correct the cause. Then restart the silo, unless its disk was full. See docs/repair/alarms.md#disks-and-data"

      - alert: ReplicationDiskHangs
        expr: orleans_replication_disk_stalled > 0
        labels: { severity: critical }
        annotations:
          summary: "A flush on {{ $labels.instance }} hangs."
          description: "Check the volume and the kernel's log. Stop the silo, so that its grains move. See docs/repair/alarms.md#the-disk-hangs"

      - alert: ReplicationDataFolderGone
        expr: orleans_replication_folder_lost > 0
        labels: { severity: critical }
        annotations:
          summary: "The data folder of {{ $labels.instance }} is gone. A restart loses the data of this silo."
          description: "Do not restart the silo yet. Put a moved folder back. Otherwise, if other silos have all data, replace this one. If they do not, stop the callers and run 'orleans-replication export' at once. See docs/repair/alarms.md#the-data-folder-is-gone"

      - alert: ReplicationCheckWritable
        expr: orleans_replication_alarm{check="writable"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: A disk accepts no writes."
          description: "Delete other files on the volume, enlarge it, or repair it. Until then, stop the silo, so that its grains move. See docs/repair/alarms.md#the-disk-is-full"

      - alert: ReplicationCheckReady
        expr: orleans_replication_alarm{check="ready"} > 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: A silo is not ready."
          description: "Follow the message. Without a leader, check that a majority of the silos runs, and that they reach each other. If most disks are lost for good, see docs/repair/lost-majority.md. See docs/repair/alarms.md#a-silo-is-live-but-not-ready"

      - alert: ReplicationDiskNearlyFull
        expr: orleans_replication_raft_disk_alarm > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A disk of {{ $labels.group }}{{ $labels.set }} is nearly full, or {{ $labels.instance }} cannot take a snapshot."
          description: "Delete data, lower the retention of events, or enlarge the volume. A restart alone frees no space. See docs/repair/alarms.md#the-disk-is-nearly-full"

      - alert: ReplicationNoProgress
        expr: orleans_replication_progress_stalled > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Writes of {{ $labels.instance }} wait, and none is committed."
          description: "If all silos report it, restore the majority. Otherwise, check this silo's network and disk. See docs/repair/alarms.md#a-group-commits-nothing"

      - alert: ReplicationLeaseLapsed
        expr: orleans_replication_lease_lapsed > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The grains of the directory on {{ $labels.instance }} wait for its activation lease."
          description: "If all silos report it, restore the majority of 'default'. Otherwise, check this silo's network. See docs/repair/alarms.md#a-silo-has-no-activation-lease"

      - alert: ReplicationDataDiffers
        expr: orleans_replication_raft_divergence > 0
        labels: { severity: critical }
        annotations:
          summary: "The silos have different data in {{ $labels.group }}{{ $labels.set }}."
          description: "Stop the writes. Take 'backup --stale' from each silo, compare them with 'export --from', and restore the right one on all silos with --replace. A restart does not help. See docs/repair/alarms.md#the-data-of-the-silos-differs"

      - alert: ReplicationForeignData
        expr: orleans_replication_identity_alarms > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a folder that the cluster does not use, or has met a cluster with the same name."
          description: "Delete nothing. Follow the message in the silo's log, after you know which data is right. See docs/repair/alarms.md#a-folder-that-the-cluster-does-not-use"

      - alert: ReplicationCheckSet-Aside
        expr: orleans_replication_alarm{check="set-aside"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: A silo keeps files from before its removal."
          description: "Do not delete this silo or its disk: the files may be the last copy. If the cluster serves all data, delete the named folder. Otherwise, recover from it. See docs/repair/set-aside.md"

      - alert: ReplicationCheckShards
        expr: orleans_replication_alarm{check="shards"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: Shards have no leader, or: Shards lack replicas."
          description: "Start the silos with their replicas. 'orleans-replication shards' shows each reason. See docs/repair/alarms.md#shards-are-not-available"

      - alert: ReplicationCheckZones
        expr: orleans_replication_alarm{check="zones"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: A group would not survive the loss of a zone."
          description: "Run silos in three zones, and give each its Zone. The votes then spread by themselves. See docs/repair/alarms.md#a-group-needs-one-zone"

      - alert: ReplicationCheckStandby
        expr: orleans_replication_alarm{check="standby"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: A standby lacks data."
          description: "Start the standby, and check its network and disk. Remove one that is gone for good. See docs/repair/alarms.md#a-standby-lacks-data"

      - alert: ReplicationCatalogConflict
        expr: orleans_replication_catalog_conflicts > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The settings of {{ $labels.instance }} contradict the catalog."
          description: "Run 'orleans-replication catalog', and correct the settings or the catalog. See docs/repair/alarms.md#a-silo-contradicts-the-catalog"

      - alert: ReplicationUnclaimedData
        expr: orleans_replication_catalog_unclaimed > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has data that no silo claims."
          description: "Run 'orleans-replication catalog'. The silos that use the data may be stopped, or a provider or a grain class may have been renamed. See docs/operate/catalog.md"

      - alert: ReplicationBackupIsOld
        expr: min by (job) (orleans_replication_backup_age_seconds) > 26 * 3600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The last good backup is {{ $value | humanizeDuration }} old."
          description: "Check that the silos can write to the target, and that it has space. See docs/operate/backups.md#watch-them"

      - alert: ReplicationRecoveryPointIsOld
        expr: min by (job) (orleans_replication_backup_point_age_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A recovery would lose the last {{ $value | humanizeDuration }}."
          description: "Check that the silos can write to the target, and that it has space. See docs/operate/backups.md#watch-them"

      - alert: ReplicationCheckStores
        expr: orleans_replication_alarm{check="stores"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: A move from or to another store is not complete."
          description: "Keep its settings. 'orleans-replication stores' shows the progress. See docs/adopt/other-stores.md"

      - alert: ReplicationEventsAreOld
        expr: max by (job, provider) (orleans_replication_streams_undelivered_age_seconds) > 315
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "An event of {{ $labels.provider }} is undelivered for {{ $value | humanizeDuration }}."
          description: "Run 'orleans-replication streams'. Correct a slow or failing subscriber, and rewind it to the skipped tokens in the log. Start a silo with an absent class, or release the class. See docs/repair/alarms.md#events-are-not-delivered"

      - alert: ReplicationEventsSkipped
        expr: increase(orleans_replication_streams_skipped_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has skipped events of {{ $labels.provider }}."
          description: "Run 'orleans-replication streams'. Correct a slow or failing subscriber, and rewind it to the skipped tokens in the log. Start a silo with an absent class, or release the class. See docs/repair/alarms.md#events-are-not-delivered"

      - alert: ReplicationSubscriberAbsent
        expr: max by (job, provider) (orleans_replication_streams_absent_classes) > 0
        labels: { severity: warning }
        annotations:
          summary: "Events of {{ $labels.provider }} wait for a grain class that no silo has."
          description: "Run 'orleans-replication streams'. Correct a slow or failing subscriber, and rewind it to the skipped tokens in the log. Start a silo with an absent class, or release the class. See docs/repair/alarms.md#events-are-not-delivered"

      - alert: ReplicationCheckRules
        expr: orleans_replication_alarm{check="rules"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: An index, an expiry or a sweep does not work."
          description: "Run 'orleans-replication indexes' and 'expiry'. Finish the rollout, or correct what the message names. See docs/repair/alarms.md#an-index-or-an-expiry-does-not-work"

      - alert: ReplicationCheckTasks
        expr: orleans_replication_alarm{check="tasks"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: A background task has failed."
          description: "Read the exception in the silo's log. The task starts again by itself. See docs/repair/alarms.md#a-background-task-has-failed"

      - alert: ReplicationThreadPoolStarved
        expr: orleans_replication_threads_starved > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The thread pool of {{ $labels.instance }} is starved, which causes elections."
          description: "Remove blocking calls, raise ThreadPoolMinThreads, or add processor time. See docs/repair/alarms.md#the-thread-pool-is-starved"

      - alert: ReplicationCheckClocks
        expr: orleans_replication_alarm{check="clocks"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: A clock is wrong."
          description: "Check the time service of the machine. See docs/repair/alarms.md#wrong-clocks"

      - alert: ReplicationCheckSettings
        expr: orleans_replication_alarm{check="settings"} > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }}: Settings need attention."
          description: "Correct the named settings, and restart the silos one at a time. See docs/repair/alarms.md#settings-and-clocks"

      - alert: ReplicationNoLeader
        expr: orleans_replication_raft_leader_known == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} knows no leader of {{ $labels.group }}{{ $labels.set }}."
          description: "Start the missing silos with their data folders, and never empty a folder to help. If only one silo reports it, check its network. See docs/repair/alarms.md#a-group-commits-nothing"

      - alert: ReplicationSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(orleans_replication_raft_flush_duration_seconds_bucket[2m]))) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The p99 of flushes on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          description: "Check what else uses the disk, or use a disk with faster flushes. See docs/operate/sizing.md#sizing"

      - alert: ReplicationFrequentElections
        expr: increase(orleans_replication_raft_leader_changes_total{group!=""}[1h]) > 20
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.group }} often changes its leader, as seen by {{ $labels.instance }}."
          description: "Look for pauses, overload and lost packets, or set longer time-outs. See docs/operate/sizing.md#longer-time-outs"

      - alert: ReplicationSiloFallsBehind
        expr: orleans_replication_raft_peer_lag > 1000 and deriv(orleans_replication_raft_peer_lag[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} is {{ $value }} log entries behind in {{ $labels.group }}{{ $labels.set }}."
          description: "Start the silo, or check its disk and its network. See docs/internals/mechanisms.md#catching-up"

      - alert: ReplicationWritesRefused
        expr: sum by (job, instance) (rate(orleans_replication_raft_proposals_total{outcome="busy"}[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Writes of {{ $labels.instance }} are refused because of overload."
          description: "Write less at once. The dashboard shows which stage of a write is slow. See docs/operate/sizing.md#overload"
