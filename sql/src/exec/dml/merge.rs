//! What `MERGE` does with each row of its source.

use super::lock::lock;
use super::references::Written;
use super::run::{Changed, assign, insert, update};
use super::write;
use crate::error::{Result, SqlError, state};
use crate::exec::{Exec, Outer};
use crate::plan::{Change, Expr, MergeAction, MergeClause, Plan};
use crate::store::{Lock, LockMode};
use crate::stored::row_key;
use crate::value::Value;
use std::collections::BTreeSet;

/// Runs it. Each of the rows that `found` answers is one of the table, or NULLs, with one of the source behind it.
pub(super) async fn merge(
    change: &Change,
    (found, condition, clauses): (&Plan, &Expr, &[MergeClause]),
    written: &mut Written,
    outer: &Outer,
    exec: &mut Exec<'_>,
) -> Result<Changed> {
    let table = &change.table;
    let width = table.columns.len();
    let (mut changed, mut touched, mut new) = (Changed::default(), BTreeSet::new(), BTreeSet::new());
    // Nothing is changed before all is decided: subqueries must not find it.
    let mut decided = Vec::new();
    'rows: for mut found in exec.collect(found, outer).await? {
        let mut before = None;
        if !found[..width].iter().all(Value::is_null) {
            before = lock(table, &mut found, LockMode::Update, Some(condition), outer, exec).await?;
            if before.is_none() {
                // It has gone meanwhile, or does not match any more.
                found[..width].fill(Value::Null);
            }
        }
        for clause in clauses.iter().filter(|clause| clause.is_matched == before.is_some()) {
            let is_meant = match &clause.condition {
                Some(condition) => exec.compute(condition, &found, outer).await?.is_true(),
                None => true,
            };
            if !is_meant {
                continue;
            }
            if before.is_some()
                && !matches!(clause.action, MergeAction::Nothing)
                && !touched.insert(row_key(table, &found))
            {
                let message = "MERGE command cannot affect row a second time";
                return Err(SqlError::new(state::CARDINALITY_VIOLATION, message)
                    .hint("Ensure that not more than one source row matches any one target row."));
            }
            match (&clause.action, before.take()) {
                (MergeAction::Update(assignments), Some(before)) => {
                    let mut row = before.values.clone();
                    assign(assignments, &mut row, &found, outer, exec).await?;
                    decided.push((Some(before), Some(row), found));
                }
                (MergeAction::Delete, Some(before)) => decided.push((Some(before), None, found)),
                (MergeAction::Insert(values), None) => {
                    let mut row = vec![Value::Null; width];
                    for (place, expr) in values {
                        row[*place] = exec.compute(expr, &found, outer).await?;
                    }
                    decided.push((None, Some(row), found));
                }
                _ => {}
            }
            continue 'rows;
        }
    }
    for decision in decided {
        match decision {
            (Some(before), Some(row), found) => {
                update(change, before, row, &found, written, &mut changed, outer, exec).await?;
            }
            (Some(before), None, _) => {
                exec.lock(&table.rows.keyspace, &before.key, Lock::Any(LockMode::Exclusive)).await?;
                write::delete(table, &before, exec).await?;
                written.changed(table, &before.values, None, exec);
                changed.count += 1;
            }
            (None, Some(row), _) => {
                insert(change, None, row, &mut new, written, &mut changed, outer, exec).await?;
            }
            (None, None, _) => {}
        }
    }
    Ok(changed)
}
