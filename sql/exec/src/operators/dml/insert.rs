//! `INSERT`, with `ON CONFLICT`.

use super::conflicts::{Conflicts, Outcome};
use super::part::{Part, assigned};
use super::recheck::is_touched;
use super::source::{begin_row_by_row, is_row_by_row, may_read_tables};
use super::write::own_version;
use super::writer::Locked;
use super::{append, large};
use crate::operators::queue::Queue;
use crate::operators::{BATCH, Exec, Operator, Outer};
use trandb_api::boxed;
use trandb_sql_catalog::definitions::{Trigger, TriggerEvent, TriggerTiming};
use trandb_sql_expr::plan::{Change, CheckedRow, Conflict, Expr, Plan, Rules};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value};

/// The fewest rows whose conflicts are looked for together, after a request has ended early.
const LOOK_AHEAD_MIN: usize = 8;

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
        part.writer.may_move = false;
    }
    if let Plan::Values(rows) = source
        && let [values] = &rows[..]
        && part.incoming.is_empty()
    {
        // A single row is complete before it is written, so it needs no operator.
        let mut row = vec![Value::Null; part.change.table.columns.len()];
        for (place, expr) in places.iter().zip(values) {
            row[*place].set(exec.of_row(expr, &[]).await?);
        }
        exec.pause(1).await?;
        insert_row(part, row, defaults, conflict.map(Conflicts::new).as_mut(), exec).await?;
        return exec.check();
    }
    if conflict.is_some_and(|conflict| conflict.update.is_some()) {
        exec.pending().touched.get_or_insert_default();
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
    let mut running = if is_row_by_row {
        begin_row_by_row(change, source, exec)
    } else {
        Operator::new(source, Outer::default())
    };
    let mut gathered = match may_read && !is_row_by_row {
        true => Some(Queue::of_rows(&mut running, exec).await?),
        false => None,
    };

    let mut next = Some(std::mem::take(&mut part.incoming));
    let mut conflicts = conflict.map(Conflicts::new);
    // Whether the table was being ingested, and whether the rows could then be appended.
    let mut appends: Option<(bool, bool)> = None;
    while let Some(mut rows) = next {
        let is_ingested =
            rows.len() >= append::ROWS_MIN && exec.store.has_ingested(&change.table.rows.keyspace);
        appends.take_if(|(was_ingested, _)| is_ingested && !*was_ingested);
        if rows.len() >= append::ROWS_MIN
            && appends.get_or_insert_with(|| (is_ingested, append::applies(part, exec))).1
        {
            Box::pin(append::append(part, std::mem::take(&mut rows), (places, defaults), exec)).await?;
        }
        if let Some(conflicts) =
            conflicts.as_mut().filter(|conflicts| conflicts.looks_ahead && rows.len() > 1)
        {
            let whole = rows
                .drain(..)
                .map(|supplied| whole_row(supplied, places, change.table.columns.len()))
                .collect();
            Box::pin(upsert_all(part, conflicts, whole, defaults, exec)).await?;
        }
        let count = rows.len();
        for (number, supplied) in (1..).zip(rows) {
            if number % BATCH == 0 {
                exec.pause(BATCH).await?;
            }
            let row = whole_row(supplied, places, change.table.columns.len());
            exec.defaults_left = count + 1 - number;
            insert_row(part, row, defaults, conflicts.as_mut(), exec).await?;
        }
        next = match &mut gathered {
            Some(queue) => {
                exec.pause(count).await?;
                queue.next(exec).await?
            }
            None => running.next(exec).await?,
        };
    }
    Ok(())
}

/// Adds the defaults to a row, and writes it.
async fn insert_row(
    part: &mut Part<'_>,
    mut row: Row,
    defaults: &[(usize, Expr)],
    conflicts: Option<&mut Conflicts<'_>>,
    exec: &mut Exec<'_>,
) -> Result<()> {
    for (place, expr) in defaults {
        row[*place] = exec.of_row(expr, &[]).await?;
    }
    exec.defaults_left = 0;
    if let Some(conflicts) = conflicts {
        boxed(|| upsert(part, conflicts, row, exec)).await?;
    } else if part.filter.is_none() || exec.condition_holds(part.filter, &row).await? {
        let row = part.writer.insert(row, exec).await?;
        part.output(row, XMAX_INSERTED, exec).await?;
    }
    Ok(())
}

/// Puts values at their places in a row, whose other columns are NULL.
pub(super) fn whole_row(mut supplied: Row, places: &[usize], width: usize) -> Row {
    if supplied.capacity() >= width && places.iter().copied().eq(0..supplied.len()) {
        supplied.resize(width, Value::Null);
        return supplied;
    }
    let mut row = vec![Value::Null; width];
    places.iter().zip(supplied).for_each(|(place, value)| row[*place] = value);
    row
}

async fn upsert(
    part: &mut Part<'_>,
    conflicts: &mut Conflicts<'_>,
    row: Row,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let Some((member, row)) = part.writer.prepare_insert(row, TriggerEvent::Insert, exec).await? else {
        return Ok(());
    };
    let (conflict, catalog) = (conflicts.clause, &exec.environment.catalog);
    let (mut existing, assignments) =
        match (conflicts.find(member.table(), &row, exec).await?, &conflict.update) {
            (Outcome::Free, _) => {
                conflicts.note_write(member.table(), &row, catalog);
                let row = part.writer.finish_insert(&member, row, exec).await?;
                return part.output(Some(row), XMAX_INSERTED, exec).await;
            }
            (Outcome::Locked(existing), Some(assignments)) => (existing, assignments),
            _ => return Ok(()),
        };
    exec.sequence_values().expire_reserves();
    if is_touched(member.table(), &existing, exec).await? {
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

    let mut both = Row::with_capacity(2 * part.change.target.width(&part.change.table));
    both.extend_from_slice(&member.layout.in_target(&existing.values));
    both.push(existing.version.into());
    both.extend(member.layout.in_target(row).into_owned());
    both.push(own_version(exec).into());
    let mut old = Locked { member, row: existing, rewrites: exec.nested_rewrites() };
    // The constraint has found the row regardless of policies, so these must pass before any other expression sees it.
    part.writer.check(CheckedRow::Existing(TriggerEvent::Update), &both, exec).await?;
    if !exec.condition_holds(conflict.condition.as_ref(), &both).await? {
        return Ok(());
    }
    let row = assigned(assignments, &old, &both, exec).await?;
    let Some((member, row)) = part.writer.replace(&mut old, row, exec).await? else { return Ok(()) };
    conflicts.note_write(member.table(), &old.row.values, catalog);
    conflicts.note_write(member.table(), &row, catalog);
    let row = part.writer.written(&member, Some(&old), row, exec).await?;
    part.output(Some(row), XMAX_UPDATED, exec).await
}

/// Upserts whole rows without their defaults, and looks for their conflicts ahead.
async fn upsert_all(
    part: &mut Part<'_>,
    conflicts: &mut Conflicts<'_>,
    mut rows: Vec<Row>,
    defaults: &[(usize, Expr)],
    exec: &mut Exec<'_>,
) -> Result<()> {
    let is_unobserved = are_defaults_unobserved(part.change, defaults);
    let (early, late): (Vec<_>, Vec<_>) =
        defaults.iter().cloned().partition(|(_, expr)| is_unobserved || !expr.observes_effects());
    let (mut failure, count) = (None, rows.len());
    'rows: for number in 0..count {
        exec.defaults_left = count - number;
        for (place, expr) in &early {
            match exec.of_row(expr, &[]).await {
                Ok(value) => rows[number][*place] = value,
                Err(error) => {
                    failure = Some(error);
                    rows.truncate(number);
                    break 'rows;
                }
            }
        }
    }
    exec.defaults_left = 0;

    let missing: Vec<usize> = late.iter().map(|(place, _)| *place).collect();
    let (mut rows, mut size) = (rows.into_iter(), BATCH);
    while rows.len() > 0 {
        let (ahead, mut covered) = (size.min(rows.len()), size);
        if conflicts.looks_ahead && ahead > 1 {
            let first = &rows.as_slice()[..ahead];
            covered = Box::pin(conflicts.look_ahead(first, &missing, &mut part.writer.members, exec)).await?;
        }
        // The row that has ended the request is processed separately. If that is frequent, the requests stay small.
        for _ in 0..ahead.min(covered + 1) {
            exec.defaults_left = rows.len();
            let Some(row) = rows.next() else { break };
            insert_row(part, row, &late, Some(&mut *conflicts), exec).await?;
        }
        size = (4 * covered).clamp(LOOK_AHEAD_MIN, BATCH);
        exec.pause(ahead).await?;
    }
    failure.map_or(Ok(()), Err)
}

/// Whether the defaults of later rows can be computed first, because nothing else in the statement could notice.
fn are_defaults_unobserved(change: &Change, defaults: &[(usize, Expr)]) -> bool {
    let Rules { generated, checks, .. } = &*change.rules;
    let is_default = |expr: &Expr| defaults.iter().any(|(_, default)| std::ptr::eq(default, expr));
    let rules = generated.iter().map(|(_, expr)| expr).chain(checks.iter().map(|(_, expr)| expr));
    let mut others = change.exprs().into_iter().filter(|expr| !is_default(expr)).chain(rules);
    let is_quiet = |trigger: &Trigger| trigger.timing == TriggerTiming::After && trigger.condition.is_none();
    !change.table.is_partitioned()
        && change.table.triggers.iter().all(is_quiet)
        && !defaults.iter().any(|(_, expr)| may_read_tables(expr))
        && !others.any(|expr| expr.needs_database() || expr.has_effects())
}
