//! The writers' side: each statement logs the times of the rows that it has changed.

use super::ranges::{ALL_TIME, Ranges, Times};
use super::state::append;
use crate::catalog::{Catalog, ObjectId, Table};
use crate::error::Result;
use crate::exec::Exec;
use crate::functions::time::bucket::time_of;
use crate::kv::Fault;
use crate::store::Amendment;
use crate::value::Value;
use std::collections::BTreeMap;

/// The ranges in a log record. A statement with more also invalidates the smallest gaps between them.
const RECORD_RANGES_MAX: usize = 16;

/// A statement reduces its times to that many ranges whenever it has collected this many.
const COLLECTED_MAX: usize = 1024;

/// The times that a statement has changed in each table. None for a table without aggregates.
#[derive(Debug, Default)]
pub(crate) struct ChangedTimes(BTreeMap<ObjectId, Option<Vec<Times>>>);

impl ChangedTimes {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.values().all(Option::is_none)
    }
}

/// Notes an inserted row, or one version of an updated row.
pub(crate) fn note_row(table: &Table, row: &[Value], exec: &mut Exec<'_>) {
    let Some(time) = table.time_dimension().and_then(|id| time_of(&row[table.place(id)?])) else { return };
    let environment = exec.environment;
    let if_needed = || environment.catalog.aggregates_of(table.id).next().map(|_| Vec::new());
    if let Some(times) = exec.pending().changed_times.0.entry(table.id).or_insert_with(if_needed) {
        times.push(time..=time);
        if times.len() == COLLECTED_MAX {
            *times = Ranges::of(times.drain(..)).coarsened(RECORD_RANGES_MAX).iter().collect();
        }
    }
}

pub(crate) fn note_deleted(table: &Table, row: &[Value], exec: &mut Exec<'_>) {
    if table.time_dimension().is_some() && !exec.database.is_planted(Fault::DeletesSkipInvalidation) {
        note_row(table, row, exec);
    }
}

/// Writes the noted times to the log of each aggregate.
pub(crate) async fn log_changes(exec: &mut Exec<'_>) -> Result<()> {
    let environment = exec.environment;
    for (source, times) in std::mem::take(&mut exec.pending().changed_times.0) {
        let ranges = Ranges::of(times.unwrap_or_default()).coarsened(RECORD_RANGES_MAX);
        for aggregate in Vec::from_iter(environment.catalog.aggregates_of(source)) {
            append(&aggregate.log, &ranges, exec).await?;
        }
    }
    Ok(())
}

/// For a transaction that has written a table under the catalog `then`. Its times are no longer known, so it invalidates all of a new aggregate.
pub(crate) async fn follow_catalog(then: &Catalog, table: &Table, exec: &mut Exec<'_>) -> Result<()> {
    let now = exec.environment.catalog.clone();
    for dropped in Vec::from_iter(then.aggregates_not_in(&now, table.id)) {
        exec.store.amend(Amendment::Discard(dropped.log.clone())).await?;
    }
    for created in Vec::from_iter(now.aggregates_not_in(then, table.id)) {
        append(&created.log, &Ranges::of([ALL_TIME]), exec).await?;
        exec.store.settle().await?;
    }
    Ok(())
}
