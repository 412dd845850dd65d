//! The cumulative statistics of `pg_stat_database` and `pg_stat_all_tables`.
//!
//! A session collects [`Counts`] without a lock, and adds them to its node's [`Counters`] when its transaction ends.
//!
//! **Caveat:** a node counts only the statements that it executes, and starts from zero.

use crate::definitions::{Catalog, Object, ObjectId, PUBLIC, TEMPORARY, Table};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The counters of dropped objects are removed whenever the number of counters has grown by this many.
const PRUNE_STEP: usize = 4096;

/// An event in a database or a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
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
#[derive(Debug, Default)]
pub struct Counts(BTreeMap<(ObjectId, Event), i64>);

impl Counts {
    fn add_to(&mut self, id: ObjectId, event: Event, count: i64) {
        *self.0.entry((id, event)).or_default() += count;
    }

    /// Ignores a temporary table, whose OID is known only to its session.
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

#[derive(Debug, Default)]
struct Totals {
    counts: Counts,
    /// The time of each database's last reset.
    resets: BTreeMap<ObjectId, i64>,
    /// The number of counters after the last pruning.
    retained: usize,
}

/// The totals of a node.
#[derive(Debug, Default)]
pub struct Counters(Mutex<Totals>);

impl Counters {
    fn totals(&self) -> MutexGuard<'_, Totals> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts an event of a database, and drains a session's counts.
    pub fn publish(&self, database: ObjectId, event: Event, pending: &mut Counts) {
        let counts = &mut self.totals().counts;
        counts.add_to(database, event, 1);
        // Unlike `take`, this keeps the map's node for the next transaction.
        while let Some(((table, event), count)) = pending.0.pop_first() {
            counts.add_to(table, event, count);
            if matches!(event, Event::Insert | Event::Update | Event::Delete) {
                counts.add_to(database, event, count);
            }
        }
    }

    pub fn record_vacuum(&self, table: ObjectId, now: i64) {
        let counts = &mut self.totals().counts;
        counts.add_to(table, Event::Vacuum, 1);
        counts.0.insert((table, Event::VacuumTime), now);
    }

    pub fn get(&self, id: ObjectId, event: Event) -> i64 {
        self.totals().counts.get(id, event)
    }

    /// See [`Counts::index_scans`].
    pub fn index_scans(&self, table: &Table) -> Option<i64> {
        self.totals().counts.index_scans(table)
    }

    /// The sequential scans of a table, or the scans of an index.
    pub fn scans(&self, id: ObjectId, catalog: &Catalog) -> i64 {
        let Some(table) = catalog.definer_of(id).map(Object::id) else { return 0 };
        self.get(table, if table == id { Event::SequentialScan } else { Event::IndexScan(id) })
    }

    /// Zeroes the counters of the current database.
    pub fn reset(&self, catalog: &Catalog, now: i64) {
        let (mut totals, database) = (self.totals(), catalog.placement_id());
        totals.counts.0.retain(|(id, _), _| *id != database && catalog.own_object(*id).is_none());
        totals.resets.retain(|id, _| *id == PUBLIC || catalog.object(*id).is_some());
        totals.resets.insert(database, now);
    }

    pub fn reset_time(&self, database: ObjectId) -> Option<i64> {
        self.totals().resets.get(&database).copied()
    }

    /// Removes the counters of dropped objects. `current` is called under the lock, so it is newer than every counter.
    pub fn prune<C: AsRef<Catalog>>(&self, current: impl FnOnce() -> C) {
        let mut totals = self.totals();
        if totals.counts.0.len() < totals.retained + PRUNE_STEP {
            return;
        }
        let catalog = current();
        totals.counts.0.retain(|&(id, event), _| match (catalog.as_ref().object(id), event) {
            (Some(Object::Table(table)), Event::IndexScan(index)) => {
                table.rows.id == index || table.indexes.iter().any(|own| own.id == index)
            }
            (object, _) => object.is_some() || id == PUBLIC,
        });
        totals.retained = totals.counts.0.len();
    }
}
