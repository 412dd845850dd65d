//! The gauges and counters that a node's actors set. The telemetry table lists their names and meanings.

use metrics::{Counter, Histogram, counter, gauge, histogram};
use std::sync::OnceLock;
use std::time::Duration;
use trandb_cluster::{NodeId, PartitionId};
use trandb_runtime::telemetry::remove_series;

/// The size of a transaction's commit: nothing, one log entry, or several.
#[derive(Debug, Clone, Copy)]
pub(crate) enum CommitKind {
    Read,
    One,
    Several,
}

/// Sets a node's gauges. Most change once per tick or rarely, and are looked up by name. Those set for every entry or commit are cached.
pub(crate) struct Gauges {
    batch_writes: Histogram,
    commit_seconds: Histogram,
    /// By [`CommitKind`].
    commits: [OnceLock<(Counter, Histogram)>; 3],
    client_aborts: OnceLock<Counter>,
    lock_waits: OnceLock<Histogram>,
    scan_partitions: OnceLock<Histogram>,
}

impl Default for Gauges {
    fn default() -> Self {
        Self {
            batch_writes: histogram!("trandb_raft_batch_writes"),
            commit_seconds: histogram!("trandb_raft_commit_seconds"),
            commits: Default::default(),
            client_aborts: OnceLock::new(),
            lock_waits: OnceLock::new(),
            scan_partitions: OnceLock::new(),
        }
    }
}

impl Gauges {
    /// A data partition's size and queue.
    pub(crate) fn partition(
        &self,
        id: PartitionId,
        keys: u64,
        versions: u64,
        bytes: u64,
        queued_bytes: usize,
    ) {
        let label = id.0.to_string();
        gauge!("trandb_partition_keys", "partition" => label.clone()).set(keys as f64);
        gauge!("trandb_partition_versions", "partition" => label.clone()).set(versions as f64);
        gauge!("trandb_partition_bytes", "partition" => label.clone()).set(bytes as f64);
        gauge!("trandb_queue_bytes", "partition" => label).set(queued_bytes as f64);
    }

    /// The number of undecided transactions that hold keys of a partition, of their intents, and of locked keys.
    pub(crate) fn held(&self, id: PartitionId, transactions: usize, intents: usize, locked: usize) {
        let label = id.0.to_string();
        gauge!("trandb_txn_held", "partition" => label.clone()).set(transactions as f64);
        gauge!("trandb_txn_intents", "partition" => label.clone()).set(intents as f64);
        gauge!("trandb_txn_locked_keys", "partition" => label).set(locked as f64);
    }

    /// A group's Raft state. `leads` is false for a leader that is cut off from the majority.
    pub(crate) fn raft(&self, id: PartitionId, term: u64, leads: bool, applied: u64, lag_entries: u64) {
        let label = id.0.to_string();
        gauge!("trandb_replica_hosted", "partition" => label.clone()).set(1.0);
        gauge!("trandb_raft_term", "partition" => label.clone()).set(term as f64);
        gauge!("trandb_raft_is_leader", "partition" => label.clone()).set(f64::from(u8::from(leads)));
        gauge!("trandb_raft_applied_index", "partition" => label.clone()).set(applied as f64);
        gauge!("trandb_raft_lag_entries", "partition" => label).set(lag_entries as f64);
    }

    /// The replica has left this node: its series are no longer exported.
    pub(crate) fn retire(&self, id: PartitionId) {
        let label = id.0.to_string();
        remove_series("partition", |partition| partition == label);
    }

    /// A replica has gone to sleep, or has woken up.
    pub(crate) fn sleeps(&self, sleeps: bool) {
        if sleeps {
            counter!("trandb_raft_sleeps_total").increment(1);
            gauge!("trandb_replicas_asleep").increment(1);
        } else {
            counter!("trandb_raft_wakeups_total").increment(1);
            gauge!("trandb_replicas_asleep").decrement(1);
        }
    }

    /// A partition has done its periodic work.
    pub(crate) fn ticked(&self) {
        counter!("trandb_partition_ticks_total").increment(1);
    }

    /// This node has started an election.
    pub(crate) fn election(&self, id: PartitionId) {
        counter!("trandb_raft_elections_total", "partition" => id.0.to_string()).increment(1);
    }

    /// A group's leader has changed.
    pub(crate) fn leader_changed(&self, id: PartitionId) {
        counter!("trandb_raft_leader_changes_total", "partition" => id.0.to_string()).increment(1);
    }

    /// Records the number of writes in an entry, and the time from its proposal until it was applied.
    pub(crate) fn proposed(&self, writes: usize, took: Duration) {
        self.batch_writes.record(writes as f64);
        self.commit_seconds.record(took.as_secs_f64());
    }

    /// Records a commit and its duration.
    pub(crate) fn committed(&self, kind: CommitKind, took: Duration) {
        let (total, seconds) = self.commits[kind as usize].get_or_init(|| {
            let kind = match kind {
                CommitKind::Read => "read",
                CommitKind::One => "one",
                CommitKind::Several => "several",
            };
            (
                counter!("trandb_txn_commits_total", "kind" => kind),
                histogram!("trandb_txn_commit_seconds", "kind" => kind),
            )
        });
        total.increment(1);
        seconds.record(took.as_secs_f64());
    }

    /// Records the number of partitions read for one page of a scan.
    pub(crate) fn scanned(&self, partitions: usize) {
        self.scan_partitions.get_or_init(|| histogram!("trandb_scan_partitions")).record(partitions as f64);
    }

    /// A client has ended its transaction without a commit.
    pub(crate) fn aborted_by_client(&self) {
        self.client_aborts
            .get_or_init(|| counter!("trandb_txn_aborts_total", "cause" => "client"))
            .increment(1);
    }

    /// A transaction has waited this long for a key's lock.
    pub(crate) fn waited_for_lock(&self, took: Duration) {
        self.lock_waits.get_or_init(|| histogram!("trandb_txn_lock_wait_seconds")).record(took);
    }

    /// A checkpoint was committed.
    pub(crate) fn checkpointed(&self, took: Duration) {
        histogram!("trandb_checkpoint_seconds").record(took.as_secs_f64());
    }

    /// Records how long a checkpoint step blocked its partition.
    pub(crate) fn checkpoint_stepped(&self, took: Duration) {
        histogram!("trandb_checkpoint_step_seconds").record(took.as_secs_f64());
    }

    /// A checkpoint failed.
    pub(crate) fn checkpoint_failed(&self) {
        counter!("trandb_checkpoint_failures_total").increment(1);
    }

    /// A snapshot was received and installed.
    pub(crate) fn snapshot_installed(&self, id: PartitionId) {
        counter!("trandb_raft_snapshots_installed_total", "partition" => id.0.to_string()).increment(1);
    }

    /// This node's replica was found to be incorrect, or has been repaired.
    pub(crate) fn set_divergent(&self, id: PartitionId, wrong: bool) {
        gauge!("trandb_replica_wrong", "partition" => id.0.to_string()).set(f64::from(u8::from(wrong)));
    }

    /// This node leads a partition and found that the replica on `node` has diverged.
    pub(crate) fn divergence_found(&self, id: PartitionId, node: NodeId) {
        let labels = [("partition", id.0.to_string()), ("node", node.0.to_string())];
        counter!("trandb_replica_divergences_total", &labels).increment(1);
    }

    /// This node's replica was rebuilt from another one.
    pub(crate) fn rebuilt(&self, id: PartitionId) {
        counter!("trandb_replica_rebuilds_total", "partition" => id.0.to_string()).increment(1);
    }

    /// An actor died and is being restarted.
    pub(crate) fn restarted(&self, actor: &'static str) {
        counter!("trandb_actor_restarts_total", "actor" => actor).increment(1);
    }
}
