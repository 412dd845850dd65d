//! Deferrable and invalid unique constraints. Their indexes allow duplicates, which are looked for at the end of the statement.
//!
//! The check locks the common prefix of the entries, so that a second writer of the same values waits. A lock can be lost, so the
//! entries are also read as [`ReadMode::Checked`].

use super::lock::lock_in_order;
use super::references::{ROWS_PER_BATCH, columns};
use super::write;
use crate::operators::keys::after;
use crate::operators::queue::{Definitions, Queued, pop_number, values_bytes};
use crate::operators::{Exec, rows_with};
use bytes::Bytes;
use std::sync::Arc;
use trandb_sql_catalog::deferred::Waiting;
use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_catalog::store::{Lock, LockMode, Range, ReadMode};
use trandb_sql_catalog::stored::entry_key;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{Row, Value};

/// The prefix that a row's entry shares with its duplicates. None unless the index is deferrable and the row can have any.
pub fn deferrable_key(table: &Table, index: &Index, row: &[Value]) -> Option<Bytes> {
    let has_null = || columns(table, &index.column_ids(), row).iter().any(Value::is_null);
    (index.is_checked_key() && (index.options.nulls_not_distinct || !has_null()))
        .then(|| entry_key(table, index, row, &Bytes::new()).0)
}

/// A row's values in the index at a position.
pub(super) struct NewValues {
    pub(super) table: Arc<Table>,
    pub(super) position: usize,
    pub(super) values: Row,
}

impl NewValues {
    pub(super) fn index(&self) -> &Index {
        &self.table.indexes[self.position]
    }

    /// A row with only these values.
    fn row(&self) -> Row {
        let mut row = vec![Value::Null; self.table.columns.len()];
        let places = self.index().columns.iter().filter_map(|part| self.table.place(part.column));
        places.zip(&self.values).for_each(|(place, value)| row[place] = value.clone());
        row
    }

    pub(super) fn violation(&self) -> SqlError {
        write::duplicate(&self.table, self.index(), &self.row())
    }
}

impl Queued for NewValues {
    type Shared = Definitions<Table>;

    fn bytes(&self) -> usize {
        size_of::<Self>() + values_bytes(&self.values)
    }

    fn into_row(mut self, tables: &mut Self::Shared) -> Row {
        self.values.push(Value::Int(self.position as i64));
        tables.push(self.table, &mut self.values);
        self.values
    }

    fn from_row(mut row: Row, tables: &Self::Shared) -> Option<Self> {
        Some(Self { table: tables.pop(&mut row)?, position: pop_number(&mut row)?, values: row })
    }
}

/// Queues the checks of the constraints that a row has new values for.
pub(super) fn note_row(table: &Arc<Table>, old: Option<&Row>, row: &Row, exec: &mut Exec<'_>) {
    for (position, index) in table.indexes.iter().enumerate() {
        let key = deferrable_key(table, index, row);
        if key.is_some() && key != old.and_then(|old| deferrable_key(table, index, old)) {
            let (values, written) = (columns(table, &index.column_ids(), row), exec.pending());
            let queue = written.unique.get_or_insert_default();
            written.growth += queue.push(NewValues { table: table.clone(), position, values });
        }
    }
}

pub(super) async fn check_queued(exec: &mut Exec<'_>) -> Result<()> {
    let Some(mut queue) = exec.pending().unique.take() else { return Ok(()) };
    while let Some(all) = queue.next(exec).await? {
        for batch in all.chunks(ROWS_PER_BATCH) {
            for position in Box::pin(find_duplicates(batch, exec)).await? {
                let (new, deferred) = (&batch[position], &exec.environment.deferred);
                let index = new.index();
                if !deferred.defers(index.id, index.deferral) {
                    return Err(new.violation());
                }
                let waiting =
                    Waiting { table: new.table.id, key: index.id, wanted: new.values.clone(), row: None };
                deferred.push(waiting, exec.memory_max)?;
            }
        }
    }
    Ok(())
}

/// Returns the positions of the values that several rows have, in ascending order.
pub(super) async fn find_duplicates(all: &[NewValues], exec: &mut Exec<'_>) -> Result<Vec<usize>> {
    let (mut positions, mut locks, mut ranges) = (Vec::new(), Vec::new(), Vec::new());
    for (position, new) in all.iter().enumerate() {
        let Some(start) = deferrable_key(&new.table, new.index(), &new.row()) else { continue };
        let keyspace = new.index().keyspace.clone();
        positions.push(position);
        locks.push((keyspace.clone(), start.clone(), Lock::Any(LockMode::Update)));
        ranges.push(Range { keyspace, end: after(&start), start, limit: 2, read_mode: ReadMode::Checked });
    }
    if positions.is_empty() {
        return Ok(positions);
    }
    exec.pause(positions.len()).await?;
    let mut locked = 0;
    while locked < locks.len() {
        locked += lock_in_order(&locks[locked..], exec).await?.len();
    }

    let (pages, mut duplicates) = (exec.store.scan_all(ranges.clone()).await?, Vec::new());
    for ((position, range), page) in positions.into_iter().zip(ranges).zip(pages) {
        let (new, mut next, mut count) = (&all[position], page.next, page.entries.len());
        while let Some(start) = next.filter(|_| count < 2) {
            let page = exec.store.scan(Range { start, ..range.clone() }).await?;
            (next, count) = (page.next, count + page.entries.len());
        }
        if new.index().is_building {
            count = count.max(
                rows_with(
                    exec,
                    &new.table,
                    &new.index().column_ids(),
                    &new.table.comparable_key(new.index(), &new.values),
                )
                .await?
                .len(),
            );
        }
        duplicates.extend((count > 1).then_some(position));
    }
    Ok(duplicates)
}
