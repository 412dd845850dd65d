# promtool test rules docker/alerts.test.yml
rule_files: [alerts.yml]
tests:
  - name: a short restart is ignored, and a longer outage is not
    interval: 1m
    input_series:
      - { series: 'trandb_ready{instance="a"}', values: 1 0 0 1 0x10 }
    alert_rule_test:
      - { eval_time: 6m, alertname: TranDBNotReady }
      - { eval_time: 10m, alertname: TranDBNotReady, exp_alerts: [{ exp_labels: { instance: a } }] }

  - name: a schedule alerts until its first backup or its cancellation
    interval: 1m
    input_series:
      - { series: 'trandb_backup_never_succeeded{destination="failing"}', values: 1x70 0x20 }
      - { series: 'trandb_backup_never_succeeded{destination="working"}', values: 1x20 0x70 }
      - { series: 'trandb_backup_never_succeeded{destination="canceled"}', values: 1x50 stale }
    alert_rule_test:
      - { eval_time: 55m, alertname: TranDBBackupNeverSucceeded }
      - { eval_time: 65m, alertname: TranDBBackupNeverSucceeded, exp_alerts: [{ exp_labels: { destination: failing } }] }
      - { eval_time: 75m, alertname: TranDBBackupNeverSucceeded }

  - name: an old backup alerts under a schedule and for a week after repeated backups, but not after a single one
    interval: 5m
    input_series:
      - { series: 'trandb_backup_age_seconds{destination="scheduled"}', values: 0+300x2400 }
      - { series: 'trandb_backup_scheduled{destination="scheduled"}', values: 1x2400 }
      - { series: 'trandb_backup_age_seconds{destination="repeated"}', values: 0+300x11 0+300x2388 }
      - { series: 'trandb_backup_scheduled{destination="repeated"}', values: 0x2400 }
      - { series: 'trandb_backup_age_seconds{destination="single"}', values: 0+300x2400 }
      - { series: 'trandb_backup_scheduled{destination="single"}', values: 0x2400 }
    alert_rule_test:
      - { eval_time: 25h, alertname: TranDBBackupOld }
      - eval_time: 28h
        alertname: TranDBBackupOld
        exp_alerts: [{ exp_labels: { destination: scheduled } }, { exp_labels: { destination: repeated } }]
      - { eval_time: 171h, alertname: TranDBBackupOld, exp_alerts: [{ exp_labels: { destination: scheduled } }] }

  - name: dropped log records alert for ten minutes
    interval: 1m
    input_series:
      - { series: 'trandb_log_records_dropped_total{log="audit"}', values: 0x4 7x20 }
    alert_rule_test:
      - { eval_time: 4m, alertname: TranDBLogRecordsDropped }
      - { eval_time: 6m, alertname: TranDBLogRecordsDropped, exp_alerts: [{ exp_labels: { log: audit } }] }
      - { eval_time: 20m, alertname: TranDBLogRecordsDropped }

  - name: a released hold alerts until it is replaced, and an expired one does not
    interval: 1m
    input_series:
      - { series: 'trandb_history_holds_lost{reason="disk"}', values: 0 0 1x5 0x5 }
      - { series: 'trandb_history_holds_lost{reason="expired"}', values: 1x13 }
    alert_rule_test:
      - { eval_time: 1m, alertname: TranDBHistoryHoldReleased }
      - { eval_time: 2m, alertname: TranDBHistoryHoldReleased, exp_alerts: [{ exp_labels: { reason: disk } }] }
      - { eval_time: 10m, alertname: TranDBHistoryHoldReleased }

  - name: a subscription alerts while it keeps failing, and not for a short outage of its publisher
    interval: 1m
    input_series:
      - { series: 'trandb_sql_job_runs_total{instance="a", kind="subscription", outcome="failed"}', values: 0 5x9 15+10x9 }
    alert_rule_test:
      - { eval_time: 7m, alertname: TranDBSubscriptionFailing }
      - { eval_time: 18m, alertname: TranDBSubscriptionFailing, exp_alerts: [{ exp_labels: { kind: subscription, outcome: failed } }] }

  - name: a stopped standby alerts until it follows again
    interval: 1m
    input_series:
      - { series: 'trandb_standby_stopped{instance="a"}', values: 0 0 1x5 0x5 }
    alert_rule_test:
      - { eval_time: 2m, alertname: TranDBStandbyStopped }
      - { eval_time: 4m, alertname: TranDBStandbyStopped, exp_alerts: [{ exp_labels: { instance: a } }] }
      - { eval_time: 10m, alertname: TranDBStandbyStopped }

  - name: only a disk that is filling has a forecast
    interval: 1m
    input_series:
      - { series: 'trandb_disk_available_bytes{instance="filling"}', values: 60000-60x100 }
      - { series: 'trandb_disk_available_bytes{instance="steady"}', values: 1000x100 }
      - { series: 'trandb_memory_limit_bytes{instance="filling"}', values: 9000x100 }
      - { series: 'trandb_memory_resident_bytes{instance="filling"}', values: 0+60x100 }
    promql_expr_test:
      - { expr: 'round(trandb:disk_full_in_seconds)', eval_time: 100m, exp_samples: [{ labels: '{instance="filling"}', value: 54000 }] }
      - { expr: 'round(trandb:memory_full_in_seconds)', eval_time: 100m, exp_samples: [{ labels: '{instance="filling"}', value: 3000 }] }
    alert_rule_test:
      - { eval_time: 100m, alertname: TranDBDiskFillsSoon, exp_alerts: [{ exp_labels: { instance: filling } }] }

  - name: a forecast alerts once for the cluster, and too little history does not
    interval: 1m
    input_series:
      - { series: 'trandb_capacity_exhausted_in_seconds{instance="a",resource="cpu"}', values: 86400x200 }
      - { series: 'trandb_capacity_exhausted_in_seconds{instance="b",resource="cpu"}', values: 90000x200 }
      - { series: 'trandb_capacity_exhausted_in_seconds{instance="a",resource="disk"}', values: NaN+0x200 }
    alert_rule_test:
      - { eval_time: 170m, alertname: TranDBCapacityRunsOut }
      - { eval_time: 190m, alertname: TranDBCapacityRunsOut, exp_alerts: [{ exp_labels: { resource: cpu } }] }

  - name: the last million keyspace numbers alert once per cluster
    interval: 1m
    input_series:
      - { series: 'trandb_keyspace_numbers_left{instance="a",job="old"}', values: 900000x70 }
      - { series: 'trandb_keyspace_numbers_left{instance="b",job="old"}', values: 900000x70 }
      - { series: 'trandb_keyspace_numbers_left{instance="c",job="new"}', values: 2000000000-100x70 }
    alert_rule_test:
      - { eval_time: 65m, alertname: TranDBKeyspaceNumbersLow, exp_alerts: [{ exp_labels: { job: old } }] }
