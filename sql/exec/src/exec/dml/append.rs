//! A fast path for bulk inserts into a table without indexes, triggers or constraints other than `NOT NULL`.
//!
//! Its keys are always new and the statement reads nothing, so the rows need neither the `Writer` nor the session's write buffer.

use super::insert::whole_row;
use super::part::Part;
use super::write;
use crate::exec::{BATCH, Exec, WRITE_OBSERVERS, table_access};
use crate::kv::large::{puts_of, salt};
use trandb_sql_catalog::large::split;
use trandb_sql_catalog::store::Put;
use trandb_sql_catalog::stored::{row_key, versioned_value};
use trandb_sql_expr::plan::{ChangeKind, Plan};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Row;

/// Fewer rows are better left in the write buffer.
pub(super) const ROWS_MIN: usize = 64;

/// A request ends at this size.
const REQUEST_BYTES: usize = 1 << 20;

/// Whether a change can take this path.
pub(super) fn applies(part: &Part<'_>, exec: &Exec<'_>) -> bool {
    let (change, table) = (part.change, &part.change.table);
    let ChangeKind::Insert { source, defaults, conflict: None, .. } = &change.kind else { return false };
    let reads_nothing = || match source {
        Plan::Values(rows) => rows.iter().flatten().all(|value| !value.needs_database()),
        other => matches!(other, Plan::Named { .. }),
    };
    let is_bare = !table.has_primary_key()
        && table.indexes.is_empty()
        && table.triggers.is_empty()
        && table.foreign_keys.is_empty();
    let computes_nothing =
        defaults.is_empty() && change.rules.generated.is_empty() && change.returning.is_none();
    let has_no_conditions =
        part.filter.is_none() && change.checks.is_empty() && change.rules.checks.is_empty();
    let is_outermost = part.is_whole_statement && exec.environment.frame.depth == 0;
    table_access(table).allows_append()
        && is_bare
        && computes_nothing
        && has_no_conditions
        && is_outermost
        && reads_nothing()
}

pub(super) async fn append(
    part: &mut Part<'_>,
    rows: Vec<Row>,
    places: &[usize],
    exec: &mut Exec<'_>,
) -> Result<()> {
    let (table, mut rows) = (&part.change.table, rows.into_iter());
    let version = write::written_version(exec);
    part.changed.count += rows.len() as u64;
    while rows.len() > 0 {
        let (mut puts, mut bytes) = (Vec::with_capacity(rows.len().min(BATCH)), 0);
        while puts.len() < BATCH
            && bytes < REQUEST_BYTES
            && let Some(given) = rows.next()
        {
            let mut row = whole_row(given, places, table.columns.len());
            exec.sequences.row_ids.assign(table, &mut row, exec.environment);
            write::check(table, &part.change.rules, &row, exec).await?;
            WRITE_OBSERVERS.iter().for_each(|observer| observer.row_written(table, &row, exec));

            let (key, value) = (row_key(table, &row), versioned_value(table, &row, &[], version)?);
            bytes += key.len() + value.len();
            let encoded = split(table, &key, value, &|| salt(&*exec.database))?;
            puts.extend(puts_of(table, key, encoded, false));
        }

        // The session learns from its buffer which tables it has written.
        let last = puts.pop_if(|_| rows.len() == 0);
        exec.pause(puts.len()).await?;
        exec.store.write_all(puts).await?;
        if let Some(Put { keyspace, key, value, .. }) = last {
            exec.store.put(&keyspace, key, value, None).await?;
        }
    }
    exec.store.flush().await
}
