//! `FOR UPDATE` and `FOR SHARE`.
//!
//! Each locked table in `FROM` first gets a [`Plan::Lock`] of its own, and views and subqueries inherit the clause. `recheck.rs` then
//! merges these nodes into one above the query's joins, filters and sort.

use super::recheck::hoist_locks;
use super::scope::Origin;
use super::{Binder, Field, Query};
use trandb_sql_catalog::definitions::{PolicyCommand, Relation};
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_catalog::store::LockMode;
use trandb_sql_expr::plan::{Expr, Kind, LockWait, LockedTable, Plan, Recheck, SortKey, pass_through};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, LockStrength, LockingClause, QueryBody, TableRef};

impl Binder<'_> {
    /// [`Self::secured`] for a relation that a locking clause applies to. It also needs the privilege and the policies of `UPDATE`.
    pub(super) fn locked_relation(
        &self,
        relation: &Relation,
        rows: Query,
        lock: &LockingClause,
    ) -> Result<Query> {
        let first = rows.fields.first().map(|field| field.origin);
        let table = first.and_then(|_| self.table_at(&rows.fields, 0));
        let Some((table, target)) = table else {
            match relation {
                Relation::View(view) => self.require_columns(view.id, Privileges::UPDATE, &[])?,
                _ if first == Some(Origin::Other) => refuse_named(Some(lock))?,
                _ => return Err(not_lockable()),
            }
            return self.secured(relation, rows);
        };

        let wait = match lock.wait {
            ast::LockWait::NoWait => LockWait::Fail,
            ast::LockWait::SkipLocked => LockWait::Skip,
            ast::LockWait::Wait => LockWait::Wait,
        };
        let locked = LockedTable {
            table: table.clone(),
            target,
            place: 0,
            mode: mode_of(lock),
            wait,
            is_nullable: false,
        };
        let recheck = vec![Recheck::Exists(0..rows.fields.len())];
        let plan =
            Plan::Lock { input: Box::new(rows.plan), tables: vec![locked], recheck, is_inherited: true };
        let mut query = self.secured(relation, Query { plan, fields: rows.fields })?;

        self.require_columns(table.id, Privileges::UPDATE, &[])?;
        let policies = self.policies(table, PolicyCommand::Update, false)?;
        if !policies.is_empty() {
            query.plan =
                self.barrier(query.plan, policies.into_iter().map(|(_, condition)| condition).collect());
        }
        Ok(query)
    }
}

/// Sorts rows and then locks them. In this order a `LIMIT` locks only the rows that it returns.
pub(super) fn lock(
    mut input: Plan,
    mut keys: Vec<SortKey>,
    locks: &[LockingClause],
    fields: &[Field],
) -> Result<Plan> {
    check_names(locks, fields)?;
    let Some(hoisted) = hoist_locks(&mut input) else { return Ok(input.sort(keys)) };
    keys.iter_mut().for_each(|key| key.expr = key.expr.moved(&|column| hoisted.places[column]));

    let mut plan = input.sort(keys);
    if !hoisted.tables.is_empty() {
        let (tables, recheck) = (hoisted.tables, hoisted.steps);
        plan = Plan::Lock { input: Box::new(plan), tables, recheck, is_inherited: false };
    }
    Ok(plan.project(pass_through(hoisted.places)))
}

/// Combines the clauses that apply to an item of `FROM`. The result has names if one of them names the item.
pub(super) fn clause_for(item: &TableRef, locks: &[LockingClause]) -> Option<LockingClause> {
    let name = match item {
        TableRef::Table { name, alias: None, .. } => Some(name.name()),
        TableRef::Function { call, alias: None, .. } => Some(call.name.name()),
        TableRef::Table { alias, .. }
        | TableRef::Function { alias, .. }
        | TableRef::RowsFrom { alias, .. }
        | TableRef::Subquery { alias, .. }
        | TableRef::Graph { alias, .. }
        | TableRef::Nested { alias, .. } => alias.as_ref().map(|alias| alias.name.name.as_str()),
    };
    let applies =
        |lock: &&LockingClause| lock.of.is_empty() || lock.of.iter().any(|of| Some(of.name.as_str()) == name);
    let clauses = || locks.iter().filter(applies);
    Some(LockingClause {
        strength: clauses().max_by_key(|lock| mode_of(lock))?.strength,
        wait: clauses().map(|lock| lock.wait).max()?,
        of: clauses().flat_map(|lock| lock.of.clone()).collect(),
    })
}

/// A view or subquery with the clause of its enclosing query added, for all its tables. None if that changes nothing.
pub(super) fn inheriting(query: &ast::Query, lock: Option<&LockingClause>) -> Option<ast::Query> {
    let lock = LockingClause { of: Vec::new(), ..lock?.clone() };
    let mut locking = query.clone();
    match &query.body {
        QueryBody::Values(_) => return None,
        QueryBody::Paren(inner) => locking.body = QueryBody::Paren(Box::new(inheriting(inner, Some(&lock))?)),
        _ => locking.locks.push(lock),
    }
    Some(locking)
}

/// Leaves the locks of a query that has only inherited its clause to the enclosing query, unless it has a `LIMIT`.
pub(super) fn mark_inherited(plan: &mut Plan) {
    match plan {
        Plan::Project { input, .. } => mark_inherited(input),
        Plan::Lock { is_inherited, .. } => *is_inherited = true,
        _ => {}
    }
}

/// The lock that a clause takes.
fn mode_of(clause: &LockingClause) -> LockMode {
    match clause.strength {
        LockStrength::KeyShare => LockMode::KeyShare,
        LockStrength::Share => LockMode::Share,
        LockStrength::NoKeyUpdate => LockMode::Update,
        LockStrength::Update => LockMode::Exclusive,
    }
}

/// Rejects `FOR UPDATE` if a result row does not correspond to one row of each table.
pub(super) fn refuse_combined_rows(is_grouped: bool, exprs: &[&mut Expr]) -> Result<()> {
    let mut combines = |part: &Expr| matches!(part.kind, Kind::Window(_) | Kind::Rows(_));
    if is_grouped || exprs.iter().any(|expr| expr.any(&mut combines)) {
        let message =
            "FOR UPDATE is not allowed with DISTINCT, GROUP BY, aggregate, window or set-returning functions";
        return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
    }
    Ok(())
}

/// A clause without `OF` skips functions and CTEs. A clause that names them is refused.
pub(super) fn refuse_named(lock: Option<&LockingClause>) -> Result<()> {
    if lock.is_some_and(|lock| !lock.of.is_empty()) { Err(not_lockable()) } else { Ok(()) }
}

fn check_names(locks: &[LockingClause], fields: &[Field]) -> Result<()> {
    let names = || locks.iter().flat_map(|lock| &lock.of).map(|table| &table.name);
    if let Some(name) = names().find(|&name| fields.iter().all(|field| field.table.as_ref() != Some(name))) {
        let message = format!("relation \"{name}\" in FOR UPDATE clause not found in FROM clause");
        return Err(SqlError::new(state::UNDEFINED_TABLE, message));
    }
    Ok(())
}

pub(super) fn not_lockable() -> SqlError {
    SqlError::unsupported("FOR UPDATE on anything but tables, views and subqueries")
        .hint("Name the tables with FOR UPDATE OF.")
}
