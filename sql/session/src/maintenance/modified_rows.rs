//! Counts the rows that this node's transactions have changed in each table, for the automatic `ANALYZE`.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use trandb_sql_catalog::definitions::{Catalog, ObjectId, TEMPORARY, Table, is_due};
use trandb_sql_exec::lazy::LazyMap;

/// The least time between two attempts to analyze a table.
const INTERVAL_MICROS: u64 = 60_000_000;

/// The counts of an open transaction. They are published by its commit, because `ANALYZE` cannot see the rows earlier.
#[derive(Debug, Default)]
pub(crate) struct UncommittedRows {
    changed: Vec<(ObjectId, u64)>,
    /// The committed changes that its `ANALYZE` has covered.
    analyzed: LazyMap<ObjectId, u64>,
}

impl UncommittedRows {
    pub(crate) fn add(&mut self, table: &Table, rows: u64) {
        if rows == 0 || table.schema == TEMPORARY {
            return;
        }
        match self.changed.iter_mut().rfind(|(id, _)| *id == table.id) {
            Some((_, count)) => *count += rows,
            None => self.changed.push((table.id, rows)),
        }
    }
}

#[derive(Debug, Default)]
struct Count {
    rows: u64,
    attempted_at: Option<i64>,
    /// The version of the catalog and the rows with which the table existed and needed no statistics. It saves lookups on an idle node.
    checked: Option<(i64, u64)>,
}

/// The committed changes since each table was last analyzed.
#[derive(Debug, Default)]
pub struct ModifiedRows(Mutex<BTreeMap<ObjectId, Count>>);

impl ModifiedRows {
    fn counts(&self) -> MutexGuard<'_, BTreeMap<ObjectId, Count>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn publish(&self, committed: &UncommittedRows) {
        for (&table, &rows) in committed.analyzed.iter() {
            if let Some(count) = self.counts().get_mut(&table) {
                count.rows = count.rows.saturating_sub(rows);
            }
        }
        committed.changed.iter().for_each(|&(table, rows)| self.add(table, rows));
    }

    /// Notes that a transaction analyzes a table. Once it commits, the changes so far need no automatic `ANALYZE`.
    pub(super) fn note_analyzed(&self, table: ObjectId, transaction: &mut UncommittedRows) {
        transaction.analyzed.extend(self.counts().get(&table).map(|count| (table, count.rows)));
    }

    pub(crate) fn add(&self, table: ObjectId, rows: u64) {
        self.counts().entry(table).or_default().rows += rows;
    }

    /// The tables that need new statistics.
    pub fn due(&self, catalog: &Catalog, now: i64) -> Vec<ObjectId> {
        let mut due = Vec::new();
        for (&id, count) in self.counts().iter_mut() {
            let current = Some((catalog.version, count.rows));
            if count.checked == current
                || count.attempted_at.is_some_and(|at| now.abs_diff(at) < INTERVAL_MICROS)
            {
                continue;
            }
            match catalog.table(id) {
                Some(table) if is_due(table, count.rows) => due.push(id),
                Some(_) => count.checked = current,
                None => {}
            }
        }
        due
    }

    /// Resets a table's count at the start of an attempt, and returns it.
    pub(crate) fn take(&self, table: ObjectId, now: i64) -> u64 {
        let earlier = self.counts().insert(table, Count { rows: 0, attempted_at: Some(now), checked: None });
        earlier.map_or(0, |count| count.rows)
    }

    /// Forgets the tables that were dropped. `current` is called under the lock, so it is newer than every count.
    pub fn prune<C: AsRef<Catalog>>(&self, current: impl FnOnce() -> C) {
        let mut counts = self.counts();
        let catalog = current();
        let catalog = catalog.as_ref();
        counts.retain(|id, count| {
            count.checked.is_some_and(|(version, _)| version == catalog.version)
                || catalog.table(*id).is_some()
        });
    }
}
