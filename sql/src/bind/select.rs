//! `SELECT`.

use super::column_name::name_of;
use super::expr::missing_table;
use super::lock::{join_conditions, refuse_combined_rows};
use super::{Binder, Field, Query, scope};
use crate::error::{Result, SqlError, state};
use crate::parse::ast::{self, Distinct, LockingClause, SelectItem, SortBy};
use crate::plan::{Expr, Grouping, Kind, Plan, SortKey, pass_through};
use crate::types::Type;
use scope::Scope as Names;
use std::rc::Rc;

/// What is selected, and where rows come from, before they are sorted.
struct Selected {
    input: Plan,
    /// Columns of `input`.
    scope_fields: Vec<Field>,
    outputs: Vec<Expr>,
    fields: Vec<Field>,
}

impl Binder<'_> {
    pub(super) fn select(
        &self,
        select: &ast::Select,
        order: &[SortBy],
        locks: &[LockingClause],
        scope: &Names<'_>,
    ) -> Result<Query> {
        let from = self.from(&select.from, scope)?;
        let windows = Rc::new(super::window::windows(&select.windows)?);
        let names = Names { fields: from.fields, windows, ..scope.clone() };
        let mut conditions = Vec::new();
        if let Some(selection) = &select.condition {
            conditions = self.boolean(self.expr(selection, &names)?, "WHERE")?.conjuncts();
            refuse_aggregates(&conditions, "WHERE")?;
        }
        let rechecked =
            (!locks.is_empty()).then(|| [join_conditions(&from.plan), conditions.clone()].concat());
        let input = from.plan.filter(conditions);
        let (outputs, fields) = self.outputs(&select.items, &names)?;
        let mut selected = Selected { input, scope_fields: names.fields.clone(), outputs, fields };
        // What is sorted by, and what stands in `DISTINCT ON`, may need other columns than those selected.
        let mut keys = Vec::new();
        let mut origins: Vec<Option<usize>> = (0..selected.outputs.len()).map(Some).collect();
        for key in order {
            let output = self.output_named(&key.expr, &selected.fields)?;
            origins.push(output);
            let expr = match output {
                Some(at) => self.copy(&selected.outputs[at])?,
                None => self.expr(&key.expr, &names)?,
            };
            keys.push(self.sort_key(key, expr)?);
        }
        let mut on = Vec::new();
        if let Distinct::On(exprs) = &select.distinct {
            for expr in exprs {
                let output = self.output_named(expr, &selected.fields)?;
                origins.push(output);
                on.push(match output {
                    Some(at) => self.copy(&selected.outputs[at])?,
                    None => self.settled(self.expr(expr, &names)?)?,
                });
            }
        }
        let having = select
            .having
            .as_ref()
            .map(|having| self.boolean(self.expr(having, &names)?, "HAVING"))
            .transpose()?;
        let groups = self.group_exprs(&select.group_by, &selected.outputs, &selected.fields, &names)?;
        let others = keys.iter_mut().map(|key| &mut key.expr).chain(&mut on);
        let mut all: Vec<&mut Expr> = selected.outputs.iter_mut().chain(others).collect();
        let grouped =
            self.group(&mut selected.input, groups, having, &mut all, &origins, &selected.scope_fields)?;
        if let Some(conditions) = rechecked {
            let is_distinct = select.distinct != Distinct::All;
            refuse_combined_rows(grouped.is_some() || is_distinct, &all)?;
            selected.input = self.lock(selected.input, keys, Expr::all(conditions), locks, &names.fields)?;
            return finish(selected, Vec::new(), on, false);
        }
        let mut width = grouped.unwrap_or(selected.scope_fields.len());
        width = super::window_plan::plan_windows(&mut selected.input, &mut all, width)?;
        lift_rows(&mut selected.input, &mut all, width);
        let is_distinct = select.distinct == Distinct::Rows;
        finish(selected, keys, on, is_distinct)
    }

    /// What is selected, with `*` taken apart.
    pub(crate) fn outputs(
        &self,
        projection: &[SelectItem],
        names: &Names<'_>,
    ) -> Result<(Vec<Expr>, Vec<Field>)> {
        let (mut outputs, mut fields) = (Vec::new(), Vec::new());
        let mut push = |expr: Expr, name: String, source: Option<(u32, u32)>| {
            fields.push(Field { source, ..Field::new(name, expr.ty, expr.modifier) });
            outputs.push(expr);
            super::bounds::check_columns(outputs.len())
        };
        for item in projection {
            match item {
                SelectItem::Expr { expr, alias } => {
                    let bound = self.expr(expr, names)?;
                    let source = source_of(&bound, names);
                    push(
                        bound,
                        alias.as_ref().map_or_else(|| name_of(expr), |alias| alias.name.clone()),
                        source,
                    )?;
                }
                SelectItem::Star { table, span } => {
                    let table = table.as_ref().map(|table| &table.last.name);
                    let is_meant = |field: &&Field| match table {
                        Some(table) => !field.is_hidden && field.table.as_ref() == Some(table),
                        None => !field.is_hidden && !field.is_merged,
                    };
                    let mut is_empty = true;
                    for (index, field) in names.fields.iter().enumerate().filter(|(_, field)| is_meant(field))
                    {
                        is_empty = false;
                        self.refer_to_column(0, field);
                        push(
                            Expr::column(index, field.ty, field.modifier),
                            field.name.clone(),
                            field.source,
                        )?;
                    }
                    self.mention_columns(*span, || names.fields.iter().filter(is_meant));
                    if is_empty && (table.is_some() || names.fields.is_empty()) {
                        return Err(match table {
                            Some(table) => missing_table(table),
                            None => SqlError::new(
                                state::SYNTAX_ERROR,
                                "SELECT * with no tables specified is not valid",
                            ),
                        });
                    }
                }
            }
        }
        Ok((outputs, fields))
    }
}

/// Sorts, and keeps what was selected.
fn finish(selected: Selected, keys: Vec<SortKey>, on: Vec<Expr>, is_distinct: bool) -> Result<Query> {
    let Selected { input, outputs, fields, .. } = selected;
    if !is_distinct && on.is_empty() && !keys.is_empty() && !outputs.iter().all(Expr::is_movable) {
        return Ok(Query { plan: project_after_sort(input, outputs, keys), fields });
    }
    let width = outputs.len();
    let mut exprs = outputs;
    let mut place = |expr: Expr| {
        // Literals that are selected may have no type yet.
        let is_same = |other: &Expr| *other == expr || other.ty == Type::Unknown && other.kind == expr.kind;
        let at = exprs.iter().position(is_same).unwrap_or(exprs.len());
        let column = Expr::column(at, expr.ty, expr.modifier);
        if at == exprs.len() {
            exprs.push(expr);
        }
        column
    };
    let mut keys: Vec<SortKey> =
        keys.into_iter().map(|key| SortKey { expr: place(key.expr), ..key }).collect();
    let on: Vec<Expr> = on.into_iter().map(place).collect();
    if is_distinct && exprs.len() > width {
        let message = "for SELECT DISTINCT, ORDER BY expressions must appear in select list";
        return Err(SqlError::new(state::INVALID_COLUMN_REFERENCE, message));
    }
    for number in 0..on.len() {
        if keys.get(number).is_some_and(|key| !on.contains(&key.expr)) {
            let message = "SELECT DISTINCT ON expressions must match initial ORDER BY expressions";
            return Err(SqlError::new(state::INVALID_COLUMN_REFERENCE, message));
        }
    }
    // Rows with the same values have to follow each other.
    let missing = on.iter().filter(|expr| !keys.iter().any(|key| key.expr == **expr));
    let missing: Vec<SortKey> = missing.cloned().map(SortKey::ascending).collect();
    let behind = keys.iter().take_while(|key| on.contains(&key.expr)).count();
    keys.splice(behind..behind, missing);
    let total = exprs.len();
    let mut plan = Plan::Project { input: Box::new(input), exprs };
    if is_distinct && !fields.is_empty() {
        let column = |(at, field): (usize, &Field)| Expr::column(at, field.ty, field.modifier);
        let groups = fields.iter().enumerate().map(column).collect();
        plan =
            Plan::Aggregate(Box::new(Grouping { input: plan, groups, sets: None, aggregates: Vec::new() }));
    }
    plan = plan.sort(keys);
    if !on.is_empty() {
        plan = Plan::Distinct { input: Box::new(plan), on };
    }
    if total > width {
        let exprs =
            fields.iter().enumerate().map(|(at, field)| Expr::column(at, field.ty, field.modifier)).collect();
        plan = Plan::Project { input: Box::new(plan), exprs };
    }
    Ok(Query { plan, fields })
}

/// Sorts first, so that volatile functions and subqueries run in the order of the result, and only for the rows within a `LIMIT`. Those
/// that are sort keys run once, before the sort.
fn project_after_sort(input: Plan, mut outputs: Vec<Expr>, mut keys: Vec<SortKey>) -> Plan {
    let mut before = pass_through(0..input.width());
    for key in keys.iter_mut().filter(|key| !key.expr.is_movable()) {
        let column = Expr::column(before.len(), key.expr.ty, key.expr.modifier);
        outputs.iter_mut().filter(|output| **output == key.expr).for_each(|output| *output = column.clone());
        before.push(std::mem::replace(&mut key.expr, column));
    }
    input.project(before).sort(keys).project(outputs)
}

/// Functions that answer rows get a plan of their own below the rest.
fn lift_rows(input: &mut Plan, exprs: &mut [&mut Expr], width: usize) {
    let mut calls: Vec<Expr> = Vec::new();
    for expr in exprs.iter_mut() {
        expr.replace(0, &mut |expr, depth| {
            if depth > 0 || !matches!(expr.kind, Kind::Rows(_)) {
                return None;
            }
            let at = calls.iter().position(|call| call == expr).unwrap_or(calls.len());
            if at == calls.len() {
                calls.push(expr.clone());
            }
            Some(Expr::column(width + at, expr.ty, expr.modifier))
        });
    }
    if calls.is_empty() {
        return;
    }
    *input = input.take().project([pass_through(0..width), calls].concat());
}

fn source_of(expr: &Expr, names: &Names<'_>) -> Option<(u32, u32)> {
    match expr.kind {
        Kind::Column { level: 0, index } => names.fields[index].source,
        _ => None,
    }
}

pub(crate) fn refuse_aggregates(exprs: &[Expr], place: &str) -> Result<()> {
    for expr in exprs {
        if expr.has_aggregate(0) {
            return Err(SqlError::new(
                state::GROUPING_ERROR,
                format!("aggregate functions are not allowed in {place}"),
            ));
        }
        if expr.any(&mut |expr| matches!(expr.kind, Kind::Window(_))) {
            return Err(SqlError::new(
                state::WINDOWING_ERROR,
                format!("window functions are not allowed in {place}"),
            ));
        }
        if expr.any(&mut |expr| matches!(expr.kind, Kind::Rows(_))) {
            return Err(SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                format!("set-returning functions are not allowed in {place}"),
            ));
        }
    }
    Ok(())
}
