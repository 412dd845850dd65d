//! `SELECT`.

use super::collation::Purpose;
use super::lock::{lock, refuse_combined_rows};
use super::{Binder, Field, Query, scope};
use scope::Scope as Names;
use std::rc::Rc;
use trandb_sql_expr::plan::{Expr, Grouping, Kind, Plan, SortKey, pass_through};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Distinct, LockingClause, SelectItem, SortBy};
use trandb_sql_types::value::Value;

/// The select list and its input, before sorting.
struct Selected {
    input: Plan,
    /// Columns of `input`.
    scope_fields: Vec<Field>,
    outputs: Vec<Expr>,
    fields: Vec<Field>,
}

/// Blanks the keys from `first` on that repeat an earlier expression with a volatile aggregate or window function, which would otherwise
/// be computed twice. Returns the position of each, and of the expression whose value it must get.
fn take_repeated_keys(
    exprs: &mut [&mut Expr],
    origins: &[Option<usize>],
    first: usize,
) -> Vec<(usize, usize)> {
    let mut repeated = Vec::new();
    for key in first..exprs.len() {
        let expr: &Expr = exprs[key];
        let combines_rows =
            || expr.has_aggregate(0) || expr.any(&mut |part| matches!(part.kind, Kind::Window(_)));
        if expr.is_volatile()
            && combines_rows()
            && let Some(source) =
                origins[key].or_else(|| exprs[..key].iter().position(|other| **other == *expr))
        {
            exprs[key].kind = Kind::Const(Value::Null);
            repeated.push((key, source));
        }
    }
    repeated
}

impl Binder<'_> {
    /// Whether an output lacks the length or precision of its operand, although it is bound as that operand.
    fn drops_modifier(&self, output: &ast::Expr) -> bool {
        match output.without_parens() {
            ast::Expr::Cast { ty, .. } => {
                self.data_type(ty).is_ok_and(|(_, modifier)| modifier == Modifier::NONE)
            }
            ast::Expr::Prefix { operator, .. } => operator == "+",
            _ => false,
        }
    }

    pub(super) fn select(
        &self,
        select: &ast::Select,
        order: &[SortBy],
        locks: &[LockingClause],
        scope: &Names<'_>,
    ) -> Result<Query> {
        if select.from.is_empty()
            && select.items.iter().any(|item| matches!(item, SelectItem::Star { table: None, .. }))
        {
            return Err(SqlError::new(state::SYNTAX_ERROR, "SELECT * with no tables specified is not valid"));
        }
        let from = self.from(&select.from, locks, scope)?;
        let windows = Rc::new(super::window::windows(&select.windows)?);
        let names = Names { fields: from.fields, windows, ..scope.clone() };
        let selection = || {
            let Some(selection) = &select.condition else { return Ok(Vec::new()) };
            let conditions = self.boolean(self.expr(selection, &names)?, "WHERE")?.conjuncts();
            refuse_aggregates(&conditions, "WHERE").map(|()| conditions)
        };
        let (conditions, (outputs, fields)) =
            self.in_clause_order(selection, || self.outputs(&select.items, &names))?;
        let input = from.plan.filter(conditions);
        let mut selected = Selected { input, scope_fields: names.fields.clone(), outputs, fields };
        // `ORDER BY` and `DISTINCT ON` may need columns that are not selected.
        let mut keys = Vec::new();
        let mut origins: Vec<Option<usize>> = (0..selected.outputs.len()).map(Some).collect();
        for key in order {
            let output = self.output_named(&key.expr, (&selected.outputs, &selected.fields), "ORDER BY")?;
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
                let output = self.output_named(expr, (&selected.outputs, &selected.fields), "DISTINCT ON")?;
                origins.push(output);
                let key = match output {
                    Some(at) => self.copy(&selected.outputs[at])?,
                    None => self.settled(self.expr(expr, &names)?)?,
                };
                on.push(self.collated_key(key, Purpose::Order)?);
            }
        }
        let having = select
            .having
            .as_ref()
            .map(|having| self.boolean(self.expr(having, &names)?, "HAVING"))
            .transpose()?;
        if having.as_ref().is_some_and(|having| having.any(&mut |part| matches!(part.kind, Kind::Window(_))))
        {
            return Err(SqlError::new(state::WINDOWING_ERROR, "window functions are not allowed in HAVING"));
        }
        let groups = self.group_exprs(select, &selected.outputs, &selected.fields, &names)?;
        let others = keys.iter_mut().map(|key| &mut key.expr).chain(&mut on).map(Expr::uncollated_mut);
        let mut all: Vec<&mut Expr> = selected.outputs.iter_mut().chain(others).collect();
        let repeated = take_repeated_keys(&mut all, &origins, selected.fields.len());
        let mut grouped =
            self.group(&mut selected.input, groups, having, &mut all, &origins, &selected.scope_fields)?;
        if self.has_gapfill.get() {
            grouped = self.fill_gaps(&mut selected.input, &mut all, grouped)?;
        }
        if !locks.is_empty() {
            let is_distinct = select.distinct != Distinct::All;
            refuse_combined_rows(grouped.is_some() || is_distinct, &all)?;
            selected.input = lock(selected.input, keys, locks, &names.fields)?;
            return finish(self, selected, Vec::new(), on, false);
        }
        let mut width = grouped.unwrap_or(selected.scope_fields.len());
        width = super::window_plan::plan_windows(&mut selected.input, &mut all, width)?;
        for (key, source) in repeated {
            let value = all[source].clone();
            *all[key] = value;
        }
        let (outputs, others) = all.split_at(selected.fields.len());
        let expands_last =
            outputs.iter().any(|expr| has_set(expr)) && !others.iter().any(|expr| has_set(expr));
        if expands_last && !order.is_empty() && matches!(select.distinct, Distinct::On(_)) {
            return expand_after_distinct(self, selected, keys, on);
        }
        lift_rows(&mut selected.input, &mut all, width);
        let is_distinct = select.distinct == Distinct::Rows;
        finish(self, selected, keys, on, is_distinct)
    }

    /// Binds a select list, with `*` expanded.
    pub fn outputs(&self, projection: &[SelectItem], names: &Names<'_>) -> Result<(Vec<Expr>, Vec<Field>)> {
        let mut all: (Vec<Expr>, Vec<Field>) = Default::default();
        for item in self.legacy_outputs(projection).iter() {
            match item {
                SelectItem::Expr { expr, .. } if let Some(columns) = self.expansion(expr, names)? => {
                    all.extend(columns)
                }
                SelectItem::Expr { expr, alias, span } => {
                    let bound = self.expr(expr, names)?;
                    let name = alias
                        .as_ref()
                        .map_or_else(|| self.output_name(expr, *span), |alias| alias.name.clone());
                    self.refer_to_output(expr, alias.is_some(), &name);
                    let mut field = Field { source: source_of(&bound, names), ..Field::of(name, &bound) };
                    if field.modifier.domain().is_none() && self.drops_modifier(expr) {
                        field.modifier = Modifier::NONE;
                    }
                    all.extend([(bound, field)]);
                }
                SelectItem::Star { table: None, span } => {
                    all.extend(self.star(None, 0, names)?);
                    self.mention_columns(*span, || {
                        names.fields.iter().filter(|field| is_in_star(field, None))
                    });
                }
                SelectItem::Star { table: Some(table), span } => {
                    all.extend(
                        self.expansion(&ast::Expr::WholeRow(table.clone()), names)?.unwrap_or_default(),
                    );
                    if let Some((_, owner)) = names.with_table(table.name()) {
                        self.mention_columns(*span, || {
                            owner.fields.iter().filter(|field| is_in_star(field, Some(table.name())))
                        });
                    }
                }
            }
            super::bounds::check_columns(all.0.len())?;
        }
        Ok(all)
    }

    /// Expands `*` or `table.*` in the scope at a level.
    pub(super) fn star(
        &self,
        table: Option<&str>,
        level: usize,
        scope: &Names<'_>,
    ) -> Result<Vec<(Expr, Field)>> {
        let column = |(index, field): (usize, &Field)| {
            field.check_readable()?;
            self.refer_to_column(level, field);
            let column = field.outer_column(level, index + field.original_offset);
            let output = Field { source: field.source, ..Field::of(&field.name, &column) };
            Ok((column, output))
        };
        scope.fields.iter().enumerate().filter(|(_, field)| is_in_star(field, table)).map(column).collect()
    }
}

/// Sorts the rows, and keeps only the selected columns.
fn finish(
    binder: &Binder<'_>,
    selected: Selected,
    keys: Vec<SortKey>,
    on: Vec<Expr>,
    is_distinct: bool,
) -> Result<Query> {
    let Selected { input, outputs, fields, .. } = selected;
    let is_postponed =
        |output: &Expr| if on.is_empty() { !output.is_movable() } else { output.is_volatile() };
    if !is_distinct && !keys.is_empty() && outputs.iter().any(is_postponed) {
        let (mut outputs, mut keys, mut on) = (outputs, keys, on);
        let input =
            compute_keys(input, &mut outputs, keys.iter_mut().map(|key| &mut key.expr).chain(&mut on));
        let sorted = if on.is_empty() { input.sort(keys) } else { distinct_on(binder, input, keys, on)? };
        return Ok(Query { plan: sorted.project(outputs), fields });
    }
    let width = outputs.len();
    let mut exprs = outputs;
    let mut place = |mut key: Expr| {
        let expr = key.uncollated_mut();
        // Literals that are selected may have no type yet.
        let is_same = |other: &Expr| *other == *expr || other.ty == Type::Unknown && other.kind == expr.kind;
        let at = exprs.iter().position(is_same).unwrap_or(exprs.len());
        let column = Expr::column(at, expr.ty, expr.modifier);
        let expr = std::mem::replace(expr, column);
        if at == exprs.len() {
            exprs.push(expr);
        }
        key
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
    // Rows with equal values must be adjacent.
    let missing = on.iter().filter(|expr| !keys.iter().any(|key| key.expr == **expr));
    let missing: Vec<SortKey> = missing.cloned().map(SortKey::ascending).collect();
    let behind = keys.iter().take_while(|key| on.contains(&key.expr)).count();
    keys.splice(behind..behind, missing);
    let total = exprs.len();
    let mut plan = Plan::Project { input: Box::new(input), exprs };
    if is_distinct && !fields.is_empty() {
        let grouping =
            Grouping { input: plan, groups: scope::columns(&fields), sets: None, aggregates: Vec::new() };
        plan = binder.grouped(grouping, Plan::Aggregate)?;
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

/// Computes the keys that may run only once, before the sort. The other volatile functions and subqueries of `outputs` run after it: in the
/// order of the result, and only for the rows that are read.
fn compute_keys<'a>(input: Plan, outputs: &mut [Expr], keys: impl Iterator<Item = &'a mut Expr>) -> Plan {
    let mut before = pass_through(0..input.width());
    for key in keys.map(Expr::uncollated_mut).filter(|key| !key.is_movable()) {
        let at = before.iter().position(|other| other == key).unwrap_or(before.len());
        let column = Expr::column(at, key.ty, key.modifier);
        outputs.iter_mut().filter(|output| **output == *key).for_each(|output| *output = column.clone());
        let key = std::mem::replace(key, column);
        if at == before.len() {
            before.push(key);
        }
    }
    input.project(before)
}

/// Sorts whole rows, and applies `DISTINCT ON` to them.
fn distinct_on(binder: &Binder<'_>, input: Plan, keys: Vec<SortKey>, on: Vec<Expr>) -> Result<Plan> {
    let width = input.width();
    let (outputs, fields) =
        (pass_through(0..width), vec![Field::new("", Type::Unknown, Modifier::NONE); width]);
    Ok(finish(binder, Selected { input, scope_fields: Vec::new(), outputs, fields }, keys, on, false)?.plan)
}

/// Gives set-returning functions a projection below the rest: one for each level of nesting, the innermost first.
pub(super) fn lift_rows(input: &mut Plan, exprs: &mut [&mut Expr], mut width: usize) {
    while exprs.iter().any(|expr| has_set(expr)) {
        let mut calls: Vec<Expr> = Vec::new();
        for expr in exprs.iter_mut() {
            expr.replace(0, &mut |expr, depth| {
                if depth > 0 || !matches!(&expr.kind, Kind::Rows(call) if !call.args.iter().any(has_set)) {
                    return None;
                }
                let at = calls.iter().position(|call| call == expr).unwrap_or(calls.len());
                if at == calls.len() {
                    calls.push(expr.clone());
                }
                Some(Expr { kind: Kind::Column { level: 0, index: width + at }, ..*expr })
            });
        }
        *input = input.take().project([pass_through(0..width), calls].concat());
        width = input.width();
    }
}

pub(super) fn has_set(expr: &Expr) -> bool {
    expr.any(&mut |part| matches!(part.kind, Kind::Rows(_)))
}

/// With `ORDER BY`, set-returning functions that are no keys run after `DISTINCT ON`.
fn expand_after_distinct(
    binder: &Binder<'_>,
    Selected { input, mut outputs, fields, .. }: Selected,
    keys: Vec<SortKey>,
    on: Vec<Expr>,
) -> Result<Query> {
    let width = input.width();
    let mut plan = distinct_on(binder, input, keys, on)?;
    lift_rows(&mut plan, &mut Vec::from_iter(&mut outputs), width);
    Ok(Query { plan: plan.project(outputs), fields })
}

fn is_in_star(field: &Field, table: Option<&str>) -> bool {
    !field.is_hidden && if table.is_some() { field.table.as_deref() == table } else { !field.is_merged }
}

fn source_of(expr: &Expr, names: &Names<'_>) -> Option<(u32, u32)> {
    match expr.kind {
        Kind::Column { level, index } => {
            std::iter::successors(Some(names), |scope| scope.parent).nth(level)?.fields.get(index)?.source
        }
        _ => None,
    }
}

pub(crate) fn refuse_aggregates(exprs: &[Expr], place: &str) -> Result<()> {
    for expr in exprs {
        refuse_combining(expr, place)?;
        if expr.any(&mut |expr| matches!(expr.kind, Kind::Rows(_))) {
            return Err(SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                format!("set-returning functions are not allowed in {place}"),
            ));
        }
    }
    Ok(())
}

/// Refuses aggregates and window functions.
pub(super) fn refuse_combining(expr: &Expr, place: &str) -> Result<()> {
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
    Ok(())
}
