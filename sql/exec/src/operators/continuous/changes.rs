//! The writers' side: each statement logs the times of the rows that it has changed.

use super::ranges::{Ranges, Times};
use super::state::append;
use crate::operators::Exec;
use crate::operators::dml::{Work, WriteObserver};
use std::collections::BTreeMap;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::{ObjectId, Table};
use trandb_sql_expr::functions::time::bucket::time_of;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// The ranges in a log record. A statement with more also invalidates the smallest gaps between them.
const RECORD_RANGES_MAX: usize = 16;

/// A statement reduces its times to that many ranges whenever it has collected this many.
const COLLECTED_MAX: usize = 1024;

/// The times that a statement has changed in each table. None for a table without aggregates.
#[derive(Debug, Default)]
struct ChangedTimes(BTreeMap<ObjectId, Option<Vec<Times>>>);

impl ChangedTimes {
    fn is_empty(&self) -> bool {
        self.0.values().all(Option::is_none)
    }
}

/// Invalidates the buckets that contain changed rows.
pub(in crate::operators) struct Invalidation;

impl WriteObserver for Invalidation {
    fn row_written(&self, table: &Table, row: &[Value], exec: &mut Exec<'_>) {
        note_row(table, row, exec);
    }

    fn row_deleted(&self, table: &Table, row: &[Value], exec: &mut Exec<'_>) {
        if table.time_dimension().is_some() && !is_planted(Planted::DeletesSkipInvalidation) {
            note_row(table, row, exec);
        }
    }

    fn statement_ended<'a>(&self, exec: &'a mut Exec<'_>) -> Work<'a> {
        if exec.pending().state::<ChangedTimes>()?.is_empty() {
            None
        } else {
            Some(Box::pin(log_changes(exec)))
        }
    }
}

/// Notes an inserted row, or one version of an updated row.
pub(super) fn note_row(table: &Table, row: &[Value], exec: &mut Exec<'_>) {
    let Some(time) = table.time_dimension().and_then(|id| time_of(&row[table.place(id)?])) else { return };
    let environment = exec.environment;
    let if_needed = || environment.catalog.aggregates_of(table.id).next().map(|_| Vec::new());
    if let Some(times) =
        exec.pending().state_mut::<ChangedTimes>().0.entry(table.id).or_insert_with(if_needed)
    {
        times.push(time..=time);
        if times.len() == COLLECTED_MAX {
            *times = Ranges::of(times.drain(..)).coarsened(RECORD_RANGES_MAX).iter().collect();
        }
    }
}

/// Writes the noted times to the log of each aggregate.
pub(super) async fn log_changes(exec: &mut Exec<'_>) -> Result<()> {
    let environment = exec.environment;
    for (source, times) in std::mem::take(&mut exec.pending().state_mut::<ChangedTimes>().0) {
        let ranges = Ranges::of(times.unwrap_or_default()).coarsened(RECORD_RANGES_MAX);
        for aggregate in Vec::from_iter(environment.catalog.aggregates_of(source)) {
            append(&aggregate.log, &ranges, exec).await?;
        }
    }
    Ok(())
}
