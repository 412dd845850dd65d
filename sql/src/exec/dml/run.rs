//! Running statements that change rows.

use super::lock::{find_conflicting, look_again};
use super::merge::merge;
use super::references::Written;
use super::write;
use crate::catalog::{Index, Table};
use crate::error::{Result, SqlError, state};
use crate::exec::{Exec, Outer, Running, key_of};
use crate::plan::{Assignments, Change, ChangeKind, Conflict, Expr, Plan, Scan};
use crate::store::{Lock, LockMode};
use crate::stored::{StoredRow, read_row, row_key};
use crate::value::{Row, Value, weight};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;

/// What a statement has changed.
#[derive(Debug, Default)]
pub struct Changed {
    /// How many rows.
    pub count: u64,
    /// What it answers of them.
    pub rows: Vec<Row>,
}

/// By which an `INSERT` knows rows that were gathered before.
const GATHERED: usize = usize::MAX - 1;

/// Rows that are locked together.
const LOCKED_AT_ONCE: usize = 4096;

/// Runs a statement that changes rows.
///
/// # Errors
/// Those of constraints, expressions and the database. The transaction may hold a part of its changes then, and must not commit.
pub async fn run(change: &Change, exec: &mut Exec<'_>) -> Result<Changed> {
    exec.written = Some(Written::default());
    let done = run_part(change, exec).await;
    finish(done, exec).await
}

/// Runs a query whose `WITH` changes rows.
pub(crate) async fn run_query(plan: &Plan, outer: &Outer, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
    exec.written = Some(Written::default());
    let done = exec.collect(plan, outer).await;
    let rows = finish(done, exec).await?;
    // The caller counts them again.
    exec.release(weight(&rows));
    Ok(rows)
}

/// Runs one of the changes of a statement. Its foreign keys wait for the end of the statement.
pub(crate) async fn run_part(change: &Change, exec: &mut Exec<'_>) -> Result<Changed> {
    let mut written = Written::default();
    let changed = run_rows(change, &mut written, &Arc::from([]), exec).await?;
    exec.written.get_or_insert_default().append(written);
    Ok(changed)
}

/// Ends a statement: checks its unique keys, then checks its foreign keys and runs their actions.
async fn finish<T>(done: Result<T>, exec: &mut Exec<'_>) -> Result<T> {
    let written = exec.written.take().unwrap_or_default();
    if done.is_err() || !written.is_empty() {
        // Of two errors the first one counts, and the buffered writes came first.
        exec.store.settle_new().await?;
    }
    let done = done?;
    written.settle(&Arc::from([]), exec).await?;
    exec.store.settle_last().await?;
    Ok(done)
}

async fn run_rows(
    change: &Change,
    written: &mut Written,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Changed> {
    let mut changed = Changed::default();
    match &change.kind {
        ChangeKind::Merge { found, condition, clauses } => {
            return Box::pin(merge(change, (found, condition, clauses), written, outer, exec)).await;
        }
        ChangeKind::Insert { source, places, defaults, conflict } => {
            // New rows must not be found by the statement that makes them.
            let source = if source.may_read(change.table.id) {
                exec.name_rows_of(GATHERED, source, outer).await?;
                &Plan::Named { id: GATHERED, width: places.len() }
            } else {
                source
            };
            let mut running = Running::new(source, outer.clone());
            let mut touched = BTreeSet::new();
            while let Some(rows) = running.next(exec).await? {
                for given in rows {
                    let mut row = vec![Value::Null; change.table.columns.len()];
                    for (place, value) in places.iter().zip(given) {
                        row[*place] = value;
                    }
                    for (place, expr) in defaults {
                        row[*place] = exec.compute(expr, &[], outer).await?;
                    }
                    let conflict = conflict.as_ref();
                    insert(change, conflict, row, &mut touched, written, &mut changed, outer, exec).await?;
                }
            }
        }
        ChangeKind::Update { found, condition, assignments } => {
            let mut rows = ToChange::find(change, found, outer, exec).await?;
            // Subqueries must not find what the statement has changed already.
            let looks_first = assignments.iter().any(|(_, expr)| expr.needs_database());
            let mut waiting = Vec::new();
            while let Some((found, before)) = rows.next(condition.as_ref(), outer, exec).await? {
                let mut row = before.values.clone();
                assign(assignments, &mut row, &found, outer, exec).await?;
                if looks_first {
                    exec.charge(row.iter().chain(&found).map(Value::weight).sum())?;
                    waiting.push((before, row, found));
                } else {
                    update(change, before, row, &found, written, &mut changed, outer, exec).await?;
                }
            }
            for (before, row, found) in waiting {
                update(change, before, row, &found, written, &mut changed, outer, exec).await?;
            }
        }
        ChangeKind::Delete { found, condition } => {
            let mut rows = ToChange::find(change, found, outer, exec).await?;
            while let Some((found, before)) = rows.next(condition.as_ref(), outer, exec).await? {
                write::delete(&change.table, &before, exec).await?;
                written.changed(&change.table, &before.values, None, exec);
                answer(change, &found, &mut changed, outer, exec).await?;
            }
        }
    }
    Ok(changed)
}

/// Rows that a statement has found to change them.
struct ToChange<'a> {
    table: &'a Arc<Table>,
    lock: Lock,
    /// Each row once, with its key.
    found: std::vec::IntoIter<(Bytes, Row)>,
    /// The next ones, which are locked, with what they have now.
    locked: std::vec::IntoIter<Locked>,
}

/// A locked row's key and what it has now, with what it was found with.
type Locked = ((Bytes, Option<Bytes>), Row);

/// The only row that a scan can find, if it is there and fits.
async fn lock_one(scan: &Scan, lock: Lock, outer: &Outer, exec: &mut Exec<'_>) -> Result<Option<Locked>> {
    let Some(key) = key_of(scan, outer, exec).await? else { return Ok(None) };
    let value = exec.lock(&scan.table.rows.keyspace, &key, lock).await?;
    let Some(value) = value else { return Ok(None) };
    let row = read_row(&scan.table, key.clone(), value.clone())?.values;
    let fits = match &scan.filter {
        Some(filter) => exec.compute(filter, &row, outer).await?.is_true(),
        None => true,
    };
    Ok(fits.then_some(((key, Some(value)), row)))
}

impl<'a> ToChange<'a> {
    async fn find(change: &'a Change, plan: &Plan, outer: &Outer, exec: &mut Exec<'_>) -> Result<Self> {
        let table = &change.table;
        let deletes = matches!(change.kind, ChangeKind::Delete { .. });
        let lock = Lock::Present(if deletes { LockMode::Exclusive } else { LockMode::Update });
        if let Plan::Scan(scan) = plan
            && scan.reads_one_key()
            && !exec.store.sees_one_moment()
        {
            // The row is looked for and locked in one step.
            let locked = lock_one(scan, lock, outer, exec).await?.into_iter().collect::<Vec<_>>();
            return Ok(Self { table, lock, found: Vec::new().into_iter(), locked: locked.into_iter() });
        }
        let mut seen = BTreeSet::new();
        let mut found = Vec::new();
        for row in exec.collect(plan, outer).await? {
            let key = row_key(table, &row);
            if seen.insert(key.clone()) {
                found.push((key, row));
            }
        }
        Ok(Self { table, lock, found: found.into_iter(), locked: Vec::new().into_iter() })
    }

    /// The next row with what it was found with, and as it is now that it is locked.
    async fn next(
        &mut self,
        condition: Option<&Expr>,
        outer: &Outer,
        exec: &mut Exec<'_>,
    ) -> Result<Option<(Row, StoredRow)>> {
        loop {
            let Some((now, mut found)) = self.locked.next() else {
                let (keys, rows): (Vec<_>, Vec<_>) = self.found.by_ref().take(LOCKED_AT_ONCE).unzip();
                if keys.is_empty() {
                    return Ok(None);
                }
                let keyspace = &self.table.rows.keyspace;
                let values = exec.store.lock(keyspace, &keys, self.lock).await?;
                self.locked = keys.into_iter().zip(values).zip(rows).collect::<Vec<_>>().into_iter();
                continue;
            };
            if let Some(row) = look_again(self.table, &mut found, 0, now, condition, outer, exec).await? {
                return Ok(Some((found, row)));
            }
        }
    }
}

/// Puts new values into a row. They are computed from what it was found with.
pub(super) async fn assign(
    assignments: &Assignments,
    row: &mut Row,
    found: &[Value],
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<()> {
    for (places, expr) in assignments {
        let value = exec.compute(expr, found, outer).await?;
        match (&places[..], value) {
            ([place], value) => row[*place] = value,
            (places, Value::Record(values)) => {
                places.iter().zip(&*values).for_each(|(place, value)| row[*place] = value.clone());
            }
            // The subquery has found no row.
            (places, _) => places.iter().for_each(|place| row[*place] = Value::Null),
        }
    }
    Ok(())
}

/// Computes what is answered of a row.
async fn answer(
    change: &Change,
    row: &Row,
    changed: &mut Changed,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<()> {
    changed.count += 1;
    if let Some(returning) = &change.returning {
        let mut values = Vec::with_capacity(returning.len());
        for expr in returning {
            values.push(exec.compute(expr, row, outer).await?);
        }
        exec.charge(values.iter().map(Value::weight).sum())?;
        changed.rows.push(values);
    }
    Ok(())
}

#[allow(clippy::too_many_arguments, reason = "the parts of one statement")]
pub(super) async fn insert(
    change: &Change,
    conflict: Option<&Conflict>,
    mut row: Row,
    touched: &mut BTreeSet<Bytes>,
    written: &mut Written,
    changed: &mut Changed,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let table = &change.table;
    write::complete(table, &change.rules, &mut row, outer, exec).await?;
    if let Some(conflict) = conflict {
        let is_meant = |index: &&Index| index.is_unique && conflict.index.is_none_or(|id| id == index.id);
        let mut other = None;
        for index in table.all_indexes().filter(is_meant) {
            other = Box::pin(find_conflicting(table, index, &row, conflict.update.is_some(), exec)).await?;
            if other.is_some() {
                break;
            }
        }
        if let Some(before) = other {
            let Some(assignments) = &conflict.update else { return Ok(()) };
            if touched.contains(&before.key) {
                return Err(SqlError::new(state::CARDINALITY_VIOLATION, "ON CONFLICT DO UPDATE command cannot affect row a second time")
                    .hint("Ensure that no rows proposed for insertion within the same command have duplicate constrained values."));
            }
            let both: Row = before.values.iter().chain(&row).cloned().collect();
            if let Some(condition) = &conflict.condition
                && !exec.compute(condition, &both, outer).await?.is_true()
            {
                return Ok(());
            }
            let mut after = before.values.clone();
            assign(assignments, &mut after, &both, outer, exec).await?;
            write::complete(table, &change.rules, &mut after, outer, exec).await?;
            touched.insert(row_key(table, &after));
            return write_update(change, before, after, &both, written, changed, outer, exec).await;
        }
        touched.insert(row_key(table, &row));
    }
    write::insert(table, &row, exec).await?;
    written.added(table, &row);
    answer(change, &row, changed, outer, exec).await
}

#[allow(clippy::too_many_arguments, reason = "the parts of one statement")]
pub(super) async fn update(
    change: &Change,
    before: StoredRow,
    mut row: Row,
    found: &Row,
    written: &mut Written,
    changed: &mut Changed,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<()> {
    write::complete(&change.table, &change.rules, &mut row, outer, exec).await?;
    write_update(change, before, row, found, written, changed, outer, exec).await
}

/// Writes a row that is complete and checked.
#[allow(clippy::too_many_arguments, reason = "the parts of one statement")]
async fn write_update(
    change: &Change,
    before: StoredRow,
    row: Row,
    found: &Row,
    written: &mut Written,
    changed: &mut Changed,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let table = &change.table;
    write::update(table, &before, &row, exec).await?;
    written.changed(table, &before.values, Some(&row), exec);
    let shown: Row = row.into_iter().chain(found.iter().skip(table.columns.len()).cloned()).collect();
    answer(change, &shown, changed, outer, exec).await
}
