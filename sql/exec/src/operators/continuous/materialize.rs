//! Refreshes a continuous aggregate: replaces its stored rows for a range of time buckets by the result of its query.

use super::changes::{log_changes, note_row};
use super::ranges::Times;
use super::state::LockedState;
use crate::operators::dml::write;
use crate::operators::{Exec, Operator, Outer};
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::Table;
use trandb_sql_catalog::encoding::{KeyBuilder, Part};
use trandb_sql_catalog::store::{Range, ReadMode};
use trandb_sql_catalog::stored::{StoredRow, read_row};
use trandb_sql_expr::functions::time::bucket::{time_of, value_at};
use trandb_sql_expr::plan::Plan;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::{Row, Value};

/// A transaction takes no further bucket once its old or its new rows have this size in memory, counted once for each index.
const BATCH_BYTES: usize = 4 << 20;

/// The stored rows that one request reads.
const PAGE_ROWS: usize = 1024;

/// The buckets that one transaction replaces. They end early if they have too many rows.
struct Batch<'a> {
    table: &'a Arc<Table>,
    /// The position and the type of the bucket column.
    place: usize,
    ty: Type,
    times: Times,
}

/// The old or the new rows of a batch so far.
#[derive(Default)]
struct BatchRows {
    bytes: usize,
    last_bucket: Option<i64>,
}

impl Batch<'_> {
    fn bucket(&self, row: &[Value]) -> i64 {
        time_of(&row[self.place]).unwrap_or(i64::MAX)
    }

    /// Whether the next row still belongs to the batch. A bucket is never split.
    fn admits(&mut self, row: &[Value], taken: &mut BatchRows, exec: &mut Exec<'_>) -> Result<bool> {
        let (bucket, bytes) =
            (self.bucket(row), size_of::<Row>() + row.iter().map(Value::weight).sum::<usize>());
        if taken.last_bucket.replace(bucket) != Some(bucket)
            && taken.bytes > BATCH_BYTES.min(exec.memory_max / 8)
        {
            self.times = *self.times.start()..=(bucket - 1).min(*self.times.end());
        }
        taken.bytes += bytes * (1 + self.table.indexes.len());
        exec.charge(bytes).map(|()| self.times.contains(&bucket))
    }

    fn key(&self, time: i64) -> bytes::Bytes {
        let mut key = KeyBuilder::default();
        key.push(&value_at(time, self.ty), Part::bytewise(self.ty));
        key.finish()
    }

    async fn old_rows(&mut self, exec: &mut Exec<'_>) -> Result<Vec<StoredRow>> {
        let after = self
            .times
            .end()
            .checked_add(1)
            .filter(|after| time_of(&value_at(*after, self.ty)) == Some(*after));
        let (mut next, end) = (Some(self.key(*self.times.start())), after.map(|after| self.key(after)));
        let (mut rows, mut taken) = (Vec::new(), BatchRows::default());
        while let Some(start) = next {
            let keyspace = self.table.rows.keyspace.clone();
            let range =
                Range { keyspace, start, end: end.clone(), limit: PAGE_ROWS, read_mode: ReadMode::Snapshot };
            let page = crate::kv::rows::scan_stored(&mut exec.store, range, &|_| true).await?;
            exec.pause(page.entries.len()).await?;
            for (key, value) in page.entries {
                let row = read_row(self.table, key, value)?;
                if !self.admits(&row.values, &mut taken, exec)? {
                    return Ok(rows);
                }
                rows.push(row);
            }
            next = page.next;
        }
        Ok(rows)
    }

    async fn new_rows(&mut self, plan: &Plan, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
        let (mut rows, mut taken) = (Vec::new(), BatchRows::default());
        let mut running = Operator::new(plan, Outer::default());
        while let Some(more) = running.next(exec).await? {
            for row in more {
                if !self.admits(&row, &mut taken, exec)? {
                    return Ok(rows);
                }
                rows.push(row);
            }
        }
        Ok(rows)
    }

    /// Also invalidates the aggregates that are stacked on this one.
    async fn replace(&self, old: Vec<StoredRow>, new: Vec<Row>, exec: &mut Exec<'_>) -> Result<()> {
        let table = self.table;
        for row in old {
            if self.times.contains(&self.bucket(&row.values)) {
                write::delete(table, &row, exec).await?;
                note_row(table, &row.values, exec);
                exec.pause(1).await?;
            }
        }

        let rules = trandb_sql_planner::bind::write_rules(table, true, exec.environment)?;
        for mut row in new {
            row.push(Value::Uuid(Arc::new(exec.environment.row_id())));
            row.resize(table.columns.len(), Value::Null);
            write::generate(&rules, &mut row, exec).await?;
            write::check(table, &rules, &row, exec).await?;
            write::insert(table, &row, exec).await?;
            note_row(table, &row, exec);
            exec.pause(1).await?;
        }
        log_changes(exec).await
    }
}

/// Recomputes the first buckets of a range, as many as fit a transaction. `plan` returns the query for a range.
///
/// Returns the part that is done, without the empty buckets at its start, and the number of new rows.
pub fn materialize<'f>(
    table: &'f Arc<Table>,
    times: Times,
    plan: &'f (dyn Fn(&Times) -> Result<Plan> + Sync),
    state: &'f mut LockedState,
    exec: &'f mut Exec<'_>,
) -> BoxFuture<'f, Result<(Times, u64)>> {
    Box::pin(async move {
        let place = table.time_dimension().and_then(|id| table.place(id));
        let place = place.ok_or_else(|| SqlError::internal("a continuous aggregate has no bucket column"))?;
        let mut batch = Batch { table, place, ty: table.columns[place].ty(), times };
        let old = batch.old_rows(exec).await?;
        let new = batch.new_rows(&plan(&batch.times)?, exec).await?;

        let now = (!batch.ty.is_integer()).then_some(exec.environment.now);
        state.validate(&batch.times, new.last().map(|row| batch.bucket(row)), now);
        let (first, count) =
            (new.first().map_or(*batch.times.start(), |row| batch.bucket(row)), new.len() as u64);
        batch.replace(old, new, exec).await?;
        Ok((first..=*batch.times.end(), count))
    })
}
