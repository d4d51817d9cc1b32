# Input for "promtool test rules".
rule_files:
  - ../../../examples/deploy/monitoring/alerts.yml

tests:
  - name: a healthy cluster raises nothing
    interval: 1m
    input_series:
      - { series: 'up{job="viewstamp", instance="a"}', values: 1x30 }
      - { series: 'up{job="other", instance="x"}', values: 0x30 }
      - { series: 'viewstamp_ready{job="viewstamp", instance="a"}', values: 1x30 }
      - { series: 'viewstamp_usage_ratio{job="viewstamp", instance="a", resource="sessions"}', values: 0.5x30 }
    promql_expr_test:
      - { expr: ALERTS, eval_time: 20m, exp_samples: [] }

  - name: a burst of jobs raises an alert before the first refusal
    interval: 1m
    input_series:
      - { series: 'viewstamp_usage_ratio{job="viewstamp", instance="a", resource="backlog_bytes"}', values: 0+0.25x4 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing", resource="backlog_bytes"})
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="ViewstampQuotaFilling"}', value: 1 }

  - name: a cluster whose nodes are all gone is unavailable
    interval: 1m
    input_series:
      - { series: 'up{job="viewstamp", instance="a"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="ViewstampUnavailable"}', value: 1 }
          - { labels: '{alertname="ViewstampNodeDown"}', value: 1 }

  - name: a cluster that still serves raises every other alert
    interval: 1m
    input_series:
      - { series: 'up{job="viewstamp", instance="a"}', values: 1x30 }
      - { series: 'viewstamp_ready{job="viewstamp", instance="a"}', values: 1x30 }
      - { series: 'viewstamp_ready{job="viewstamp", instance="b"}', values: 0x30 }
      - { series: 'viewstamp_problem{job="viewstamp", instance="b"}', values: 1x30 }
      - { series: 'viewstamp_role{job="viewstamp", instance="a", role="primary"}', values: 1x30 }
      - { series: 'viewstamp_members{job="viewstamp", instance="a"}', values: 2x30 }
      - { series: 'viewstamp_acceptors{job="viewstamp", instance="a"}', values: 3x30 }
      - { series: 'viewstamp_view_changes_total{job="viewstamp", instance="a"}', values: 0+2x30 }
      - { series: 'viewstamp_backup_lag_entries{job="viewstamp", instance="a", backup="b"}', values: 20000x30 }
      - { series: 'viewstamp_usage_ratio{job="viewstamp", instance="a", resource="state_bytes"}', values: 1x30 }
      - { series: 'viewstamp_queue_oldest_due_seconds{job="viewstamp", instance="a"}', values: 0+60x30 }
      - { series: 'viewstamp_refusals_total{job="viewstamp", instance="a", code="QUOTA_EXCEEDED"}', values: 0+600x30 }
      - { series: 'viewstamp_commit_duration_seconds_bucket{job="viewstamp", instance="a", le="1"}', values: 0+60x30 }
      - { series: 'viewstamp_commit_duration_seconds_bucket{job="viewstamp", instance="a", le="+Inf"}', values: 0+60x30 }
      - { series: 'viewstamp_fsync_duration_seconds_bucket{job="viewstamp", instance="a", le="1"}', values: 0+60x30 }
      - { series: 'viewstamp_fsync_duration_seconds_bucket{job="viewstamp", instance="a", le="+Inf"}', values: 0+60x30 }
      - { series: 'viewstamp_event_loop_delay_seconds_bucket{job="viewstamp", instance="a", le="1"}', values: 0+60x30 }
      - { series: 'viewstamp_event_loop_delay_seconds_bucket{job="viewstamp", instance="a", le="+Inf"}', values: 0+60x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - { labels: '{alertname="ViewstampNodeNotReady"}', value: 1 }
          - { labels: '{alertname="ViewstampReplicaMissing"}', value: 1 }
          - { labels: '{alertname="ViewstampNodeProblem"}', value: 1 }
          - { labels: '{alertname="ViewstampFrequentViewChanges"}', value: 1 }
          - { labels: '{alertname="ViewstampBackupLagging"}', value: 1 }
          - { labels: '{alertname="ViewstampSlowCommits"}', value: 1 }
          - { labels: '{alertname="ViewstampSlowDisk"}', value: 1 }
          - { labels: '{alertname="ViewstampEventLoopBlocked"}', value: 1 }
          - { labels: '{alertname="ViewstampJobsOverdue"}', value: 1 }
          - { labels: '{alertname="ViewstampQuotaFilling"}', value: 1 }
          - { labels: '{alertname="ViewstampLimitNear"}', value: 1 }
          - { labels: '{alertname="ViewstampLimitReached"}', value: 1 }
          - { labels: '{alertname="ViewstampRefusingRequests"}', value: 1 }

  - name: a repaired divergence, an overdue backup and a stopped schedule are raised, but a standby process is not
    interval: 1m
    input_series:
      - { series: 'viewstamp_divergences{job="viewstamp", instance="a"}', values: 0x30 }
      - { series: 'viewstamp_divergences{job="viewstamp", instance="b"}', values: 0x5 1x25 }
      - { series: 'up{job="snapshots-viewstamp-stopped", instance="a"}', values: 0x30 }
      - { series: 'viewstamp_snapshot_schedule_interval_seconds{location="late"}', values: 60x30 }
      - { series: 'viewstamp_snapshot_schedule_last_success_timestamp_seconds{location="late"}', values: 60x30 }
      - { series: 'viewstamp_snapshot_schedule_interval_seconds{location="fine"}', values: 60x30 }
      - { series: 'viewstamp_snapshot_schedule_last_success_timestamp_seconds{location="fine", instance="a"}', values: 0+60x30 }
      - { series: 'viewstamp_snapshot_schedule_last_success_timestamp_seconds{location="fine", instance="b"}', values: 0x30 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - { labels: '{alertname="ViewstampReplicaDiverged"}', value: 1 }
          - { labels: '{alertname="ViewstampSnapshotOverdue"}', value: 1 }
          - { labels: '{alertname="ViewstampSnapshotScheduleDown"}', value: 1 }

  - name: an overdue renewal of a certificate is raised
    interval: 1m
    input_series:
      - { series: 'viewstamp_certificate_expiring{job="viewstamp", instance="a"}', values: 0x5 }
      - { series: 'viewstamp_certificate_expiring{job="viewstamp", instance="b"}', values: 1x5 }
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - { labels: '{alertname="ViewstampCertificateExpiring"}', value: 1 }

  - name: each fault of a queue is raised with its name, but not an old failure or the state of a lagging backup
    interval: 1m
    input_series:
      - { series: 'viewstamp_role{job="viewstamp", instance="a", role="primary"}', values: 1x70 }
      - { series: 'viewstamp_role{job="viewstamp", instance="b", role="primary"}', values: 0x70 }
      - { series: 'viewstamp_queue_oldest_due_seconds{job="viewstamp", instance="a", queue="idle"}', values: 0+60x70 }
      - { series: 'viewstamp_queue_oldest_due_seconds{job="viewstamp", instance="b", queue="fine"}', values: 0+60x70 }
      - { series: 'viewstamp_queue_oldest_running_seconds{job="viewstamp", instance="a", queue="sync"}', values: 0+60x70 }
      - { series: 'viewstamp_queue_oldest_blocked_seconds{job="viewstamp", instance="a", queue="sync"}', values: 0+60x70 }
      - { series: 'viewstamp_queue_last_failure_timestamp_seconds{job="viewstamp", instance="a", queue="mail"}', values: _x65 3900x5 }
      - { series: 'viewstamp_queue_last_failure_timestamp_seconds{job="viewstamp", instance="a", queue="fine"}', values: 60x70 }
      - { series: 'viewstamp_queue_paused{job="viewstamp", instance="a", queue="held"}', values: 1x70 }
      - { series: 'viewstamp_queue_paused{job="viewstamp", instance="a", queue="fine"}', values: 0x60 1x10 }
    promql_expr_test:
      - expr: count by (alertname, queue) (ALERTS{alertstate="firing"})
        eval_time: 68m
        exp_samples:
          - { labels: '{alertname="ViewstampJobsOverdue", queue="idle"}', value: 1 }
          - { labels: '{alertname="ViewstampJobHung", queue="sync"}', value: 1 }
          - { labels: '{alertname="ViewstampJobsBlocked", queue="sync"}', value: 1 }
          - { labels: '{alertname="ViewstampJobFailed", queue="mail"}', value: 1 }
          - { labels: '{alertname="ViewstampQueuePaused", queue="held"}', value: 1 }
