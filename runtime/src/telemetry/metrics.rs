//! The table of metrics.
//!
//! Code records metrics with the macros of the `metrics` crate, and with handles that are created once. A test checks that every name is in
//! [`METRICS`], so all metrics are documented in one place. Label values are bounded: kinds, outcomes, listeners, and this node's
//! partitions and peers, but never keys, clients or client addresses.

use super::metric_types::MetricKind::{Counter, Gauge, Histogram};
use super::metric_types::{Buckets, Metric, MetricKind};

const fn row(
    name: &'static str,
    kind: MetricKind,
    labels: &'static [&'static str],
    help: &'static str,
) -> Metric {
    Metric { name, kind, labels, help }
}

const SECONDS: MetricKind = Histogram(Buckets::Seconds);
const COUNT: MetricKind = Histogram(Buckets::Count);
const BYTES: MetricKind = Histogram(Buckets::Bytes);

/// Every metric of a node.
pub const METRICS: &[Metric] = &[
    row(
        "trandb_build_info",
        Gauge,
        &["version", "commit"],
        "Always 1; the labels give the version and commit.",
    ),
    // Backups and jobs.
    row(
        "trandb_ingested_keys_total",
        Counter,
        &[],
        "Keys that this node has sent to partitions in sorted batches.",
    ),
    row(
        "trandb_reshapes_total",
        Counter,
        &["outcome"],
        "Attempts of splits and merges that this node has driven, by outcome.",
    ),
    row(
        "trandb_reshape_copied_bytes_total",
        Counter,
        &[],
        "Bytes of versions that this node has copied to the targets of splits and merges.",
    ),
    row(
        "trandb_reshape_pause_seconds",
        SECONDS,
        &[],
        "Time from the fence of a split or merge until the new map is applied.",
    ),
    row("trandb_replica_moves_total", Counter, &[], "Moves of replicas that this node has planned."),
    row(
        "trandb_rerouted_requests_total",
        Counter,
        &[],
        "Requests that a retired partition refused, and that were sent to its successors.",
    ),
    row("trandb_feed_rounds_total", Counter, &[], "Polls by the reader that this node's change feeds share."),
    row(
        "trandb_feed_scans_total",
        Counter,
        &[],
        "Scans by change feeds that the shared reader could not serve.",
    ),
    row("trandb_feed_wakeups_total", Counter, &[], "Waits of change feeds that the shared reader has ended."),
    row(
        "trandb_feed_unwatched_bytes_total",
        Counter,
        &[],
        "Bytes that the shared reader has read between watched prefixes.",
    ),
    row("trandb_sql_jobs_running", Gauge, &["kind"], "SQL jobs that this node is running."),
    row("trandb_sql_job_runs_total", Counter, &["kind", "outcome"], "Finished runs of SQL jobs."),
    row("trandb_sql_job_duration_seconds", SECONDS, &["kind"], "Duration of the runs of SQL jobs."),
    row("trandb_prometheus_samples_total", Counter, &["kind"], "Samples of remote writes and reads."),
    row("trandb_jobs", Gauge, &["state"], "Active and recently finished jobs of the cluster, by state."),
    row(
        "trandb_backup_age_seconds",
        Gauge,
        &["destination"],
        "Age of the newest complete backup in each destination, or of its schedule if there is none.",
    ),
    row(
        "trandb_backup_never_succeeded",
        Gauge,
        &["destination"],
        "1 while the destination has a schedule, and no backup since that was created.",
    ),
    row(
        "trandb_history_hold_age_seconds",
        Gauge,
        &[],
        "Age of the oldest history that a backup or standby holds; 0 without a hold.",
    ),
    row(
        "trandb_history_holds_lost",
        Gauge,
        &["reason"],
        "History holds that ended before their backup or standby used them, and were not replaced since.",
    ),
    row(
        "trandb_standby_lag_seconds",
        Gauge,
        &[],
        "How far this standby is behind its primary; 0 if it is not a standby.",
    ),
    row("trandb_standby_stopped", Gauge, &[], "1 if this standby cannot advance without an operator."),
    // Clients.
    row("trandb_requests_total", Counter, &["kind", "outcome"], "Requests completed, by kind and outcome."),
    row("trandb_request_seconds", SECONDS, &["kind"], "Request latency, from arrival to response."),
    row("trandb_connections", Gauge, &["door"], "Open client connections."),
    row(
        "trandb_connections_refused_total",
        Counter,
        &["door"],
        "Connections rejected at the connection limit.",
    ),
    row(
        "trandb_connection_faults_total",
        Counter,
        &["door", "reason"],
        "Connections closed because of a protocol error.",
    ),
    row("trandb_client_received_bytes_total", Counter, &[], "Bytes read from the sockets of clients."),
    row("trandb_client_sent_bytes_total", Counter, &[], "Bytes written to the sockets of clients."),
    // SQL.
    row(
        "trandb_sql_statements_total",
        Counter,
        &["kind", "state"],
        "Statements executed, by kind and SQLSTATE; 00000 is success.",
    ),
    row("trandb_sql_statement_seconds", SECONDS, &["kind"], "Statement execution time."),
    row(
        "trandb_sql_plans_total",
        Counter,
        &[],
        "Query plans created. Other executions reused a cached plan.",
    ),
    row(
        "trandb_sql_token_snapshots_total",
        Counter,
        &[],
        "Snapshots of one partition that its leader chose without the oracle.",
    ),
    row("trandb_sql_reference_bytes", Gauge, &[], "The size of the node's copies of reference tables."),
    row("trandb_sql_errands_total", Counter, &[], "Plan fragments executed for other nodes' queries."),
    // Users.
    row(
        "trandb_sign_ins_refused_total",
        Counter,
        &[],
        "Authentication failures on this node: invalid credentials, or none where they are required.",
    ),
    row(
        "trandb_certificate_expiry_timestamp_seconds",
        Gauge,
        &["certificate"],
        "Expiry time of the TLS certificate of the node, the authority, or the connected client that expires first, in seconds since the Unix epoch.",
    ),
    // Keyspaces.
    row(
        "trandb_keyspace_keys",
        Gauge,
        &["keyspace"],
        "Keys of the keyspace in the partitions that this node leads.",
    ),
    row(
        "trandb_keyspace_bytes",
        Gauge,
        &["keyspace"],
        "Bytes of the keyspace's keys and values in the partitions that this node leads.",
    ),
    row("trandb_keyspace_numbers_left", Gauge, &[], "Keyspace numbers that the cluster can still issue."),
    // Health, as `/readyz` reports it.
    row("trandb_ready", Gauge, &[], "1 while the node is ready."),
    row("trandb_partitions_unavailable", Gauge, &[], "Partitions that are unavailable through this node."),
    row(
        "trandb_partitions_read_only",
        Gauge,
        &[],
        "Partitions that serve only single-key reads through this node.",
    ),
    row(
        "trandb_partitions_stalled",
        Gauge,
        &[],
        "Raft groups whose leader has a quorum but commits no entries.",
    ),
    row(
        "trandb_partitions_under_replicated",
        Gauge,
        &[],
        "Raft groups with a replica on a node that is down, removed or catching up.",
    ),
    row(
        "trandb_clock_offset_seconds",
        Gauge,
        &[],
        "Offset of this node's clock from cluster time; positive if it is ahead.",
    ),
    // Consensus, per group with a replica here.
    row("trandb_replica_hosted", Gauge, &["partition"], "1 for each Raft group with a replica on this node."),
    row("trandb_raft_term", Gauge, &["partition"], "Current term."),
    row("trandb_raft_is_leader", Gauge, &["partition"], "1 if this node is the leader and has a quorum."),
    row("trandb_raft_applied_index", Gauge, &["partition"], "Last log index applied."),
    row("trandb_raft_lag_entries", Gauge, &["partition"], "Log entries known and not yet applied here."),
    row("trandb_raft_elections_total", Counter, &["partition"], "Elections started by this node."),
    row("trandb_raft_leader_changes_total", Counter, &["partition"], "Leader changes seen by this node."),
    row("trandb_raft_sleeps_total", Counter, &[], "Times that a replica on this node fell asleep."),
    row("trandb_raft_wakeups_total", Counter, &[], "Times that a sleeping replica on this node woke."),
    row("trandb_replicas_asleep", Gauge, &[], "Replicas on this node whose groups sleep."),
    row("trandb_partition_ticks_total", Counter, &[], "Rounds of periodic work of this node's partitions."),
    row("trandb_raft_batch_writes", COUNT, &[], "Writes in one replicated log entry."),
    row("trandb_raft_commit_seconds", SECONDS, &[], "Time from proposing a log entry to applying it."),
    row(
        "trandb_raft_snapshots_installed_total",
        Counter,
        &["partition"],
        "Snapshots received and installed.",
    ),
    row(
        "trandb_raft_snapshot_sent_bytes_total",
        Counter,
        &["partition"],
        "Snapshot bytes sent to other replicas.",
    ),
    row(
        "trandb_raft_snapshot_pace_bytes",
        Gauge,
        &[],
        "Current throttle on all snapshots that this node is sending, in bytes per second.",
    ),
    row(
        "trandb_raft_snapshots_resumed_total",
        Counter,
        &["partition"],
        "Outgoing snapshot transfers resumed after a broken stream.",
    ),
    row(
        "trandb_read_index_rounds_total",
        Counter,
        &[],
        "ReadIndex rounds, which confirm leadership with a quorum before reads.",
    ),
    row(
        "trandb_follower_reads_total",
        Counter,
        &[],
        "Reads at a past timestamp that this node served as a follower.",
    ),
    row(
        "trandb_stale_snapshots_total",
        Counter,
        &["outcome"],
        "Requests for a stale snapshot: closed if the nearest replicas can serve it, missed if no closed timestamp was recent enough.",
    ),
    // Transactions.
    row("trandb_txn_open", Gauge, &[], "Transactions that are open on this node."),
    row(
        "trandb_txn_commits_total",
        Counter,
        &["kind"],
        "Commits, by kind: read-only, single-partition or multi-partition.",
    ),
    row("trandb_scan_partitions", Histogram(Buckets::Count), &[], "Partitions queried per page of a scan."),
    row("trandb_txn_aborts_total", Counter, &["cause"], "Aborted transactions, by cause."),
    row(
        "trandb_txn_conflicts_total",
        Counter,
        &["keyspace", "cause"],
        "Commits rejected by a conflict in the keyspace: a key had changed, or another transaction held it.",
    ),
    row(
        "trandb_txn_retries_total",
        Counter,
        &["kind"],
        "Transactions and batches retried by clients, and steps retried after being blocked.",
    ),
    row("trandb_txn_commit_seconds", SECONDS, &["kind"], "Time from a commit request to its decision."),
    row(
        "trandb_txn_prepare_seconds",
        SECONDS,
        &[],
        "Time until all partitions except the anchor have prepared, or one has refused.",
    ),
    row("trandb_txn_decide_seconds", SECONDS, &[], "Time from the last prepare to the decision."),
    row(
        "trandb_txn_pushes_total",
        Counter,
        &[],
        "Pushes: queries for the outcome of a transaction that blocks a request.",
    ),
    row(
        "trandb_txn_forwarded_total",
        Counter,
        &["kind", "outcome"],
        "Statements and batches sent to their leader: answered, declined, recovered, aborted or unknown.",
    ),
    row(
        "trandb_txn_inquiries_total",
        Counter,
        &[],
        "Queries to all partitions for the outcome of a transaction.",
    ),
    row(
        "trandb_txn_orphans_total",
        Counter,
        &["held"],
        "Transactions of exited processes whose locks or prepares a partition released before their lease ended.",
    ),
    row(
        "trandb_txn_lock_revocations_total",
        Counter,
        &[],
        "Times that this node has had the locks of an unresponsive node revoked.",
    ),
    row("trandb_txn_spills_total", Counter, &[], "Transactions that have spilled to disk."),
    row("trandb_txn_staged_commits_total", Counter, &[], "Commits of transactions that have spilled."),
    row("trandb_txn_held", Gauge, &["partition"], "Undecided transactions that hold keys of the partition."),
    row(
        "trandb_txn_intents",
        Gauge,
        &["partition"],
        "Write intents of undecided transactions in the partition.",
    ),
    row("trandb_txn_locked_keys", Gauge, &["partition"], "Keys of the partition that are locked."),
    row("trandb_txn_lock_wait_seconds", SECONDS, &[], "Time that a transaction waited for a key's lock."),
    row(
        "trandb_txn_deadlocks_total",
        Counter,
        &[],
        "Transactions on this node that were chosen as deadlock victims.",
    ),
    row(
        "trandb_txn_early_locks_total",
        Counter,
        &[],
        "Row locks that transactions on this node got before the previous holder's commit was applied.",
    ),
    // Large values.
    row(
        "trandb_large_writes_pace_bytes",
        Gauge,
        &[],
        "Current throttle on writes of large values, in bytes per second, which protects small requests; 1 GiB means no limit.",
    ),
    // Log.
    row(
        "trandb_wal_sync_seconds",
        SECONDS,
        &[],
        "Duration of one write and fdatasync of the write-ahead log.",
    ),
    row("trandb_wal_batch_records", COUNT, &[], "Log records per fdatasync."),
    row("trandb_wal_batch_bytes", BYTES, &[], "Log bytes per fdatasync."),
    row("trandb_wal_bytes_total", Counter, &[], "Bytes written to the write-ahead log."),
    row(
        "trandb_wal_full",
        Gauge,
        &[],
        "1 while no writes are acknowledged because the log's disk is full or read-only.",
    ),
    row("trandb_wal_segments", Gauge, &[], "Log segments on disk."),
    row("trandb_wal_bytes", Gauge, &[], "Size of all log segments."),
    // Checkpoints.
    row("trandb_checkpoint_seconds", SECONDS, &[], "Duration of one partition's checkpoint."),
    row(
        "trandb_checkpoint_step_seconds",
        SECONDS,
        &[],
        "Duration of one checkpoint step, which blocks its partition.",
    ),
    row("trandb_checkpoint_sync_seconds", SECONDS, &[], "Time to sync a checkpoint to disk."),
    row("trandb_checkpoint_failures_total", Counter, &[], "Checkpoints that failed."),
    // Runs and tiers.
    row(
        "trandb_tier_bytes",
        Gauge,
        &["tier"],
        "Data in memory (hot), in the data directory (warm) and in the cold directory (cold).",
    ),
    row(
        "trandb_tier_reads_total",
        Counter,
        &["tier"],
        "Reads of keys and scan pages (hot), and of blocks (warm, cold).",
    ),
    row(
        "trandb_tier_misses_total",
        Counter,
        &["tier"],
        "Reads that did not find their key or page in memory (hot), or their block in the block cache (warm, cold).",
    ),
    row("trandb_evicted_bytes_total", Counter, &[], "Bytes of keys and values evicted from memory."),
    row("trandb_runs", Gauge, &[], "Runs of all partitions."),
    row("trandb_run_root_bytes", Gauge, &[], "Memory of the runs' root blocks, which cannot be evicted."),
    row("trandb_system_state_bytes", Gauge, &[], "Size of the system group's last checkpoint."),
    row(
        "trandb_run_written_bytes_total",
        Counter,
        &[],
        "Bytes written to runs by checkpoints, compaction and snapshots.",
    ),
    row(
        "trandb_run_shared_bytes_total",
        Counter,
        &[],
        "Bytes of runs that splits and merges have shared instead of copying them.",
    ),
    row(
        "trandb_run_read_errors_total",
        Counter,
        &[],
        "Reads that failed because a run was damaged or unreadable.",
    ),
    row("trandb_compaction_seconds", SECONDS, &[], "Duration of one merge of runs."),
    row("trandb_compactions_total", Counter, &["strategy"], "Merges of runs that were started."),
    row("trandb_expiry_index_reads_total", Counter, &[], "Pages of expiry indexes read from disk."),
    row("trandb_compaction_failures_total", Counter, &[], "Merges of runs that failed."),
    row(
        "trandb_write_pressure",
        Gauge,
        &[],
        "From 0 to 1: how much writes are slowed because checkpoints, compaction or eviction are behind.",
    ),
    row(
        "trandb_disk_short",
        Gauge,
        &[],
        "1 while history is shortened, 2 while puts are also rejected, because the disk is nearly full.",
    ),
    // Peers.
    row("trandb_peer_up", Gauge, &["peer"], "1 while the connection to the peer is up."),
    row(
        "trandb_peer_frames_total",
        Counter,
        &["peer"],
        "Frames sent to the peer; each carries a batch of messages.",
    ),
    row(
        "trandb_peer_relayed",
        Gauge,
        &["peer"],
        "1 while the connection to the peer is relayed through a third node.",
    ),
    row(
        "trandb_peer_messages_total",
        Counter,
        &["transport"],
        "Messages sent to peers, by transport: ractor_cluster (ractor), the direct channel (direct) or the connection for bulk transfers (bulk).",
    ),
    row(
        "trandb_peer_round_trip_seconds",
        Gauge,
        &["peer"],
        "Upper estimate of the round-trip time to the peer.",
    ),
    row("trandb_peer_calls_in_flight", Gauge, &["peer"], "Calls waiting for the peer's response."),
    row("trandb_peer_bytes_in_flight", Gauge, &["peer"], "Bytes of calls waiting for the peer's response."),
    row("trandb_peer_rpc_seconds", SECONDS, &["peer"], "Latency of calls to the peer."),
    row("trandb_peer_rpc_errors_total", Counter, &["peer", "kind"], "Calls to the peer that failed."),
    row("trandb_peer_handshakes_failed_total", Counter, &["reason"], "Handshakes refused."),
    row("trandb_peer_bulk_messages_total", Counter, &[], "Messages large enough for the bulk lane."),
    row(
        "trandb_peer_exits_total",
        Counter,
        &["evidence"],
        "Exits of other nodes' processes, noticed by a refusal or a restart.",
    ),
    row("trandb_peer_redials_total", Counter, &["peer"], "Reconnections to the peer."),
    row("trandb_peer_received_bytes_total", Counter, &[], "Bytes read from the sockets of peers."),
    row("trandb_peer_sent_bytes_total", Counter, &[], "Bytes written to the sockets of peers."),
    // The capacity forecast of the whole cluster.
    row(
        "trandb_capacity_history_hours",
        Gauge,
        &[],
        "Hours of recorded load and size; a forecast needs 336.",
    ),
    row(
        "trandb_capacity_exhausted_in_seconds",
        Gauge,
        &["resource"],
        "Time until the cluster runs out of CPU or disk; infinite if not within 90 days, NaN with too little history.",
    ),
    row(
        "trandb_capacity_nodes_to_add",
        Gauge,
        &["resource"],
        "Further nodes that the peak of the next 90 days needs; NaN with too little history.",
    ),
    // Queues and budgets.
    row("trandb_queue_bytes", Gauge, &["partition"], "Bytes of requests waiting at a partition."),
    // The memory budget.
    row(
        "trandb_disk_available_bytes",
        Gauge,
        &[],
        "Free space in the data directory's file system, less the reserve.",
    ),
    row("trandb_memory_limit_bytes", Gauge, &[], "Memory limit of the process."),
    row("trandb_memory_allocated_bytes", Gauge, &[], "Memory currently allocated by the process."),
    row("trandb_memory_resident_bytes", Gauge, &[], "Resident memory, as last sampled for the memory limit."),
    row(
        "trandb_memory_client_bytes",
        Gauge,
        &[],
        "Memory held by the statements, transactions and sessions of clients.",
    ),
    row(
        "trandb_unfit",
        Gauge,
        &["reason"],
        "1 for the reason for which the node judges itself unfit to lead.",
    ),
    row("trandb_memory_full", Gauge, &[], "1 while puts are rejected because memory is exhausted."),
    row(
        "trandb_memory_refused_writes_total",
        Counter,
        &[],
        "Puts rejected because memory is exhausted on this node or on a replica.",
    ),
    // Data, per partition with a replica here.
    row("trandb_partition_keys", Gauge, &["partition"], "Live keys."),
    row("trandb_partition_versions", Gauge, &["partition"], "Stored versions, current and historical."),
    row("trandb_partition_bytes", Gauge, &["partition"], "Bytes of stored keys and values."),
    row(
        "trandb_replica_wrong",
        Gauge,
        &["partition"],
        "1 from when this node's replica is found to have diverged until it is rebuilt and durable.",
    ),
    row(
        "trandb_replica_divergences_total",
        Counter,
        &["partition", "node"],
        "Diverged replicas that this node detected as leader, by the replica's node.",
    ),
    row(
        "trandb_replica_rebuilds_total",
        Counter,
        &["partition"],
        "Rebuilds of this node's replica from another replica.",
    ),
    row("trandb_actor_restarts_total", Counter, &["actor"], "Actors restarted by their supervisor."),
    // Process.
    row("trandb_process_resident_bytes", Gauge, &[], "Resident memory."),
    row("trandb_process_cpu_seconds", Gauge, &[], "CPU time used since the process started."),
    row("trandb_process_open_fds", Gauge, &[], "Open file descriptors."),
    row("trandb_process_max_fds", Gauge, &[], "Maximum number of open file descriptors."),
    row("trandb_process_threads", Gauge, &[], "Threads."),
];
