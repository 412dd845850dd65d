# Prometheus alert rules. The `for` durations ignore elections and short restarts.
groups:
  - name: trandb
    rules:
      - { alert: TranDBNodeDown, expr: 'up{job="trandb"} == 0', for: 1m }
      - { alert: TranDBNotReady, expr: trandb_ready == 0, for: 5m }
      - { alert: TranDBPartitionsUnavailable, expr: trandb_partitions_unavailable > 0, for: 1m }
      - { alert: TranDBPartitionsReadOnly, expr: trandb_partitions_read_only > 0, for: 1m }
      - { alert: TranDBPartitionsStalled, expr: trandb_partitions_stalled > 0, for: 1m }
      - { alert: TranDBUnderReplicated, expr: trandb_partitions_under_replicated > 0, for: 10m }
      - { alert: TranDBNodeUnfit, expr: trandb_unfit == 1, for: 1m }
      - { alert: TranDBMemoryFull, expr: trandb_memory_full == 1 }
      - { alert: TranDBDiskFull, expr: trandb_wal_full == 1 }
      - { alert: TranDBDiskNearlyFull, expr: trandb_disk_short > 0, for: 1m }
      - { alert: TranDBReplicaCorrupt, expr: trandb_replica_wrong == 1 }
      - { alert: TranDBLinkRelayed, expr: trandb_peer_relayed == 1, for: 5m }
      - { alert: TranDBClockOffset, expr: abs(trandb_clock_offset_seconds) > 0.5, for: 5m }
      - { alert: TranDBKeyspaceNumbersLow, expr: 'min without (instance, pod) (trandb_keyspace_numbers_left < 1e6 or predict_linear(trandb_keyspace_numbers_left[1d], 90 * 86400) < 0)', for: 1h }
      # Without a schedule, only a destination that was backed up again within the last week is expected to stay current.
      - { alert: TranDBBackupOld, expr: 'trandb_backup_age_seconds > 26 * 3600 and (trandb_backup_scheduled == 1 or resets(trandb_backup_age_seconds[7d]) > 0)' }
      - { alert: TranDBBackupNeverSucceeded, expr: trandb_backup_never_succeeded == 1, for: 1h }
      # A hold also expires after a one-off backup. If a schedule or a standby lets one expire, its own alert fires.
      - { alert: TranDBHistoryHoldReleased, expr: 'trandb_history_holds_lost{reason!="expired"} > 0' }
      - { alert: TranDBStandbyStopped, expr: trandb_standby_stopped == 1, for: 1m }
      - { alert: TranDBStandbyBehind, expr: trandb_standby_lag_seconds > 60, for: 5m }
      - { alert: TranDBSubscriptionFailing, expr: 'sum without (instance, pod) (rate(trandb_sql_job_runs_total{kind="subscription", outcome="failed"}[3m])) > 0', for: 5m }
      - { alert: TranDBLogRecordsDropped, expr: 'increase(trandb_log_records_dropped_total[10m]) > 0' }
      - { alert: TranDBCertificateExpiring, expr: trandb_certificate_expiry_timestamp_seconds - time() < 14 * 86400 }

      # Forecasts from the trend of the last six hours. A series is absent while usage does not grow.
      - record: trandb:disk_full_in_seconds
        expr: trandb_disk_available_bytes / -(deriv(trandb_disk_available_bytes[6h]) < 0)
      - record: trandb:memory_full_in_seconds
        expr: (trandb_memory_limit_bytes - trandb_memory_resident_bytes) / (deriv(trandb_memory_resident_bytes[6h]) > 0)
      - { alert: TranDBDiskFillsSoon, expr: 'trandb:disk_full_in_seconds < 2 * 86400', for: 30m }

      # Every node exports the forecast of the whole cluster, from the last five weeks.
      - { alert: TranDBCapacityRunsOut, expr: 'min without (instance, pod) (trandb_capacity_exhausted_in_seconds < 14 * 86400)', for: 3h }
