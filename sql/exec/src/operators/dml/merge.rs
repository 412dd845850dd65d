//! `MERGE`.

use super::find::{Candidate, LOCK_BATCH_ROWS, lock_candidates};
use super::part::{Part, assigned};
use super::recheck::{is_absent, is_touched, recheck_target};
use super::source::{begin_row_by_row, is_row_by_row, may_read_tables};
use super::writer::Locked;
use crate::operators::queue::{Queue, Queued};
use crate::operators::{Exec, Operator, Outer};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::definitions::{ObjectId, TriggerEvent};
use trandb_sql_catalog::store::{KeyspaceName, Lock, LockMode};
use trandb_sql_expr::plan::{CheckedRow, Expr, MergeAction, MergeClause, Plan};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value};

/// The change that a source row causes.
enum Decision {
    Insert(Row),
    Update(Locked, Row),
    Delete(Locked),
}

/// Changes that are decided and not made yet.
#[derive(Default)]
struct Decided {
    /// Each with its row of the plan.
    changes: Vec<(Decision, Row)>,
    /// The rows of the target that they change.
    matched: BTreeSet<(ObjectId, Bytes)>,
    /// A volatile function sees the earlier changes, so each is made at once.
    is_observed: bool,
    /// [`Exec::nested_rewrites`] at the start of the statement.
    first_rewrites: u64,
}

/// A row of the plan.
enum Pair<'c> {
    Unmatched(Row),
    /// With the action that applies to the snapshot's version of the target's row.
    Matched(Candidate, &'c MergeAction),
}

/// Each row of `found` is one of the target, or NULLs, followed by one of the source.
pub(super) async fn merge(
    part: &mut Part<'_>,
    found: &Plan,
    condition: &Expr,
    clauses: &[MergeClause],
    exec: &mut Exec<'_>,
) -> Result<()> {
    let (is_row_by_row, first_rewrites) = (is_row_by_row(found), exec.nested_rewrites());
    // Subqueries and stable functions must not find the changes.
    if is_row_by_row || part.change.exprs().into_iter().any(may_read_tables) {
        exec.hide_own_writes();
    }
    if is_row_by_row {
        exec.pending().touched.get_or_insert_default();
        let mut source = begin_row_by_row(part.change, found, exec);
        while let Some(rows) = source.next(exec).await? {
            merge_rows(part, rows, (condition, clauses), first_rewrites, exec).await?;
        }
        return Ok(());
    }

    let mut queue = Queue::of_rows(&mut Operator::new(found, Outer::default()), exec).await?;
    while !queue.is_empty() {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while rows.len() < LOCK_BATCH_ROWS
            && bytes <= exec.batch_bytes_max()
            && let Some(mut more) = queue.next(exec).await?
        {
            bytes += more.iter().map(Row::bytes).sum::<usize>();
            rows.append(&mut more);
        }
        exec.pause(rows.len()).await?;
        if !queue.is_empty() {
            exec.pending().touched.get_or_insert_default();
        }
        merge_rows(part, rows, (condition, clauses), first_rewrites, exec).await?;
    }
    Ok(())
}

/// Decides and makes the changes for a batch of the plan's rows.
async fn merge_rows(
    part: &mut Part<'_>,
    rows: Vec<Row>,
    (condition, clauses): (&Expr, &[MergeClause]),
    first_rewrites: u64,
    exec: &mut Exec<'_>,
) -> Result<()> {
    // The conditions of a batch are evaluated before its actions.
    let is_singly = clauses.iter().flat_map(|clause| &clause.condition).any(Expr::has_effects);
    let is_observed = part.change.exprs().into_iter().any(Expr::calls_volatile_routine);
    if is_observed {
        exec.pending().touched.get_or_insert_default();
    }

    let (mut rows, mut decided) =
        (rows.into_iter(), Decided { is_observed, first_rewrites, ..Decided::default() });
    while rows.len() > 0 {
        let batch = rows.by_ref().take(if is_singly { 1 } else { usize::MAX }).collect();
        decide_batch(part, batch, (condition, clauses), &mut decided, exec).await?;
    }
    apply(part, decided.changes, exec).await
}

/// Chooses the actions for source rows, and locks the target's rows that they change. If such a row has gone or no longer matches by
/// then, the source row counts as not matched.
async fn decide_batch(
    part: &mut Part<'_>,
    rows: Vec<Row>,
    (condition, clauses): (&Expr, &[MergeClause]),
    decided: &mut Decided,
    exec: &mut Exec<'_>,
) -> Result<()> {
    let width = part.change.target.width(&part.change.table);
    let (mut pairs, mut failure) = (Vec::with_capacity(rows.len()), None);
    for found in rows {
        if is_absent(&found[..width]) {
            pairs.push(Pair::Unmatched(found));
            continue;
        }
        match choose(part, clauses, true, &found, exec).await {
            Ok(Some(action)) => pairs.push(Pair::Matched(Candidate::of(found, part, exec)?, action)),
            Ok(None) => {}
            // The rows before this one may fail too.
            Err(error) => {
                failure = Some(error);
                break;
            }
        }
    }
    let (mut matched, rewrites) = (Vec::new(), exec.nested_rewrites());
    for pair in &mut pairs {
        if let Pair::Matched(candidate, _) = pair {
            matched.push(candidate);
        }
    }
    lock_candidates(matched, LockMode::Update, exec).await?;
    for pair in pairs.iter().filter(|_| rewrites != decided.first_rewrites) {
        if let Pair::Matched(candidate, _) = pair {
            candidate.require_unchanged("updated or deleted", exec).await?;
        }
    }

    for pair in pairs {
        let (mut found, mut chosen) = match pair {
            Pair::Unmatched(found) => (found, None),
            Pair::Matched(Candidate { member, key, mut found, newest, .. }, action) => {
                let is_repeated = match &newest {
                    Some(row) => is_touched(member.table(), row, exec).await?,
                    None => exec.has_touched(member.table(), &key).await?,
                };
                if is_repeated {
                    return Err(matched_twice());
                }
                let mut chosen = None;
                if let Some(row) = newest {
                    let rechecked =
                        recheck_target(&member.layout, &mut found, &row, Some(condition), exec).await?;
                    let old = Some(Locked { member, row, rewrites });
                    chosen = match rechecked {
                        None => Some((Some(action), old)),
                        Some(true) => Some((choose(part, clauses, true, &found, exec).await?, old)),
                        Some(false) => None,
                    };
                }
                (found, chosen)
            }
        };
        if chosen.is_none() {
            found[..width].fill(Value::Null);
            chosen = Some((choose(part, clauses, false, &found, exec).await?, None));
        }

        let (action, old) = chosen.unwrap_or_default();
        let Some(decision) = decide(part, action, old, &found, exec).await? else { continue };
        if let Decision::Update(old, _) | Decision::Delete(old) = &decision
            && !decided.matched.insert((old.member.table().id, old.row.key.clone()))
        {
            return Err(matched_twice());
        }
        decided.changes.push((decision, found));
        if decided.is_observed {
            apply(part, std::mem::take(&mut decided.changes), exec).await?;
        }
    }
    failure.map_or(Ok(()), Err)
}

fn matched_twice() -> SqlError {
    SqlError::new(state::CARDINALITY_VIOLATION, "MERGE command cannot affect row a second time")
        .hint("Ensure that not more than one source row matches any one target row.")
}

async fn apply(part: &mut Part<'_>, changes: Vec<(Decision, Row)>, exec: &mut Exec<'_>) -> Result<()> {
    let mut deleted: BTreeMap<KeyspaceName, Vec<Bytes>> = BTreeMap::new();
    for (decision, _) in &changes {
        if let Decision::Delete(old) = decision {
            deleted.entry(old.member.table().rows.keyspace.clone()).or_default().push(old.row.key.clone());
        }
    }
    for (keyspace, keys) in deleted {
        for keys in keys.chunks(LOCK_BATCH_ROWS) {
            exec.store.lock(&keyspace, keys, Lock::Any(LockMode::Exclusive)).await?;
        }
    }

    for (decision, found) in changes {
        match decision {
            Decision::Update(old, row) => part.update(old, row, &found, exec).await?,
            Decision::Delete(old) => part.delete(old, found, exec).await?,
            Decision::Insert(row) => {
                let row = part.writer.insert(row, exec).await?;
                part.output(row, &[], exec).await?;
            }
        }
    }
    Ok(())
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
        if clause.is_matched != is_matched || !exec.condition_holds(clause.condition.as_ref(), found).await? {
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
