//! `MERGE`.

use super::lock::{lock_row, recheck_row};
use super::member::locate;
use super::part::{Part, assigned};
use super::writer::Locked;
use crate::exec::{Exec, Outer};
use std::collections::BTreeSet;
use trandb_sql_catalog::catalog::TriggerEvent;
use trandb_sql_catalog::store::{Lock, LockMode};
use trandb_sql_expr::plan::{CheckedRow, Expr, MergeAction, MergeClause, Plan};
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
        let old = lock_match(part, &mut found, condition, exec).await?;
        let Some(decision) = decide(part, clauses, old, &found, exec).await? else { continue };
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

/// Locks the target's row. If it has gone or no longer matches, the source row counts as not matched.
async fn lock_match(
    part: &mut Part<'_>,
    found: &mut Row,
    condition: &Expr,
    exec: &mut Exec<'_>,
) -> Result<Option<Locked>> {
    let width = part.change.target.width(&part.change.table);
    if found[..width].iter().all(Value::is_null) {
        return Ok(None);
    }
    let (table, key) = locate(&part.change.table, part.change.target, found, &exec.environment.catalog)?;
    let (member, rewrites) = (part.writer.members.get(table, exec.environment)?, exec.nested_rewrites());
    let value = lock_row(table, (&key, found), LockMode::Update, exec).await?;
    let row = recheck_row(&member.layout, found, (key, value), Some(condition), exec).await?;
    if row.is_none() {
        found[..width].fill(Value::Null);
    }
    Ok(row.map(|row| Locked { member, row, rewrites }))
}

/// Evaluates the first clause that applies.
async fn decide(
    part: &Part<'_>,
    clauses: &[MergeClause],
    old: Option<Locked>,
    found: &[Value],
    exec: &mut Exec<'_>,
) -> Result<Option<Decision>> {
    let mut action = &MergeAction::Nothing;
    for clause in clauses {
        if clause.is_matched == old.is_some() && exec.is_met(clause.condition.as_ref(), found).await? {
            action = &clause.action;
            break;
        }
    }
    Ok(match (action, old) {
        (MergeAction::Update(assignments), Some(old)) => {
            part.writer
                .check(CheckedRow::Existing(TriggerEvent::Update), &old.member, &old.row.values, exec)
                .await?;
            let row = assigned(assignments, &old, found, exec).await?;
            Some(Decision::Update(old, row))
        }
        (MergeAction::Delete, Some(old)) => {
            part.writer
                .check(CheckedRow::Existing(TriggerEvent::Delete), &old.member, &old.row.values, exec)
                .await?;
            Some(Decision::Delete(old))
        }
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
