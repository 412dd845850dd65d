//! `INSERT`, with `ON CONFLICT`.

use super::part::{Part, assigned};
use super::source::{begin_row_by_row, is_row_by_row};
use super::write::written_version;
use super::writer::Locked;
use super::{append, large};
use crate::exec::{BATCH, Exec, Operator, Outer, table_access};
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Catalog, Index, ObjectId, Table, TriggerEvent};
use trandb_sql_catalog::stored::StoredRow;
use trandb_sql_expr::plan::{CheckedRow, Conflict, Expr, Plan};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value};

/// The number under which an `INSERT` gathers its source rows.
const GATHERED: usize = usize::MAX - 1;

/// The `xmax` of an inserted row, and of an updated one.
const XMAX_INSERTED: &[Value] = &[Value::Int(0)];
const XMAX_UPDATED: &[Value] = &[Value::Int(1)];

pub(super) async fn insert(
    part: &mut Part<'_>,
    source: &Plan,
    (places, defaults): (&[usize], &[(usize, Expr)]),
    conflict: Option<&Conflict>,
    exec: &mut Exec<'_>,
) -> Result<()> {
    if conflict.is_some_and(|conflict| conflict.update.is_some()) {
        exec.pending().touched.get_or_insert_default();
        part.writer.may_move = false;
    }
    if let Plan::Values(rows) = source
        && let [values] = &rows[..]
        && part.incoming.is_empty()
    {
        // A single row is complete before it is written, so it needs no operator.
        let mut row = vec![Value::Null; part.change.table.columns.len()];
        for (place, expr) in places.iter().zip(values) {
            row[*place] = exec.of_row(expr, &[]).await?;
        }
        exec.pause(1).await?;
        insert_row(part, row, defaults, conflict, exec).await?;
        return exec.check();
    }
    Box::pin(insert_all(part, source, (places, defaults), conflict, exec)).await
}

async fn insert_all(
    part: &mut Part<'_>,
    source: &Plan,
    (places, defaults): (&[usize], &[(usize, Expr)]),
    conflict: Option<&Conflict>,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let change = part.change;
    // The source must not find the new rows.
    let may_read =
        source.may_read(change.table.id) || change.table.is_partitioned() && change.is_read_by(source);
    let is_row_by_row = may_read && is_row_by_row(source);
    let source = if may_read && !is_row_by_row {
        exec.name_rows_of(GATHERED, source, &Outer::default()).await?;
        &Plan::Named { id: GATHERED, width: places.len() }
    } else {
        source
    };

    let mut running = if is_row_by_row {
        begin_row_by_row(change, source, exec)
    } else {
        Operator::new(source, Outer::default())
    };
    let mut next = Some(std::mem::take(&mut part.incoming));
    let mut appends = None;
    while let Some(mut rows) = next {
        if rows.len() >= append::ROWS_MIN && *appends.get_or_insert_with(|| append::applies(part, exec)) {
            Box::pin(append::append(part, std::mem::take(&mut rows), places, exec)).await?;
        }
        let count = rows.len();
        for (number, given) in (1..).zip(rows) {
            if number % BATCH == 0 {
                exec.pause(BATCH).await?;
            }
            let row = whole_row(given, places, change.table.columns.len());
            exec.defaults_left = count + 1 - number;
            insert_row(part, row, defaults, conflict, exec).await?;
        }
        next = running.next(exec).await?;
    }
    Ok(())
}

/// Adds the defaults to a row, and writes it.
async fn insert_row(
    part: &mut Part<'_>,
    mut row: Row,
    defaults: &[(usize, Expr)],
    conflict: Option<&Conflict>,
    exec: &mut Exec<'_>,
) -> Result<()> {
    for (place, expr) in defaults {
        row[*place] = exec.of_row(expr, &[]).await?;
    }
    exec.defaults_left = 0;
    if let Some(conflict) = conflict {
        Box::pin(upsert(part, conflict, row, exec)).await?;
    } else if exec.is_met(part.filter, &row).await? {
        let row = part.writer.insert(row, exec).await?;
        part.output(row, XMAX_INSERTED, exec).await?;
    }
    Ok(())
}

/// Puts values at their places in a row, whose other columns are NULL.
pub(super) fn whole_row(mut given: Row, places: &[usize], width: usize) -> Row {
    if given.capacity() >= width && places.iter().copied().eq(0..given.len()) {
        given.resize(width, Value::Null);
        return given;
    }
    let mut row = vec![Value::Null; width];
    places.iter().zip(given).for_each(|(place, value)| row[*place] = value);
    row
}

async fn upsert(part: &mut Part<'_>, conflict: &Conflict, row: Row, exec: &mut Exec<'_>) -> Result<()> {
    let Some((member, row)) = part.writer.prepare_insert(row, TriggerEvent::Insert, exec).await? else {
        return Ok(());
    };
    let Some(mut existing) = conflicting_row(member.table(), conflict, &row, exec).await? else {
        let row = part.writer.finish_insert(&member, row, exec).await?;
        return part.output(Some(row), XMAX_INSERTED, exec).await;
    };
    let Some(assignments) = &conflict.update else { return Ok(()) };
    if exec.pending().has_touched(member.table(), &existing.key) {
        return Err(SqlError::new(state::CARDINALITY_VIOLATION, "ON CONFLICT DO UPDATE command cannot affect row a second time")
            .hint("Ensure that no rows proposed for insertion within the same command have duplicate constrained values."));
    }

    if !existing.large.is_empty() {
        let used = large::used_by(part.change.exprs());
        let width = part.change.table.columns.len();
        let places: Vec<usize> = used
            .into_iter()
            .filter(|place| *place < width)
            .filter_map(|place| member.layout.place(place))
            .collect();
        let is_needed = move |place| places.contains(&place);
        Box::pin(large::complete(member.table(), (&mut existing, None), is_needed, exec)).await?;
    }

    let mut both = member.layout.in_target(&existing.values).into_owned();
    both.push(existing.version.into());
    both.extend(member.layout.in_target(row).into_owned());
    both.push(written_version(exec).into());
    let mut old = Locked { member, row: existing, rewrites: exec.nested_rewrites() };
    // The constraint has found the row regardless of policies, so these must pass before any other expression sees it.
    part.writer.check(CheckedRow::Existing(TriggerEvent::Update), &both, exec).await?;
    if !exec.is_met(conflict.condition.as_ref(), &both).await? {
        return Ok(());
    }
    let row = assigned(assignments, &old, &both, exec).await?;
    let row = part.writer.update(&mut old, row, exec).await?;
    part.output(row, XMAX_UPDATED, exec).await
}

async fn conflicting_row(
    table: &Arc<Table>,
    conflict: &Conflict,
    row: &[Value],
    exec: &mut Exec<'_>,
) -> Result<Option<StoredRow>> {
    for index in table.all_indexes() {
        if index.is_unique
            && (conflict.indexes.is_empty()
                || is_arbiter(table, index, &conflict.indexes, &exec.environment.catalog))
            && let Some(found) =
                table_access(table).find_conflict(table, index, row, conflict.update.is_some(), exec).await?
        {
            return Ok(Some(found));
        }
    }
    Ok(None)
}

/// Whether an index is one of the arbiters, or a partition of one.
fn is_arbiter(table: &Table, index: &Index, arbiters: &[ObjectId], catalog: &Catalog) -> bool {
    let mut lineage = std::iter::successors(Some((table, index)), |(table, index)| {
        let parent = &**catalog.table(table.partition_parent()?)?;
        Some((parent, parent.all_indexes().find(|above| Some(above.id) == index.parent)?))
    });
    lineage.any(|(_, index)| arbiters.contains(&index.id))
}
