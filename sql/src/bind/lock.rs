//! `FOR UPDATE` and `FOR SHARE`.

use super::scope::Origin;
use super::{Binder, Field};
use crate::catalog::Table;
use crate::error::{Result, SqlError, state};
use crate::parse::ast::{self, LockStrength, LockingClause};
use crate::plan::{Expr, JoinKind, Kind, LockWait, Plan, SortKey};
use crate::privileges::Privileges;
use crate::store::LockMode;
use std::sync::Arc;

impl Binder<'_> {
    /// Sorts rows and then locks them. In this order a `LIMIT` locks only the rows that it answers.
    pub(super) fn lock(
        &self,
        input: Plan,
        keys: Vec<SortKey>,
        condition: Option<Expr>,
        locks: &[LockingClause],
        fields: &[Field],
    ) -> Result<Plan> {
        let wait = match locks.iter().map(|lock| lock.wait).max() {
            Some(ast::LockWait::NoWait) => LockWait::Fail,
            Some(ast::LockWait::SkipLocked) => LockWait::Skip,
            _ => LockWait::Wait,
        };
        Ok(Plan::Lock {
            input: Box::new(input.sort(keys)),
            tables: self.locked_tables(locks, fields)?,
            condition,
            wait,
        })
    }

    /// The tables that the clauses name, each with the place of its first column and the strongest mode.
    fn locked_tables(
        &self,
        locks: &[LockingClause],
        fields: &[Field],
    ) -> Result<Vec<(Arc<Table>, usize, LockMode)>> {
        let names = || locks.iter().flat_map(|lock| &lock.of).map(|table| &table.name);
        if let Some(name) =
            names().find(|&name| fields.iter().all(|field| field.table.as_ref() != Some(name)))
        {
            let message = format!("relation \"{name}\" in FOR UPDATE clause not found in FROM clause");
            return Err(SqlError::new(state::UNDEFINED_TABLE, message));
        }
        let mut tables = Vec::new();
        for (place, field) in fields.iter().enumerate() {
            let names_it =
                |lock: &LockingClause| lock.of.iter().any(|table| Some(&table.name) == field.table.as_ref());
            let is_named = locks.iter().any(names_it);
            let Some(mode) =
                locks.iter().filter(|lock| lock.of.is_empty() || names_it(lock)).map(mode_of).max()
            else {
                continue;
            };
            match (field.origin, field.source) {
                (Origin::Table, Some((id, column))) => {
                    self.require(id, Privileges::UPDATE)?;
                    let table =
                        self.environment.catalog.table(id).filter(|table| table.place(column) == Some(0));
                    tables.extend(table.map(|table| (table.clone(), place, mode)));
                }
                (Origin::Other, _) if !is_named => {}
                _ => {
                    return Err(SqlError::unsupported("FOR UPDATE on anything but tables").hint(
                        "Name the tables with FOR UPDATE OF, or write FOR UPDATE inside the subquery.",
                    ));
                }
            }
        }
        Ok(tables)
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

/// Refuses `FOR UPDATE` where a row of the answer is not one row of each table.
pub(super) fn refuse_combined_rows(is_grouped: bool, exprs: &[&mut Expr]) -> Result<()> {
    let mut combines = |part: &Expr| matches!(part.kind, Kind::Window(_) | Kind::Rows(_));
    if is_grouped || exprs.iter().any(|expr| expr.any(&mut combines)) {
        let message =
            "FOR UPDATE is not allowed with DISTINCT, GROUP BY, aggregate, window or set-returning functions";
        return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
    }
    Ok(())
}

/// The conditions of the inner joins in `FROM`. A row that has changed while its lock was awaited must still meet them.
pub(super) fn join_conditions(plan: &Plan) -> Vec<Expr> {
    match plan {
        Plan::Join(join) => {
            let mut all = Vec::new();
            if matches!(join.kind, JoinKind::Inner | JoinKind::Left) {
                all.extend(join_conditions(&join.left));
            }
            if matches!(join.kind, JoinKind::Inner | JoinKind::Right) && !join.is_lateral {
                let right = join_conditions(&join.right);
                all.extend(right.iter().map(|on| on.moved(&|column| join.left_width + column)));
            }
            all.extend(join.on.clone().filter(|_| join.kind == JoinKind::Inner));
            all
        }
        // `USING` puts copies of its columns in front of the others.
        Plan::Project { input, exprs } => {
            let place = |index| exprs.iter().rposition(|expr| expr.kind == Kind::Column { level: 0, index });
            let above = |on: Expr| {
                let mut is_visible = true;
                on.columns(0, &mut |column| is_visible &= place(column).is_some());
                is_visible.then(|| on.moved(&|column| place(column).unwrap_or(column)))
            };
            join_conditions(input).into_iter().filter_map(above).collect()
        }
        _ => Vec::new(),
    }
}
