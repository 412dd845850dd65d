//! The entry points for statements that change rows.

use super::part::{Changed, Part};
use super::statement::{Written, begin, finish};
use super::{insert, merge, references, unique};
use crate::operators::{Exec, Outer};
use futures_util::future::BoxFuture;
use trandb_api::boxed;
use trandb_sql_catalog::definitions::TriggerEvent;
use trandb_sql_catalog::definitions::publications::Operation;
use trandb_sql_expr::plan::{Change, ChangeKind, Expr, Plan, TargetKind, has_overlap};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, weight};

/// The order of `BEFORE` statement triggers. `AFTER` triggers have the reverse one.
const EVENTS: [TriggerEvent; 3] = [TriggerEvent::Insert, TriggerEvent::Update, TriggerEvent::Delete];

/// Runs a statement that changes rows.
///
/// # Errors
/// Constraint violations, and expression and database errors. The transaction may then hold partial changes, and must not commit.
pub fn run<'f>(change: &'f Change, exec: &'f mut Exec<'_>) -> BoxFuture<'f, Result<Changed>> {
    boxed(|| async move {
        begin(change.has_overlap, exec);
        let mut part = Part::new(change, None, exec);
        let done = run_rows(&mut part, exec).await;
        finish(done, exec).await.map(|()| part.changed)
    })
}

/// Runs a query whose `WITH` changes rows.
pub(crate) async fn run_query(plan: &Plan, outer: &Outer, exec: &mut Exec<'_>) -> Result<Vec<Row>> {
    begin(has_overlap(plan, None), exec);
    let done = match exec.collect(plan, outer).await {
        Ok(rows) => run_late_ctes(plan, exec).await.map(|()| rows),
        failed => failed,
    };
    let rows = finish(done, exec).await?;
    // The caller counts them again.
    exec.release(weight(&rows));
    Ok(rows)
}

/// Runs the CTEs that the main statement has not needed.
async fn run_late_ctes(plan: &Plan, exec: &mut Exec<'_>) -> Result<()> {
    for (id, rows) in plan.late_ctes() {
        Box::pin(exec.name_rows_of(id, rows, &Outer::default())).await?;
    }
    Ok(())
}

/// Runs one of the changes of a statement. Its foreign keys and `AFTER` triggers wait for the end of the statement.
pub(crate) async fn run_part(change: &Change, exec: &mut Exec<'_>) -> Result<Changed> {
    let mut part = Part { is_whole_statement: false, ..Part::new(change, None, exec) };
    run_rows(&mut part, exec).await.map(|()| part.changed)
}

/// Inserts a batch of `COPY FROM`, and returns the number of rows. All batches are one statement, whose state is `written`.
pub fn run_copy_batch<'f>(
    (change, condition): (&'f Change, Option<&'f Expr>),
    incoming: Vec<Row>,
    written: &'f mut Written,
    is_last: bool,
    exec: &'f mut Exec<'_>,
) -> BoxFuture<'f, Result<u64>> {
    boxed(|| async move {
        exec.charge(written.queued_bytes())?;
        exec.scratch = written.scratch.take();
        exec.written = Some(std::mem::take(written));
        let mut part = Part { incoming, ..Part::new(change, condition, exec) };
        let done = run_rows(&mut part, exec).await.map(|()| part.changed.count);
        if is_last || done.is_err() {
            return finish(done, exec).await;
        }
        exec.store.flush_inserts().await?;
        unique::check_queued(exec).await?;
        references::check_children(false, exec).await?;
        *written = exec.written.take().unwrap_or_default();
        written.scratch = exec.scratch.take();
        done
    })
}

/// Changes the rows, between the statement triggers.
async fn run_rows(part: &mut Part<'_>, exec: &mut Exec<'_>) -> Result<()> {
    let change = part.change;
    // As in PostgreSQL, the statement fails even if it matches no row.
    for (event, operation) in
        [(TriggerEvent::Update, Operation::Update), (TriggerEvent::Delete, Operation::Delete)]
    {
        if exec.environment.catalog.access.publications > 0
            && change.target == TargetKind::Table
            && change.performs(event)
        {
            part.writer.members.root.require_replica_identity(operation, &exec.environment.catalog)?;
        }
    }
    let events = if change.table.triggers.is_empty() { &[][..] } else { &EVENTS };
    for event in events {
        if change.performs(*event) {
            Box::pin(part.writer.firing.before_statement(&part.writer.members.root, *event, exec)).await?;
        }
    }
    match &change.kind {
        ChangeKind::Insert { source, places, defaults, conflict } => {
            insert::insert(part, source, (places, defaults), conflict.as_ref(), exec).await?
        }
        ChangeKind::Update { found, condition, assignments } => {
            part.update_all(found, condition.as_ref(), assignments, exec).await?
        }
        ChangeKind::Merge { found, condition, clauses } => {
            Box::pin(merge::merge(part, found, condition, clauses, exec)).await?
        }
        ChangeKind::Delete { found, condition } => part.delete_all(found, condition.as_ref(), exec).await?,
    }
    for event in events.iter().rev() {
        if change.performs(*event) {
            Box::pin(part.writer.firing.after_statement(&part.writer.members.root, *event, exec)).await?;
        }
    }
    if change.facts().has_late_ctes {
        run_late_ctes(change.source(), exec).await?;
    }
    Ok(())
}
