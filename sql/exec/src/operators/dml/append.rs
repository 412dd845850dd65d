//! A fast path for bulk inserts into a table without triggers or constraints other than `NOT NULL` and unique keys.
//!
//! The statement does not read the table, and its keys need no locks: either the table has no unique key, or it is being ingested. So the rows need
//! neither the `Writer` nor the session's write buffer.

use super::insert::whole_row;
use super::part::Part;
use super::{change_log, write};
use crate::kv::large::puts_of;
use crate::operators::{BATCH, Exec, WRITE_OBSERVERS, table_access};
use bytes::{Bytes, BytesMut};
use trandb_sql_catalog::counters::Event;
use trandb_sql_catalog::definitions::{Deferral, Index};
use trandb_sql_catalog::encoding::KeyBuilder;
use trandb_sql_catalog::index::visit_entries;
use trandb_sql_catalog::large::split;
use trandb_sql_catalog::store::Mutation;
use trandb_sql_catalog::stored::{build_key, build_value};
use trandb_sql_expr::plan::{ChangeKind, Expr, Plan};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;

/// Fewer rows are better left in the write buffer.
pub(super) const ROWS_MIN: usize = 64;

/// A request ends at this size.
const REQUEST_BYTES: usize = 1 << 20;

/// The size of an allocation that small keys and values share.
const ARENA_BYTES: usize = 8 << 10;

#[derive(Default)]
struct Arena(BytesMut);

impl Arena {
    fn copy(&mut self, bytes: &[u8]) -> Bytes {
        if bytes.is_empty() || bytes.len() > ARENA_BYTES / 8 {
            return Bytes::copy_from_slice(bytes);
        }
        if self.0.capacity() < bytes.len() {
            self.0 = BytesMut::with_capacity(ARENA_BYTES);
        }
        self.0.extend_from_slice(bytes);
        self.0.split().freeze()
    }
}

/// Whether a change can take this path. That may become true when its table begins to be ingested.
pub(super) fn applies(part: &Part<'_>, exec: &Exec<'_>) -> bool {
    let (change, table) = (part.change, &part.change.table);
    let ChangeKind::Insert { source, defaults, conflict: None, .. } = &change.kind else { return false };
    let is_ingested = exec.store.has_ingested(&table.rows.keyspace);
    let misses_new_rows = || match source {
        Plan::Values(rows) => rows.iter().flatten().all(|value| !value.needs_database()),
        Plan::Named { .. } => true,
        // Its first batches may be too small to start ingest.
        query => is_ingested && !query.may_read(table.id),
    };
    let is_plain = |index: &Index| {
        !index.is_building
            && !index.is_automatic
            && !index.is_invalid
            && index.deferral == Deferral::Never
            && !index.is_exclusion()
    };
    let needs_no_locks = match is_ingested {
        true => {
            let is_unchecked = !table.has_primary_key() && table.indexes.is_empty();
            table.indexes.iter().all(is_plain) && (is_unchecked || table.hypertable.is_none())
        }
        false => table_access(table).allows_append() && !table.has_primary_key() && table.indexes.is_empty(),
    };
    let is_bare = table.triggers.is_empty() && table.foreign_keys.is_empty();
    let computes_little = defaults.iter().all(|(_, default)| !default.needs_database())
        && change.rules.generated.is_empty()
        && change.returning.is_none();
    let has_no_conditions = part.filter.is_none()
        && change.checks.is_empty()
        && change.rules.checks.is_empty()
        && change.rules.partition.is_none();
    let is_outermost = part.is_whole_statement && !change.has_overlap && exec.environment.frame.depth == 0;
    needs_no_locks && is_bare && computes_little && has_no_conditions && is_outermost && misses_new_rows()
}

pub(super) async fn append(
    part: &mut Part<'_>,
    rows: Vec<Row>,
    (places, defaults): (&[usize], &[(usize, Expr)]),
    exec: &mut Exec<'_>,
) -> Result<()> {
    let (table, mut rows) = (&part.change.table, rows.into_iter());
    let (version, has_key) = (write::own_version(exec), table.has_primary_key());
    let (is_ingested, is_logged) =
        (exec.store.has_ingested(&table.rows.keyspace), change_log::is_logged(table, exec));
    let (mut key_buffer, mut value_buffer, mut arena) = (KeyBuilder::default(), Vec::new(), Arena::default());
    part.changed.count += rows.len() as u64;
    exec.count_events(table, Event::Insert, rows.len());
    while rows.len() > 0 {
        // For the error of a duplicate key: the rows, and the row and the index of each put.
        let expected = rows.len().min(BATCH);
        let (mut written, mut origins) = (Vec::with_capacity(expected), Vec::with_capacity(expected));
        let (mut puts, mut bytes, mut checked) = (Vec::with_capacity(expected), 0, Ok(()));
        while puts.len() < BATCH
            && bytes < REQUEST_BYTES
            && let Some(supplied) = rows.next()
        {
            let mut row = whole_row(supplied, places, table.columns.len());
            for (place, default) in defaults {
                row[*place] = exec.of_row(default, &[]).await?;
            }
            exec.sequences.row_ids.assign(table, &mut row, exec.environment);
            checked = write::check(table, &part.change.rules, &row, exec).await;
            if checked.is_err() {
                break;
            }
            WRITE_OBSERVERS.iter().for_each(|observer| observer.row_written(table, &row, exec));

            build_key(table, &table.rows, &row, &mut key_buffer);
            build_value(table, &row, version, &mut value_buffer)?;
            let (key, value) = (arena.copy(key_buffer.as_bytes()), arena.copy(&value_buffer));
            let (first, encoded) =
                (puts.len(), split(table, &key, value, &|| Some(exec.database.random().into()))?);
            puts.extend(puts_of(table, key, encoded, has_key));
            origins.resize(puts.len(), (written.len(), &table.rows));
            for index in &table.indexes {
                let row_key = puts[first].key.clone();
                visit_entries((table, index), (&row[..], &row_key), &mut key_buffer, &mut |entry| {
                    let (key, value) = (arena.copy(entry.key), Some(arena.copy(entry.value)));
                    puts.push(Mutation::new(index.keyspace.clone(), key, value, entry.is_new));
                });
                origins.resize(puts.len(), (written.len(), index));
            }
            bytes += puts[first..].iter().map(Mutation::bytes).sum::<usize>();
            written.push(row);
        }

        // The session learns from its buffer which shared tables it has written.
        let last = puts.pop_if(|_| rows.len() == 0 && !is_ingested);
        let count = puts.len();
        exec.pause(count).await?;
        let done = exec.store.write_all(puts).await?;
        // The first of two errors counts.
        if let Some(&(row, index)) = origins[..count].get(done) {
            return Err(write::duplicate(table, index, &written[row]));
        }
        checked?;
        for row in written.iter().filter(|_| is_logged) {
            Box::pin(change_log::insert(table, row, exec)).await?;
        }
        if let Some(Mutation { keyspace, key, value, .. }) = last {
            exec.store.write(&keyspace, key, value).await?;
        }
    }
    exec.store.flush().await
}
