//! `FOR UPDATE` and `FOR SHARE`.

use super::scope::Origin;
use super::{Binder, Field};
use trandb_sql_catalog::catalog::{Object, PolicyCommand, Relation};
use trandb_sql_catalog::privileges::Privileges;
use trandb_sql_catalog::store::LockMode;
use trandb_sql_expr::plan::{
    Change, ChangeKind, Expr, JoinKind, Kind, LockWait, LockedTable, Plan, SortKey, TargetKind,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, LockStrength, LockingClause};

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
        check_names(locks, fields)?;
        if let Some((view, mode)) = self.only_view(&input, fields).zip(locks.iter().map(mode_of).max()) {
            return self.lock_view(view, fields, (keys, condition), (mode, wait));
        }
        let tables = self.locked_tables(locks, fields)?;
        let updatable = self.locked_policies(&tables, PolicyCommand::Update, fields)?;
        let visible = self.locked_policies(&tables, PolicyCommand::Select, fields)?;
        let condition = Expr::all(visible.into_iter().chain(updatable.clone()).chain(condition).collect());
        Ok(Plan::Lock { input: Box::new(input.filter(updatable).sort(keys)), tables, condition, wait })
    }

    /// Returns the view that is the only item of `FROM`.
    fn only_view(&self, input: &Plan, fields: &[Field]) -> Option<Relation> {
        match (input, self.environment.catalog.object(fields.first()?.row_type?)?) {
            (Plan::Filter { input, .. }, _) => self.only_view(input, fields),
            (Plan::Join(_), _) => None,
            (_, Object::View(view)) if view.columns.len() == fields.len() => {
                Some(Relation::View(view.clone()))
            }
            _ => None,
        }
    }

    /// Sorts and locks the rows of the table under a view, and computes the view's columns from them afterwards.
    fn lock_view(
        &self,
        view: Relation,
        fields: &[Field],
        (mut keys, condition): (Vec<SortKey>, Option<Expr>),
        (mode, wait): (LockMode, LockWait),
    ) -> Result<Plan> {
        let exprs = super::scope::columns(fields)
            .into_iter()
            .chain(keys.iter().map(|key| key.expr.clone()))
            .collect();
        let change = self.empty_update(view, condition, exprs).map_err(|error| {
            if error.state() == state::OBJECT_NOT_IN_PREREQUISITE_STATE { not_lockable() } else { error }
        })?;
        let Change { table, target, kind, returning, .. } = change;
        let (ChangeKind::Update { found, condition, .. }, Some(mut outputs), false) =
            (kind, returning, target == TargetKind::View)
        else {
            return Err(not_lockable());
        };
        keys.iter_mut().zip(outputs.split_off(fields.len())).for_each(|(key, expr)| key.expr = expr);
        let tables = vec![LockedTable { table, target, place: 0, mode }];
        Ok(Plan::Lock { input: Box::new(found.sort(keys)), tables, condition, wait }.project(outputs))
    }

    /// The conditions of the locked tables' policies for a command.
    fn locked_policies(
        &self,
        tables: &[LockedTable],
        command: PolicyCommand,
        fields: &[Field],
    ) -> Result<Vec<Expr>> {
        let mut conditions = Vec::new();
        for LockedTable { table, place, .. } in tables {
            for (_, condition) in self.policies(table, command, false)? {
                if fields[*place].is_null_extended {
                    let message = "FOR UPDATE cannot be applied to the nullable side of an outer join";
                    return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
                }
                conditions.push(condition.moved(&|column| place + column));
            }
        }
        Ok(conditions)
    }

    /// The tables that the clauses name, each with its strongest mode.
    fn locked_tables(&self, locks: &[LockingClause], fields: &[Field]) -> Result<Vec<LockedTable>> {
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
            match field.origin {
                Origin::Table => {
                    let Some((table, target)) = self.table_at(fields, place) else { continue };
                    self.require_columns(table.id, Privileges::UPDATE, &[])?;
                    tables.push(LockedTable { table: table.clone(), target, place, mode });
                }
                Origin::Other if !is_named => {}
                _ => return Err(not_lockable()),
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

fn check_names(locks: &[LockingClause], fields: &[Field]) -> Result<()> {
    let names = || locks.iter().flat_map(|lock| &lock.of).map(|table| &table.name);
    if let Some(name) = names().find(|&name| fields.iter().all(|field| field.table.as_ref() != Some(name))) {
        let message = format!("relation \"{name}\" in FOR UPDATE clause not found in FROM clause");
        return Err(SqlError::new(state::UNDEFINED_TABLE, message));
    }
    Ok(())
}

fn not_lockable() -> SqlError {
    SqlError::unsupported("FOR UPDATE on anything but tables, or one automatically updatable view,")
        .hint("Name the tables with FOR UPDATE OF, or write FOR UPDATE inside the subquery.")
}
