//! Places the queries of a `WITH` clause in the plan of their statement.
//!
//! PostgreSQL computes a CTE's rows when they are read, and runs the unread data-modifying CTEs at the end. Here a CTE runs to its end
//! before its first reader, unless it is moved to its only reader.

use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_expr::plan::{Expr, Plan};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::Value;

/// A query of a `WITH` clause.
pub(super) struct Cte {
    pub(super) id: usize,
    pub(super) rows: Plan,
    pub(super) is_materialized: bool,
}

impl Cte {
    fn around(self, input: Plan, runs_last: bool) -> Plan {
        let Self { id, rows, is_materialized } = self;
        Plan::With { id, rows: Arc::new(rows), input: Box::new(input), is_materialized, runs_last }
    }

    fn changes_rows(&self) -> bool {
        !self.rows.changes().is_empty()
    }
}

/// Adds the queries of a `WITH` clause to a plan. `outside` are the expressions of the statement besides its plan. A volatile `SELECT` is
/// left out if nothing reads it.
pub(super) fn with_ctes(mut ctes: Vec<Cte>, plan: Plan, outside: &mut [&mut Expr]) -> Plan {
    let late =
        if ctes.iter().any(Cte::changes_rows) { take_late(&mut ctes, &plan, outside) } else { Vec::new() };
    let early = ctes.len();
    ctes.extend(late);

    let calling = calling_volatile_routines(&ctes);
    ctes.into_iter().enumerate().rfold(plan, |mut input, (position, mut cte)| {
        let is_moved = move_to_reader(calling.contains(&cte.id), &mut cte, &mut input, outside);
        if is_moved { input } else { cte.around(input, position >= early) }
    })
}

fn is_read_outside(cte: usize, outside: &[&mut Expr]) -> bool {
    outside.iter().any(|expr| expr.cte_references(cte) > 0)
}

/// Removes the CTEs that the main statement does not need, and returns those that run after it. As in PostgreSQL, the last
/// data-modifying one comes first, after the CTEs that it reads.
fn take_late(ctes: &mut Vec<Cte>, plan: &Plan, outside: &[&mut Expr]) -> Vec<Cte> {
    let early = take_needed(ctes, |id| plan.cte_references(id) > 0 || is_read_outside(id, outside));
    let mut late = Vec::new();
    while let Some(last) = ctes.iter().rfind(|cte| cte.changes_rows()).map(|cte| cte.id) {
        late.extend(take_needed(ctes, |id| id == last));
    }
    *ctes = early;
    late
}

/// Removes the wanted CTEs, and those that they read directly or indirectly. A CTE reads only earlier ones.
fn take_needed(ctes: &mut Vec<Cte>, is_wanted: impl Fn(usize) -> bool) -> Vec<Cte> {
    let mut needed: Vec<Cte> = Vec::new();
    for position in (0..ctes.len()).rev() {
        let id = ctes[position].id;
        if is_wanted(id) || needed.iter().any(|reader| reader.rows.cte_references(id) > 0) {
            needed.push(ctes.remove(position));
        }
    }
    needed.reverse();
    needed
}

/// The CTEs that call a user's volatile function, or read one that does.
fn calling_volatile_routines(ctes: &[Cte]) -> BTreeSet<usize> {
    let mut calling = BTreeSet::new();
    for Cte { id, rows, .. } in ctes {
        if rows.calls_volatile_routine() || calling.iter().any(|earlier| rows.cte_references(*earlier) > 0) {
            calling.insert(*id);
        }
    }
    calling
}

/// Returns whether the CTE needs no node of its own, because it has no reader or has moved to its only one.
fn move_to_reader(calls_routine: bool, cte: &mut Cte, input: &mut Plan, outside: &mut [&mut Expr]) -> bool {
    if cte.changes_rows() {
        return false;
    }
    let Cte { id, ref mut rows, is_materialized } = *cte;
    let (references, is_read_outside) = (input.cte_references(id), is_read_outside(id, outside));
    if rows.is_volatile() && references == 0 && !is_read_outside
        || super::locking_cte::stream(id, rows, input, outside)
    {
        return true;
    }
    if references != 1 || is_read_outside {
        return false;
    }

    // A recursive query may end only through its reader's `LIMIT`, so this cannot be left to the optimizer.
    let may_stream = matches!(rows, Plan::Recursive { .. })
        && !is_materialized
        && outside.is_empty()
        && !rows.is_volatile();
    if may_stream && input.inline_cte(id, rows) {
        return true;
    }

    let is_on_demand = calls_routine && !rows.locks_rows()
        || rows.is_volatile() && outside.is_empty() && reads_on_demand(input, id) == Some(true);
    let Some(reference) = driving_reference(input, id).filter(|_| is_on_demand) else { return false };
    // `OFFSET 0` keeps the reader's predicates out of the CTE.
    let skip = Some(Expr::value(Value::Int(0), Type::Int8));
    *reference = Plan::Limit { input: Box::new(rows.take()), count: None, skip };
    true
}

/// The reference to a CTE, if its rows are passed on while it is read. The statement may then write between two of them.
fn driving_reference(plan: &mut Plan, cte: usize) -> Option<&mut Plan> {
    if matches!(plan, Plan::Named { id, .. } if *id == cte) {
        return Some(plan);
    }
    match plan {
        Plan::Filter { input, .. } | Plan::Project { input, .. } | Plan::Limit { input, .. } => {
            driving_reference(input, cte)
        }
        Plan::Join(join) => driving_reference(&mut join.left, cte),
        Plan::Change(change) => driving_reference(change.source_mut(), cte),
        Plan::Append { .. } | Plan::With { .. } => {
            plan.inputs_mut().find_map(|(input, _)| driving_reference(input, cte))
        }
        _ => None,
    }
}

/// Whether it matters to a plan that a volatile CTE computes each row only when it is read. None unless the CTE is its only input.
fn reads_on_demand(plan: &Plan, cte: usize) -> Option<bool> {
    match plan {
        Plan::Named { id, .. } => (*id == cte).then_some(false),
        Plan::Limit { input, .. } => reads_on_demand(input, cte).map(|_| true),
        Plan::Filter { input, .. } | Plan::Project { input, .. } => reads_on_demand(input, cte)
            .map(|matters| matters || plan.parts().0.into_iter().any(Expr::observes_effects)),
        _ => None,
    }
}
