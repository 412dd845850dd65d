//! Counts rare code paths in nodes, so that a sweep can report those that it never took, and records the peaks of bounded queues.
//!
//! It replaces the Prometheus recorder of a real node and receives the same metrics. All nodes of a simulation share each metric, because
//! the labels do not identify the node.

use crate::observe::{MEMBERSHIP_CHANGED, Observer};
use crate::trace::Trace;
use metrics::{
    Counter, CounterFn, Gauge, GaugeFn, Histogram, HistogramFn, Key, KeyName, Metadata, Recorder,
    SharedString, Unit,
};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::runtime::{self, Handle};

/// The name prefix of paths that count injected faults. The other paths count the behavior of nodes.
pub const FAULT: &str = "fault: ";

/// The one metric that is kept for each node.
const MESSAGES: &str = "trandb_peer_messages_total";

/// A rare path: its name, and where it is counted.
type Path = (&'static str, Source);

enum Source {
    /// A counter, or the observations of a histogram, summed over all labels that are not specified.
    Metric(&'static str),
    /// A log message of a node or of an injected fault.
    Line(&'static str),
    /// Messages that arrived.
    Delivered,
    /// Messages that the network lost or held back.
    Withheld,
}

/// The paths that sweeps report: injected faults, and the behavior of nodes.
const PATHS: &[Path] = &[
    ("fault: planned", Source::Line("fault begins")),
    ("fault: segment lost and sent again", Source::Line("a segment is lost and sent again")),
    ("fault: connection broken", Source::Line("a connection breaks")),
    ("fault: message lost or held back", Source::Withheld),
    ("fault: sync takes long", Source::Line("a sync takes long")),
    ("fault: message taken up late", Source::Line("an actor takes up a message late")),
    ("fault: disk call failed", Source::Line("the disk fails a call")),
    ("fault: machine without power", Source::Line("power off")),
    ("messages delayed, each by its own time", Source::Delivered),
    ("elections", Source::Metric("trandb_raft_elections_total")),
    ("leader changes", Source::Metric("trandb_raft_leader_changes_total")),
    ("replicas that fell asleep", Source::Metric("trandb_raft_sleeps_total")),
    ("replicas that woke", Source::Metric("trandb_raft_wakeups_total")),
    ("checkpoints", Source::Metric("trandb_checkpoint_seconds")),
    ("merges of runs", Source::Metric("trandb_compaction_seconds")),
    ("size-tiered merges", Source::Metric("trandb_compactions_total strategy=size-tiered")),
    ("leveled merges", Source::Metric("trandb_compactions_total strategy=leveled")),
    ("pages of expiry indexes read", Source::Metric("trandb_expiry_index_reads_total")),
    ("bytes evicted", Source::Metric("trandb_evicted_bytes_total")),
    ("blocks and keys read from disk", Source::Metric("trandb_tier_misses_total")),
    ("snapshots installed", Source::Metric("trandb_raft_snapshots_installed_total")),
    ("transaction retries", Source::Metric("trandb_txn_retries_total")),
    ("read-index rounds", Source::Metric("trandb_read_index_rounds_total")),
    ("chunked messages", Source::Metric("trandb_peer_bulk_messages_total")),
    ("links redialed", Source::Metric("trandb_peer_redials_total")),
    ("peer exits noticed", Source::Metric("trandb_peer_exits_total")),
    ("peers suspected", Source::Line("peer missed its heartbeats")),
    ("failed peer calls", Source::Metric("trandb_peer_rpc_errors_total")),
    ("transactions", Source::Metric("trandb_txn_commits_total")),
    ("commits in one partition", Source::Metric("trandb_txn_commits_total kind=one")),
    ("commits across partitions", Source::Metric("trandb_txn_commits_total kind=several")),
    ("spilled transactions", Source::Metric("trandb_txn_spills_total")),
    ("staged commits", Source::Metric("trandb_txn_staged_commits_total")),
    ("forwarded statements and batches", Source::Metric("trandb_txn_forwarded_total")),
    ("transactions aborted", Source::Metric("trandb_txn_aborts_total")),
    ("pushes", Source::Metric("trandb_txn_pushes_total")),
    ("outcomes asked for", Source::Metric("trandb_txn_inquiries_total")),
    ("pushes of aborted transactions", Source::Line("a pushed transaction is aborted")),
    ("orphans ended early", Source::Metric("trandb_txn_orphans_total")),
    ("key locks", Source::Metric("trandb_txn_lock_wait_seconds")),
    ("locks filtered on a snapshot", Source::Line("a lock request filters its rows on a snapshot")),
    ("locks granted without a value", Source::Line("locked keys are read at a new timestamp")),
    ("locks revoked", Source::Metric("trandb_txn_lock_revocations_total")),
    ("counters raised under a lock", Source::Line(crate::workload::MUTEX_COMMIT)),
    ("lock timeouts", Source::Line("a key's lock was not had in time")),
    ("deadlocks", Source::Metric("trandb_txn_deadlocks_total")),
    ("early locks", Source::Metric("trandb_txn_early_locks_total")),
    ("reads by followers", Source::Metric("trandb_follower_reads_total")),
    ("splits and merges", Source::Metric("trandb_reshapes_total")),
    ("pages copied by a source's leader", Source::Line("a page was copied for the controller")),
    ("bytes of runs shared", Source::Metric("trandb_run_shared_bytes_total")),
    ("lists of dropped keyspaces shortened", Source::Line("shortening the list of dropped keyspaces")),
    ("moves by the planner", Source::Metric("trandb_replica_moves_total")),
    ("full memories", Source::Metric("trandb_memory_refused_writes_total")),
    ("actors restarted", Source::Metric("trandb_actor_restarts_total")),
    ("nodes failed", Source::Line("the node failed, as it must")),
    ("disks replaced", Source::Line("power off, and the disk is replaced")),
    ("corrupt logs refused", Source::Line("the node refuses its corrupt log")),
    ("quiet periods", Source::Line("clients rest")),
    ("membership changes", Source::Line(MEMBERSHIP_CHANGED)),
    ("crashes after membership changes", Source::Line("a crash follows a membership change")),
    ("nodes removed", Source::Line("a member was removed")),
    ("outages with service", Source::Line("the cluster serves during an outage")),
    ("keyspaces dropped", Source::Line("a keyspace was dropped beside another")),
    ("programs committed", Source::Line("a program has committed")),
    ("expiries timed", Source::Line("an expiry was timed")),
    ("SQL transfers", Source::Line("an SQL transfer has committed")),
    ("SQL blocks read in real-time order", Source::Line("an SQL block has read in real-time order")),
    ("SQL filtered updates", Source::Line("a filtered SQL update has committed")),
    ("SQL jobs taken", Source::Line("an SQL job was taken")),
    ("reshapes under SQL", Source::Line("a split or merge begins under SQL")),
    ("keys ingested", Source::Metric("trandb_ingested_keys_total")),
    ("batches imported", Source::Line("a batch was imported")),
    ("SQL schema changes", Source::Line("an SQL schema change has committed")),
    ("SQL document audits", Source::Line("an audit of SQL documents is complete")),
    ("large SQL values", Source::Line("a large value is written or deleted")),
    ("data model audits", Source::Line("an audit of the data models is complete")),
    ("SQL policies", Source::Line("all SQL policies have run")),
    ("automatic indexes", Source::Line("a search has used an automatic index")),
    ("SQL audits", Source::Line("an SQL audit is complete")),
    ("boots", Source::Line("booted")),
];

/// All metrics of this process. Clones share their state.
#[derive(Clone, Default)]
pub struct Coverage(Arc<Mutex<BTreeMap<String, Arc<Cell>>>>);

impl Coverage {
    /// Installs the global metrics recorder of this process.
    ///
    /// # Panics
    /// If a recorder is already installed.
    pub fn install() -> Self {
        let coverage = Self::default();
        metrics::set_global_recorder(coverage.clone())
            .expect("a simulation is the only thing in its process");
        coverage
    }

    /// How often each rare path was taken.
    pub fn paths(&self, observer: &Observer, trace: &Trace) -> Vec<(&'static str, u64)> {
        PATHS
            .iter()
            .map(|(name, source)| match source {
                Source::Metric(metric) => (*name, self.sum(metric)),
                Source::Line(line) => (*name, observer.count(line)),
                Source::Delivered => (*name, trace.delivered()),
                Source::Withheld => (*name, trace.withheld()),
            })
            .collect()
    }

    /// The highest value that a gauge has had under any of its labels.
    pub fn highest(&self, gauge: &str) -> u64 {
        self.cells(gauge).iter().map(|cell| cell.highest.load(Ordering::Relaxed)).max().unwrap_or_default()
    }

    /// The messages that the node on this runtime has sent to its peers, or all nodes together.
    pub fn messages(&self, runtime: Option<runtime::Id>) -> u64 {
        self.sum(&runtime.map_or(MESSAGES.to_owned(), |runtime| format!("{MESSAGES} {runtime}")))
    }

    /// A counter's sum over its labels.
    pub fn sum(&self, metric: &str) -> u64 {
        self.cells(metric).iter().map(|cell| cell.count.load(Ordering::Relaxed)).sum()
    }

    fn cells(&self, name: &str) -> Vec<Arc<Cell>> {
        let cells = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let named = |key: &String| {
            key.strip_prefix(name).is_some_and(|labels| labels.is_empty() || labels.starts_with(' '))
        };
        cells.iter().filter(|(key, _)| named(key)).map(|(_, cell)| cell.clone()).collect()
    }

    fn cell(&self, key: &Key) -> Arc<Cell> {
        let mut name = key.name().to_owned();
        if name == MESSAGES {
            name = format!("{name} {}", Handle::current().id());
        }
        for label in key.labels() {
            name.push_str(&format!(" {}={}", label.key(), label.value()));
        }
        self.0.lock().unwrap_or_else(PoisonError::into_inner).entry(name).or_default().clone()
    }
}

/// One metric under one set of labels.
#[derive(Default)]
struct Cell {
    count: AtomicU64,
    /// A gauge's value. The gauges that are checked hold integers.
    value: AtomicU64,
    highest: AtomicU64,
}

impl Cell {
    fn to(&self, value: u64) {
        self.value.store(value, Ordering::Relaxed);
        self.highest.fetch_max(value, Ordering::Relaxed);
    }
}

impl CounterFn for Cell {
    fn increment(&self, by: u64) {
        self.count.fetch_add(by, Ordering::Relaxed);
    }

    fn absolute(&self, value: u64) {
        self.count.fetch_max(value, Ordering::Relaxed);
    }
}

impl GaugeFn for Cell {
    fn increment(&self, by: f64) {
        self.to(self.value.load(Ordering::Relaxed).saturating_add(by as u64));
    }

    fn decrement(&self, by: f64) {
        self.to(self.value.load(Ordering::Relaxed).saturating_sub(by as u64));
    }

    fn set(&self, value: f64) {
        self.to(value as u64);
    }
}

impl HistogramFn for Cell {
    fn record(&self, _: f64) {
        self.count.fetch_add(1, Ordering::Relaxed);
    }
}

impl Recorder for Coverage {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        Counter::from_arc(self.cell(key))
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::from_arc(self.cell(key))
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::from_arc(self.cell(key))
    }
}
