//! `SELECT`.

use super::lock::{join_conditions, refuse_combined_rows};
use super::{Binder, Field, Query, ident, object_name, parts, scope};
use crate::error::{Result, SqlError, state};
use crate::expr::{Expr, Kind, SortKey};
use crate::plan::{Grouping, Plan, pass_through};
use crate::types::Type;
use scope::Scope as Names;
use sqlparser::ast::{
    self, Distinct, GroupByExpr, LockClause, OrderByExpr, SelectItem, SelectItemQualifiedWildcardKind,
    SetExpr,
};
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
        order: &[OrderByExpr],
        locks: &[LockClause],
        scope: &Names<'_>,
    ) -> Result<Query> {
        refuse_others(select)?;
        let from = self.from(&select.from, scope)?;
        let windows = Rc::new(super::window::windows(&select.named_window)?);
        let names = Names { fields: from.fields, windows, ..scope.clone() };
        let mut conditions = Vec::new();
        if let Some(selection) = &select.selection {
            conditions = self.boolean(self.expr(selection, &names)?, "WHERE")?.conjuncts();
            refuse_aggregates(&conditions, "WHERE")?;
        }
        let rechecked =
            (!locks.is_empty()).then(|| [join_conditions(&from.plan), conditions.clone()].concat());
        let input = from.plan.filter(conditions);
        let (outputs, fields) = self.outputs(&select.projection, &names)?;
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
        if let Some(Distinct::On(exprs)) = &select.distinct {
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
            let is_distinct = matches!(select.distinct, Some(Distinct::Distinct | Distinct::On(_)));
            refuse_combined_rows(grouped.is_some() || is_distinct, &all)?;
            selected.input = self.lock(selected.input, keys, Expr::all(conditions), locks, &names.fields)?;
            return finish(selected, Vec::new(), on, false);
        }
        let mut width = grouped.unwrap_or(selected.scope_fields.len());
        width = super::window_plan::plan_windows(&mut selected.input, &mut all, width)?;
        lift_rows(&mut selected.input, &mut all, width);
        let is_distinct = matches!(select.distinct, Some(Distinct::Distinct));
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
                SelectItem::UnnamedExpr(expr) => {
                    let bound = self.expr(expr, names)?;
                    let source = source_of(&bound, names);
                    push(bound, name_of(expr), source)?;
                }
                SelectItem::ExprWithAlias { expr, alias } => {
                    let bound = self.expr(expr, names)?;
                    let source = source_of(&bound, names);
                    push(bound, ident(alias), source)?;
                }
                SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..) => {
                    let table = match item {
                        SelectItem::QualifiedWildcard(
                            SelectItemQualifiedWildcardKind::ObjectName(name),
                            _,
                        ) => Some(object_name(name)?.name),
                        SelectItem::QualifiedWildcard(..) => {
                            return Err(SqlError::unsupported(format!("{item}")));
                        }
                        _ => None,
                    };
                    let is_meant = |field: &&Field| match &table {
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
                    self.mention_columns(item, || names.fields.iter().filter(is_meant));
                    if is_empty && (table.is_some() || names.fields.is_empty()) {
                        return Err(match table {
                            Some(table) => SqlError::new(
                                state::UNDEFINED_TABLE,
                                format!("missing FROM-clause entry for table \"{table}\""),
                            ),
                            None => SqlError::new(
                                state::SYNTAX_ERROR,
                                "SELECT * with no tables specified is not valid",
                            ),
                        });
                    }
                }
                other => return Err(SqlError::unsupported(format!("{other} in a select list"))),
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

/// The column name that a cast gives to a value without one.
fn name_of_type(written: &ast::DataType) -> Option<String> {
    match (crate::types::of_sql(written, &|name| Type::named(&parts(name).pop()?)), written) {
        (Ok((ty, _)), _) => Some(ty.catalog_name()),
        (_, ast::DataType::Custom(name, _)) => parts(name).pop(),
        (_, ast::DataType::Array(ast::ArrayElemTypeDef::SquareBracket(element, _))) => name_of_type(element),
        _ => None,
    }
}

/// What a column is called that has no alias.
fn name_of(expr: &ast::Expr) -> String {
    use ast::Expr as E;
    match expr {
        E::Identifier(name) => ident(name),
        E::CompoundIdentifier(names) => names.last().map(ident).unwrap_or_default(),
        E::Function(function) => match parts(&function.name).pop().unwrap_or_default() {
            name if name == "current_timestamp" => name,
            name => name,
        },
        E::Nested(inner) | E::Collate { expr: inner, .. } => name_of(inner),
        E::Cast { expr: inner, data_type, .. } => match name_of(inner) {
            name if name == "?column?" => name_of_type(data_type).unwrap_or(name),
            name => name,
        },
        E::TypedString(typed) => name_of_type(&typed.data_type).unwrap_or_else(|| "?column?".to_owned()),
        E::CompoundFieldAccess { root, access_chain } => match access_chain.last() {
            Some(ast::AccessExpr::Dot(inner)) => name_of(inner),
            _ => name_of(root),
        },
        E::Subquery(query) => match &*query.body {
            SetExpr::Select(select) => match select.projection.first() {
                Some(SelectItem::ExprWithAlias { alias, .. }) => ident(alias),
                Some(SelectItem::UnnamedExpr(expr)) => name_of(expr),
                _ => "?column?".to_owned(),
            },
            _ => "?column?".to_owned(),
        },
        E::Case { else_result, .. } => match else_result.as_deref().map(name_of) {
            Some(name) if name != "?column?" && !matches!(else_result.as_deref(), Some(E::Function(_))) => {
                name
            }
            _ => "case".to_owned(),
        },
        E::Value(value) if matches!(value.value, ast::Value::Boolean(_)) => "bool".to_owned(),
        E::Array(_) => "array".to_owned(),
        E::Tuple(_) => "row".to_owned(),
        E::Exists { .. } => "exists".to_owned(),
        E::Extract { .. } => "extract".to_owned(),
        E::Position { .. } => "position".to_owned(),
        E::Substring { .. } => "substring".to_owned(),
        E::Trim { .. } => "btrim".to_owned(),
        E::Ceil { .. } => "ceil".to_owned(),
        E::Floor { .. } => "floor".to_owned(),
        E::Interval(_) => "interval".to_owned(),
        E::AtTimeZone { .. } => "timezone".to_owned(),
        _ => "?column?".to_owned(),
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

/// Clauses of other dialects, and those that are not supported.
fn refuse_others(select: &ast::Select) -> Result<()> {
    let is_plain_group = match &select.group_by {
        GroupByExpr::All(_) => false,
        GroupByExpr::Expressions(_, modifiers) => modifiers.is_empty(),
    };
    let found = [
        (select.top.is_some(), "TOP"),
        (select.into.is_some(), "SELECT INTO"),
        (select.prewhere.is_some(), "PREWHERE"),
        (select.qualify.is_some(), "QUALIFY"),
        (!select.lateral_views.is_empty(), "LATERAL VIEW"),
        (!select.connect_by.is_empty(), "CONNECT BY"),
        (
            !select.cluster_by.is_empty() || !select.distribute_by.is_empty() || !select.sort_by.is_empty(),
            "CLUSTER BY",
        ),
        (select.exclude.is_some(), "EXCLUDE"),
        (!is_plain_group, "this form of GROUP BY"),
    ];
    match found.into_iter().find(|(is_there, _)| *is_there) {
        Some((_, what)) => Err(SqlError::unsupported(what)),
        None => Ok(()),
    }
}
