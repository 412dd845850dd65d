//! `MERGE`.

use super::member::locate;
use super::part::{Part, assigned};
use super::recheck::{is_absent, lock_newest, recheck_target};
use super::writer::Locked;
use crate::exec::{Exec, Outer};
use std::collections::BTreeSet;
use trandb_sql_catalog::catalog::TriggerEvent;
use trandb_sql_catalog::store::{Lock, LockMode};
use trandb_sql_expr::plan::{CheckedRow, Expr, LockWait, MergeAction, MergeClause, Plan};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value};

/// The change that a source row causes.
enum Decision {
    Insert(Row),
    Update(Locked, Row),
    Delete(Locked),
}

/// Each row of `found` is one of the target, or NULLs, followed by one of the source.
pub(super) async fn merge(
    part: &mut Part<'_>,
    found: &Plan,
    condition: &Expr,
    clauses: &[MergeClause],
    exec: &mut Exec<'_>,
) -> Result<()> {
    // Nothing is changed before all is decided: subqueries must not find it.
    let (mut decided, mut matched) = (Vec::new(), BTreeSet::new());
    for mut found in exec.collect(found, &Outer::default()).await? {
        let (action, old) = choose_and_lock(part, &mut found, condition, clauses, exec).await?;
        let Some(decision) = decide(part, action, old, &found, exec).await? else { continue };
        if let Decision::Update(old, _) | Decision::Delete(old) = &decision
            && (!matched.insert((old.member.table().id, old.row.key.clone()))
                || exec.pending().has_touched(old.member.table(), &old.row.key))
        {
            return Err(SqlError::new(
                state::CARDINALITY_VIOLATION,
                "MERGE command cannot affect row a second time",
            )
            .hint("Ensure that not more than one source row matches any one target row."));
        }
        decided.push((decision, found));
    }

    for (decision, found) in decided {
        match decision {
            Decision::Update(old, row) => part.update(old, row, &found, exec).await?,
            Decision::Delete(old) => {
                exec.lock(&old.member.table().rows.keyspace, &old.row.key, Lock::Any(LockMode::Exclusive))
                    .await?;
                part.delete(old, found, exec).await?;
            }
            Decision::Insert(row) => {
                let row = part.writer.insert(row, exec).await?;
                part.output(row, &[], exec).await?;
            }
        }
    }
    Ok(())
}

/// Chooses the action for a source row, and locks the target's row if that changes it. If the row has gone or no longer matches by
/// then, the source row counts as not matched.
async fn choose_and_lock<'c>(
    part: &mut Part<'_>,
    found: &mut Row,
    condition: &Expr,
    clauses: &'c [MergeClause],
    exec: &mut Exec<'_>,
) -> Result<(Option<&'c MergeAction>, Option<Locked>)> {
    let change = part.change;
    let width = change.target.width(&change.table);
    if !is_absent(&found[..width]) {
        let Some(action) = choose(part, clauses, true, found, exec).await? else { return Ok((None, None)) };
        let (table, key) = locate(&change.table, change.target, found, &exec.environment.catalog)?;
        let (member, rewrites) = (part.writer.members.get(table, exec.environment)?, exec.nested_rewrites());
        let how = (LockMode::Update, LockWait::Wait);
        let newest = lock_newest(&member.layout, &[(&key, &found[..])], how, exec).await?;

        if let Some(row) = newest.and_then(|mut rows| rows.pop()?) {
            let rechecked = recheck_target(&member.layout, found, &row, Some(condition), exec).await?;
            let old = Some(Locked { member, row, rewrites });
            match rechecked {
                None => return Ok((Some(action), old)),
                Some(true) => return Ok((choose(part, clauses, true, found, exec).await?, old)),
                Some(false) => {}
            }
        }
        found[..width].fill(Value::Null);
    }
    Ok((choose(part, clauses, false, found, exec).await?, None))
}

/// The action of the first clause that applies, unless it is `DO NOTHING`. The policies of that action must pass the target's row.
async fn choose<'c>(
    part: &Part<'_>,
    clauses: &'c [MergeClause],
    is_matched: bool,
    found: &[Value],
    exec: &mut Exec<'_>,
) -> Result<Option<&'c MergeAction>> {
    for clause in clauses {
        if clause.is_matched != is_matched || !exec.is_met(clause.condition.as_ref(), found).await? {
            continue;
        }
        let event = match clause.action {
            MergeAction::Nothing => return Ok(None),
            MergeAction::Insert(_) => return Ok(Some(&clause.action)),
            MergeAction::Update(_) => TriggerEvent::Update,
            MergeAction::Delete => TriggerEvent::Delete,
        };
        part.writer.check(CheckedRow::Existing(event), found, exec).await?;
        return Ok(Some(&clause.action));
    }
    Ok(None)
}

/// Evaluates the expressions of an action.
async fn decide(
    part: &Part<'_>,
    action: Option<&MergeAction>,
    old: Option<Locked>,
    found: &[Value],
    exec: &mut Exec<'_>,
) -> Result<Option<Decision>> {
    let Some(action) = action else { return Ok(None) };
    Ok(match (action, old) {
        (MergeAction::Update(assignments), Some(old)) => {
            let row = assigned(assignments, &old, found, exec).await?;
            Some(Decision::Update(old, row))
        }
        (MergeAction::Delete, Some(old)) => Some(Decision::Delete(old)),
        (MergeAction::Insert(values), None) => {
            let mut row = vec![Value::Null; part.change.table.columns.len()];
            for (place, expr) in values {
                row[*place] = exec.of_row(expr, found).await?;
            }
            Some(Decision::Insert(row))
        }
        _ => None,
    })
}
