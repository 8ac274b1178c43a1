# Alerts for Prometheus. Add this file to rule_files. See operations.md.
groups:
  - name: orleans-replication
    rules:
      - alert: ReplicationNoLeader
        expr: orleans_replication_raft_leader_known == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} knows no leader of {{ $labels.group }}{{ $labels.set }}."
          description: "Start the missing silos. If only one silo reports this, check its network."

      - alert: ReplicationReplicaOutOfService
        expr: orleans_replication_raft_fault > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A replica of {{ $labels.group }}{{ $labels.set }} on {{ $labels.instance }} is out of service."
          description: "Read the silo's log, and search docs/alarms.md for the message."

      - alert: ReplicationDataDiffers
        expr: orleans_replication_raft_divergence > 0
        labels: { severity: critical }
        annotations:
          summary: "The silos have different data in {{ $labels.group }}{{ $labels.set }}."
          description: "Keep all data folders, and follow the steps in docs/alarms.md. A restart does not help."

      - alert: ReplicationDiskNearlyFull
        expr: orleans_replication_raft_disk_alarm > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "A disk of {{ $labels.group }}{{ $labels.set }} is nearly full, or {{ $labels.instance }} cannot take a snapshot."
          description: "Delete data, or enlarge the volume. Do not restart the silo."

      - alert: ReplicationDiskHangs
        expr: orleans_replication_disk_stalled > 0
        labels: { severity: critical }
        annotations:
          summary: "A flush on {{ $labels.instance }} hangs."
          description: "Check the volume and the kernel's log. Stop the silo, so that its grains move."

      - alert: ReplicationNoProgress
        expr: orleans_replication_progress_stalled > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "Writes of {{ $labels.instance }} wait, and none is committed."
          description: "If all silos report this, restore the majority. Otherwise, check this silo's network and disk."

      - alert: ReplicationForeignData
        expr: orleans_replication_identity_alarms > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has a folder that the cluster does not use, or has met a cluster with the same name."
          description: "Delete nothing. Read the silo's log, and search docs/alarms.md for the message."

      - alert: ReplicationCatalogConflict
        expr: orleans_replication_catalog_conflicts > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The settings of {{ $labels.instance }} contradict the catalog."
          description: "Run 'orleans-replication catalog', and correct the settings or the catalog."

      # Without a Raft grain directory, the metric does not exist.
      - alert: ReplicationLeaseLapsed
        expr: orleans_replication_lease_lapsed > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "The grains of the directory on {{ $labels.instance }} wait for its activation lease."
          description: "If all silos report this, restore the majority of 'default'. Otherwise, check this silo's network."

      - alert: ReplicationUnclaimedData
        expr: orleans_replication_catalog_unclaimed > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has data that no silo claims."
          description: "Run 'orleans-replication catalog'. A provider or a grain class may have been renamed."

      - alert: ReplicationThreadPoolStarved
        expr: orleans_replication_threads_starved > 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The thread pool of {{ $labels.instance }} is starved, which causes elections."
          description: "Remove blocking calls, raise ThreadPoolMinThreads, or add processor time."

      - alert: ReplicationSlowDisk
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(orleans_replication_raft_flush_duration_seconds_bucket[2m]))) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The p99 of flushes on {{ $labels.instance }} is {{ $value | humanizeDuration }}."
          description: "Check what else uses the disk, or use a disk with faster flushes."

      # One election counts twice: the leader is lost, and a new one is found. Shards change leaders on purpose.
      - alert: ReplicationFrequentElections
        expr: increase(orleans_replication_raft_leader_changes_total{group!=""}[1h]) > 20
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.group }} often changes its leader, as seen by {{ $labels.instance }}."
          description: "Look for pauses, overload and lost packets, or set longer time-outs (docs/operations.md)."

      - alert: ReplicationSiloFallsBehind
        expr: orleans_replication_raft_peer_lag > 1000 and deriv(orleans_replication_raft_peer_lag[5m]) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.peer }} is {{ $value }} log entries behind in {{ $labels.group }}{{ $labels.set }}."
          description: "Start the silo, or check its disk and its network."

      - alert: ReplicationWritesRefused
        expr: sum by (job, instance) (rate(orleans_replication_raft_proposals_total{outcome="busy"}[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Writes of {{ $labels.instance }} are refused because of overload."
          description: "Write less at once. The dashboard shows which stage of a write is slow."

      # Without a stream provider, the next three metrics do not exist. The limit is 5 minutes and three CheckpointIntervals.
      - alert: ReplicationEventsAreOld
        expr: max by (job, provider) (orleans_replication_streams_undelivered_age_seconds) > 315
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "An event of {{ $labels.provider }} is undelivered for {{ $value | humanizeDuration }}."
          description: "Run 'orleans-replication streams'. Look for a slow, failing or absent subscriber."

      - alert: ReplicationEventsSkipped
        expr: increase(orleans_replication_streams_skipped_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has skipped events of {{ $labels.provider }}."
          description: "The silo's log has their streams and tokens. Correct the subscriber, and rewind it."

      - alert: ReplicationSubscriberAbsent
        expr: max by (job, provider) (orleans_replication_streams_absent_classes) > 0
        labels: { severity: warning }
        annotations:
          summary: "Events of {{ $labels.provider }} wait for a grain class that no silo has."
          description: "'orleans-replication streams' names the class. Start a silo with it, or release it."

      # For a daily schedule. Without scheduled backups, the metric does not exist.
      - alert: ReplicationBackupIsOld
        expr: min by (job) (orleans_replication_backup_age_seconds) > 26 * 3600
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The last good backup is {{ $value | humanizeDuration }} old."
          description: "Check that the silos can write to the target, and that it has space."
