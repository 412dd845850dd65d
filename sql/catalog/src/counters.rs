//! The cumulative statistics of `pg_stat_database` and `pg_stat_all_tables`.
//!
//! A session collects [`Counts`] without a lock, and adds them to its node's [`Counters`] when its transaction ends.
//! A query of the views first fetches the totals of the other nodes, and shows the sums.
//!
//! **Caveat:** the counts are in memory, so a restart drops those of one node.

use crate::definitions::{Catalog, Object, ObjectId, PUBLIC, TEMPORARY, Table};
use bytes::Bytes;
use foldhash::fast::FixedState;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use trandb_api::NodeId;

/// The counters of dropped objects are removed whenever the number of counters has grown by this many.
const PRUNE_STEP: usize = 4096;

/// The room for counts that a session keeps between transactions.
const PENDING_KEPT: usize = 32;

/// An event in a database or a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Event {
    Session,
    Commit,
    Rollback,
    Deadlock,
    Insert,
    Update,
    Delete,
    Analyze,
    AutoAnalyze,
    Vacuum,
    /// Not a count, but the time of the last `VACUUM`.
    VacuumTime,
    SequentialScan,
    /// With the OID of the index.
    IndexScan(ObjectId),
}

/// Numbers of events, by the OID of a table or the key of a database.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Counts(HashMap<(ObjectId, Event), i64, FixedState>);

impl Counts {
    #[inline]
    fn add_to(&mut self, id: ObjectId, event: Event, count: i64) {
        *self.0.entry((id, event)).or_default() += count;
    }

    /// Ignores a temporary table, whose OID is known only to its session.
    #[inline]
    pub fn add(&mut self, table: &Table, event: Event, count: usize) {
        if table.schema != TEMPORARY {
            self.add_to(table.id, event, count as i64);
        }
    }

    pub fn get(&self, id: ObjectId, event: Event) -> i64 {
        self.0.get(&(id, event)).copied().unwrap_or(0)
    }

    /// The scans of all indexes of a table. None if it has no index.
    pub fn index_scans(&self, table: &Table) -> Option<i64> {
        let indexes = table.all_indexes().chain(table.automatic_indexes());
        indexes.map(|index| self.get(table.id, Event::IndexScan(index.id))).reduce(|sum, next| sum + next)
    }
}

/// The statistics of the statements that one node has executed.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Report {
    counts: Counts,
    /// The time of each database's last reset.
    resets: BTreeMap<ObjectId, i64>,
}

/// A request about the counters of a node. See [`Counters::serve`].
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    Report,
    /// Zeroes the counters of a database and of its tables.
    Reset {
        database: ObjectId,
        tables: BTreeSet<ObjectId>,
        at: i64,
    },
}

impl Request {
    /// The reset of the current database.
    pub fn reset(catalog: &Catalog, at: i64) -> Self {
        let tables = catalog.permanent_tables().map(|table| table.id).collect();
        Self::Reset { database: catalog.placement_id(), tables, at }
    }

    pub fn encoded(&self) -> Bytes {
        encode(self)
    }
}

fn encode(value: &impl Serialize) -> Bytes {
    rmp_serde::to_vec_named(value).expect("plain data always encodes").into()
}

/// The process ID of a session, and the time at which its statement began.
pub type StatementId = (i32, i64);

#[derive(Debug, Default)]
struct Totals {
    own: Report,
    /// The last report of each other member.
    peers: BTreeMap<NodeId, Report>,
    /// The statement for which the reports were last fetched.
    fetched_for: Option<StatementId>,
    /// The number of own counters after the last pruning.
    retained: usize,
}

impl Totals {
    fn reports(&self) -> impl Iterator<Item = &Report> {
        std::iter::once(&self.own).chain(self.peers.values())
    }
}

/// The totals of a node, and what it knows of the other nodes' totals.
#[derive(Debug, Default)]
pub struct Counters(Mutex<Totals>);

impl Counters {
    fn totals(&self) -> MutexGuard<'_, Totals> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts an event of a database, and drains a session's counts.
    pub fn publish(&self, database: ObjectId, event: Event, pending: &mut Counts) {
        let counts = &mut self.totals().own.counts;
        counts.add_to(database, event, 1);
        for ((table, event), count) in pending.0.drain() {
            counts.add_to(table, event, count);
            if matches!(event, Event::Insert | Event::Update | Event::Delete) {
                counts.add_to(database, event, count);
            }
        }
        pending.0.shrink_to(PENDING_KEPT);
    }

    pub fn record_vacuum(&self, table: ObjectId, now: i64) {
        let counts = &mut self.totals().own.counts;
        counts.add_to(table, Event::Vacuum, 1);
        counts.0.insert((table, Event::VacuumTime), now);
    }

    /// The sum over all nodes, or the latest time.
    pub fn get(&self, id: ObjectId, event: Event) -> i64 {
        let totals = self.totals();
        let values = totals.reports().map(|report| report.counts.get(id, event));
        if event == Event::VacuumTime { values.max().unwrap_or(0) } else { values.sum() }
    }

    /// The sum of [`Counts::index_scans`] over all nodes.
    pub fn index_scans(&self, table: &Table) -> Option<i64> {
        self.totals().reports().map(|report| report.counts.index_scans(table)).sum()
    }

    pub fn reset_time(&self, database: ObjectId) -> Option<i64> {
        self.totals().reports().filter_map(|report| report.resets.get(&database).copied()).max()
    }

    /// Answers an encoded [`Request`]. None if it cannot be decoded.
    pub fn serve(&self, request: &[u8]) -> Option<Bytes> {
        let (request, mut totals) = (rmp_serde::from_slice(request).ok()?, self.totals());
        let Request::Reset { database, tables, at } = request else { return Some(encode(&totals.own)) };
        let Totals { own, peers, .. } = &mut *totals;
        own.resets.insert(database, at);
        for report in std::iter::once(own).chain(peers.values_mut()) {
            report.counts.0.retain(|(id, _), _| *id != database && !tables.contains(id));
        }
        Some(Bytes::new())
    }

    /// Whether a statement has yet to fetch the reports. It may read the views once for each table.
    pub fn needs_reports(&self, statement: StatementId) -> bool {
        self.totals().fetched_for != Some(statement)
    }

    /// Takes the answers of all other members to [`Request::Report`]. One that has not answered keeps its last report.
    pub fn receive(&self, statement: StatementId, answers: Vec<(NodeId, Option<Bytes>)>) {
        let decode = |answer: Option<Bytes>| rmp_serde::from_slice::<Report>(&answer?).ok();
        let reports = Vec::from_iter(answers.into_iter().map(|(node, answer)| (node, decode(answer))));
        let mut totals = self.totals();
        totals.fetched_for = Some(statement);
        let peers = &mut totals.peers;
        let mut earlier = std::mem::take(peers);
        for (node, report) in reports {
            peers.extend(report.or_else(|| earlier.remove(&node)).map(|report| (node, report)));
        }
    }

    /// Removes the counters of dropped objects. `current` is called under the lock, so it is newer than every counter.
    pub fn prune<C: AsRef<Catalog>>(&self, current: impl FnOnce() -> C) {
        let mut totals = self.totals();
        if totals.own.counts.0.len() < totals.retained + PRUNE_STEP {
            return;
        }
        let catalog = current();
        totals.own.counts.0.retain(|&(id, event), _| match (catalog.as_ref().object(id), event) {
            (Some(Object::Table(table)), Event::IndexScan(index)) => {
                table.rows.id == index || table.indexes.iter().any(|own| own.id == index)
            }
            (object, _) => object.is_some() || id == PUBLIC,
        });
        totals.own.resets.retain(|id, _| *id == PUBLIC || catalog.as_ref().object(*id).is_some());
        totals.retained = totals.own.counts.0.len();
    }
}
