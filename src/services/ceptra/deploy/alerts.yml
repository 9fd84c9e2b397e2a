# Prometheus alerting rules for ceptra itself. clustor's deploy/prometheus/alerts.yml covers disks, elections and nodes that are down.
groups:
  - name: ceptra
    rules:
      - alert: CeptraApplyLag
        expr: ceptra_apply_lag_ms > 200
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: The engine is behind the log. Simplify the rules, or send fewer events.
      - alert: CeptraReplicationLag
        expr: ceptra_replication_lag_ms > 250
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: A follower is behind. Check that its node is running.
      - alert: CeptraEventsLate
        expr: quantile_over_time(0.95, ceptra_ap_event_lateness_ms[5m]) > 5000
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: Events arrive more than 5 s behind the watermark. `ceptra late` lists those that were dropped.
      - alert: CeptraEventsNotCounted
        expr: increase(ceptra_uncounted_events_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.bundle }} did not count some events ({{ $labels.reason }}), so alerts may be missing. See `ceptra status`.'
      - alert: CeptraRuleFailing
        expr: ceptra_rule_failing > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The rule {{ $labels.rule }} of {{ $labels.bundle }} cannot be evaluated or has dropped a match, so alerts are missing. `ceptra status` gives the cause.
      - alert: CeptraSenderBehind
        expr: ceptra_sender_lag_ms > 120000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A sender delays the alerts of {{ $labels.bundle }}. `ceptra status` names it.
      - alert: CeptraStateFull
        expr: ceptra_state_full > 0
        labels: { severity: critical }
        annotations:
          summary: New series and lanes are refused. Raise the setting state_bytes_max.
      - alert: CeptraClockSkew
        expr: ceptra_clock_skew_ms > 5000 or increase(ceptra_ap_late_events_total{reason="FUTURE_SKEW"}[5m]) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The clock of a node or of a sender is wrong. `ceptra status` names a sender. After correcting a node, run `ceptra reset-clock`.
      - alert: CeptraFsyncSlow
        expr: histogram_quantile(0.99, rate(clustor_wal_fsync_latency_ms_bucket[5m])) > 10
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The disk of the log is slow.
      - alert: CeptraCertificateExpiring
        expr: ceptra_security_cert_expiry_ms < 259200000
        labels: { severity: warning }
        annotations:
          summary: The certificate expires within three days. Renew it.
      - alert: CeptraDurabilityFence
        expr: wal_durability_fence_active > 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: The log cannot be written. `clustor why` gives the cause.
      - alert: CeptraHorizonStall
        expr: ceptra_finalized_horizon_stall > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The events of one bundle lag behind. Compare the watermarks in `ceptra status`.
      - alert: CeptraPartitionsNotReady
        expr: ceptra_ready_partitions_ratio < 0.99
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Some partitions are not ready. /readyz gives the reasons.
      - alert: CeptraPlacementFeedStale
        expr: clustor_feed_staleness_ms{feed="placement"} > 30000
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: CEPTRA_CONTROL_PLANE_URL does not answer.
      - alert: CeptraLeaderUnknown
        expr: ceptra_partition_leader_known == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A partition has no leader. Start a majority of its nodes.
      - alert: CeptraCommitStuck
        expr: ceptra_partition_committed_index < ignoring (kind) ceptra_partition_last_index{kind="log"} offset 1m
        labels: { severity: critical }
        annotations:
          summary: An entry written a minute ago is not committed.
      - alert: CeptraSinkBacklog
        expr: ap_emit_queue_utilization > 0.5
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: A sink does not accept alerts, and the oldest will be dropped.
      - alert: CeptraSinkFailing
        expr: ceptra_sink_failing > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: The sink {{ $labels.sink }} does not accept alerts. `ceptra status` says why.
      - alert: CeptraAlertsNotDelivered
        expr: increase(ceptra_emission_drops_total[10m]) > 0 or increase(ceptra_emission_refusals_total[10m]) > 0
        labels: { severity: critical }
        annotations:
          summary: Alerts were refused by a sink, or dropped. `ceptra undelivered` lists them.
      - alert: CeptraSinkSecretUnreadable
        expr: ceptra_sink_secret_unreadable > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: This node cannot deliver to a sink when it leads. `ceptra status` names the file.
      - alert: CeptraBackupDamaged
        expr: ceptra_backup_damaged > 0
        labels: { severity: critical }
        annotations:
          summary: The backup failed its check. Run `clustor backup verify`.
