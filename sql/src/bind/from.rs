//! What stands in `FROM`: tables, views, subqueries, functions, and how they are joined.

use super::calls::element_type;
use super::scope::{Origin, TABLE_NUMBER};
use super::{Binder, Field, Query, Scope, object_name, settle};
use crate::catalog::{Relation, Table, View};
use crate::error::{Result, SqlError, state};
use crate::parse::ast::{self, Alias, JoinCondition, JoinTree, QueryBody, TableRef};
use crate::plan::{Expr, Join, JoinKind, Kind, Plan, Scan};
use crate::types::{Modifier, Type};
use crate::value::{Comparison, Value};
use std::rc::Rc;
use std::sync::Arc;

/// The columns of a table, as a scan answers them.
pub(super) fn table_fields(table: &Table, alias: &str) -> Vec<Field> {
    let field = |column: &crate::catalog::Column| Field {
        table: Some(alias.to_owned()),
        source: Some((table.id, column.id)),
        is_hidden: !column.is_visible(),
        origin: Origin::Table,
        ..Field::new(column.name.clone(), column.ty(), column.modifier())
    };
    table.columns.iter().map(field).collect()
}

impl Binder<'_> {
    /// All of `FROM`. Items see those before them where they may.
    pub(super) fn from(&self, from: &[JoinTree], scope: &Scope<'_>) -> Result<Query> {
        let mut all: Option<Query> = None;
        for item in from {
            let next = self.joined(item, scope, all.as_ref())?;
            all = Some(match all {
                None => next.0,
                Some(left) => self.join(left, next, JoinKind::Inner, &JoinCondition::None, scope)?,
            });
        }
        Ok(all.unwrap_or(Query { plan: Plan::Nothing, fields: Vec::new() }))
    }

    /// A table and all that is joined to it; whether it refers to what stands before it.
    fn joined(&self, item: &JoinTree, scope: &Scope<'_>, before: Option<&Query>) -> Result<(Query, bool)> {
        let (mut all, is_lateral) = self.factor(&item.first, scope, before)?;
        if is_lateral && !item.joins.is_empty() {
            return Err(SqlError::unsupported("a join that begins with a lateral reference"));
        }
        for join in &item.joins {
            let kind = match join.kind {
                ast::JoinKind::Inner => JoinKind::Inner,
                ast::JoinKind::Left => JoinKind::Left,
                ast::JoinKind::Right => JoinKind::Right,
                ast::JoinKind::Full => JoinKind::Full,
            };
            let right = self.factor(&join.right, scope, Some(&all))?;
            if right.1 && matches!(kind, JoinKind::Right | JoinKind::Full) {
                let message = "the combining JOIN type must be INNER or LEFT for a LATERAL reference";
                return Err(SqlError::new(state::INVALID_COLUMN_REFERENCE, message));
            }
            all = self.join(all, right, kind, &join.condition, scope)?;
        }
        Ok((all, is_lateral))
    }

    fn join(
        &self,
        left: Query,
        (right, is_lateral): (Query, bool),
        kind: JoinKind,
        constraint: &JoinCondition,
        scope: &Scope<'_>,
    ) -> Result<Query> {
        let (left_width, right_width) = (left.fields.len(), right.fields.len());
        let twice = right
            .fields
            .iter()
            .filter_map(|field| field.table.as_ref())
            .find(|table| left.fields.iter().any(|field| field.table.as_ref() == Some(table)));
        if let Some(table) = twice {
            return Err(SqlError::new(
                state::DUPLICATE_ALIAS,
                format!("table name \"{table}\" specified more than once"),
            ));
        }
        let mut joined = Scope { fields: left.fields, ..scope.clone() };
        joined.fields.extend(right.fields);
        let using = match constraint {
            JoinCondition::Using(names) => names.iter().map(|column| column.name.clone()).collect(),
            JoinCondition::Natural => {
                let (left, right) = joined.fields.split_at(left_width);
                let is_seen = |field: &&Field| !field.is_hidden && !field.is_merged;
                let names = left.iter().filter(is_seen).map(|field| field.name.clone());
                names.filter(|name| right.iter().filter(is_seen).any(|field| field.name == *name)).collect()
            }
            _ => Vec::new(),
        };
        let on = match constraint {
            JoinCondition::On(on) => Some(self.boolean(self.expr(on, &joined)?, "JOIN/ON")?),
            _ => None,
        };
        let mut merged = Vec::new();
        let mut conditions: Vec<Expr> = on.into_iter().collect();
        for name in using {
            let find = |from: usize, to: usize| {
                let is_it = |at: &usize| {
                    let field = &joined.fields[*at];
                    !field.is_hidden && !field.is_merged && field.name == name
                };
                (from..to).find(is_it).ok_or_else(|| {
                    let message =
                        format!("column \"{name}\" specified in USING clause does not exist in both tables");
                    SqlError::new(state::UNDEFINED_COLUMN, message)
                })
            };
            let (at, other) = (find(0, left_width)?, find(left_width, left_width + right_width)?);
            let column = |at: usize| Expr::column(at, joined.fields[at].ty, joined.fields[at].modifier);
            conditions.push(self.compare(Comparison::Equal, column(at), column(other))?);
            self.refer_to_column(0, &joined.fields[at]);
            self.refer_to_column(0, &joined.fields[other]);
            merged.push((at, other));
        }
        let mut plan =
            Plan::from(Join { is_lateral, ..Join::new(kind, left.plan, right.plan, Expr::all(conditions)) });
        let mut fields = joined.fields;
        for (at, field) in fields.iter_mut().enumerate() {
            let outer = if at < left_width { JoinKind::Right } else { JoinKind::Left };
            field.is_null_extended |= kind == outer || kind == JoinKind::Full;
        }
        if merged.is_empty() {
            return Ok(Query { plan, fields });
        }
        // One column stands for both, and comes first.
        let mut exprs: Vec<Expr> = Vec::new();
        let mut shown = Vec::new();
        for &(at, other) in &merged {
            let column = |at: usize| Expr::column(at, fields[at].ty, fields[at].modifier);
            let expr = match kind {
                JoinKind::Inner | JoinKind::Left | JoinKind::Semi | JoinKind::Anti => column(at),
                JoinKind::Right => column(other),
                JoinKind::Full => {
                    let (both, ty) = self.unify(vec![column(at), column(other)], "JOIN/USING")?;
                    Expr::new(Kind::Coalesce(both), ty)
                }
            };
            shown.push(Field {
                source: fields[at].source,
                ..Field::new(fields[at].name.clone(), expr.ty, expr.modifier)
            });
            exprs.push(expr);
        }
        for &(at, other) in &merged {
            fields[at].is_merged = true;
            fields[other].is_merged = true;
        }
        exprs.extend(fields.iter().enumerate().map(|(at, field)| Expr::column(at, field.ty, field.modifier)));
        plan = Plan::Project { input: Box::new(plan), exprs };
        shown.extend(fields);
        Ok(Query { plan, fields: shown })
    }

    /// One item; whether it refers to those before it.
    fn factor(&self, factor: &TableRef, scope: &Scope<'_>, before: Option<&Query>) -> Result<(Query, bool)> {
        self.count_table(before.map_or(0, |before| before.fields.len()))?;
        let siblings = Scope {
            fields: before.map(|before| before.fields.clone()).unwrap_or_default(),
            parent: scope.parent,
            named: scope.named.clone(),
            ..Scope::default()
        };
        // With the items before it as the rows around, it is run for each of them, if it needs that.
        let lateral = |mut query: Query| {
            let mut is_lateral = false;
            query.plan.columns(1, &mut |_| is_lateral = true);
            if !is_lateral {
                // What it needs of queries around this one is nearer by one then.
                query.plan.shift_levels(2, -1);
            }
            (query, is_lateral)
        };
        Ok(match factor {
            TableRef::Table { name, alias } => (
                self.table(name, alias.as_ref(), scope)
                    .map_err(|error| error.at_offset(super::offset(name.span())))?,
                false,
            ),
            TableRef::Function { call, with_ordinality, alias } => lateral(self.function(
                call,
                *with_ordinality,
                alias.as_ref(),
                &Scope::below(Some(&siblings)),
            )?),
            TableRef::Subquery { query: subquery, is_lateral, alias } => {
                let parent = if *is_lateral { Some(&siblings) } else { scope.parent };
                let mut query = settle(self.nested(|| self.query_in(subquery, parent, &scope.named))?);
                rename(&mut query.fields, alias.as_ref(), None)?;
                if !matches!(subquery.body, QueryBody::Values(_)) {
                    query.fields.iter_mut().for_each(|field| field.origin = Origin::Derived);
                }
                if *is_lateral { lateral(query) } else { (query, false) }
            }
            TableRef::Nested { tree, alias } => {
                let (mut query, is_lateral) = self.joined(tree, scope, before)?;
                if alias.is_some() {
                    // The alias hides the tables, and with them their own columns of a `USING`.
                    query.fields.iter_mut().for_each(|field| field.is_hidden |= field.is_merged);
                    rename(&mut query.fields, alias.as_ref(), None)?;
                }
                (query, is_lateral)
            }
        })
    }

    fn table(&self, name: &ast::QualifiedName, alias: Option<&Alias>, scope: &Scope<'_>) -> Result<Query> {
        let written = name;
        let name = object_name(written)?;
        if name.schema.is_none()
            && let Some(query) = scope.named_query(&name.name)
        {
            let mut fields = query.fields.clone();
            rename(&mut fields, alias, Some(&name.name))?;
            return Ok(Query { plan: Plan::Named { id: query.id, width: fields.len() }, fields });
        }
        let relation = self.environment.catalog.relation(&name, &self.environment.path)?;
        let id = relation.id();
        self.mention_relation(written, id);
        let mut query = self.relation(relation)?;
        rename(&mut query.fields, alias, Some(&name.name))?;
        self.refer_to_relation(id, (written, &name.name), alias, &query.fields);
        Ok(query)
    }

    pub(super) fn scan(&self, table: Arc<Table>) -> Result<Plan> {
        let computed = super::computed(&table, self.environment)?.into();
        self.access.get().reads.insert(table.id);
        Ok(Plan::Scan(Scan::new(table, computed)))
    }

    /// All rows of a relation.
    pub(crate) fn relation(&self, relation: Relation) -> Result<Query> {
        self.require_select(&relation)?;
        Ok(match relation {
            Relation::Table(table) => {
                if table.holds.as_ref().is_some_and(|held| !held.is_there) {
                    let message = format!("materialized view \"{}\" has not been populated", table.name);
                    return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                        .hint("Use the REFRESH MATERIALIZED VIEW command."));
                }
                let fields = table_fields(&table, &table.name);
                Query { plan: self.scan(table)?, fields }
            }
            Relation::System(table) => {
                let fields = (1..).zip(table.columns).map(|(number, (name, ty))| Field {
                    source: Some((table.id, number)),
                    origin: Origin::Derived,
                    ..Field::new(*name, *ty, Modifier::NONE)
                });
                let number = Field { is_hidden: true, ..Field::new(TABLE_NUMBER, Type::Oid, Modifier::NONE) };
                Query { plan: Plan::System(table), fields: fields.chain([number]).collect() }
            }
            Relation::Sequence(sequence) => {
                let fields = [("last_value", Type::Int8), ("log_cnt", Type::Int8), ("is_called", Type::Bool)];
                let fields = fields.map(|(name, ty)| Field::new(name, ty, Modifier::NONE)).to_vec();
                Query { plan: Plan::Sequence(sequence), fields }
            }
            Relation::View(view) => self.view(&view)?,
        })
    }

    fn view(&self, view: &Arc<View>) -> Result<Query> {
        let query = crate::parse::stored_query(&view.query)?;
        let bind = || self.nested(|| self.query_in(&query, None, &Rc::default()));
        let mut query = settle(self.as_owner_of(view, || self.elsewhere(bind))?);
        for (number, (field, (name, _, _))) in (1..).zip(query.fields.iter_mut().zip(&view.columns)) {
            field.name.clone_from(name);
            field.source = Some((view.id, number));
            field.origin = Origin::Derived;
        }
        Ok(query)
    }

    fn function(
        &self,
        call: &ast::Call,
        with_ordinality: bool,
        alias: Option<&Alias>,
        scope: &Scope<'_>,
    ) -> Result<Query> {
        if !call.is_plain() {
            return Err(SqlError::unsupported(format!("{call} in FROM")));
        }
        let args = call.args.iter().map(|arg| self.expr(arg, scope)).collect::<Result<Vec<_>>>()?;
        if let Some(routine) = self.resolve_routine(call, &args)? {
            return one_row(
                self.routine_call(routine, call, args)?,
                call.name.name(),
                with_ordinality,
                alias,
            );
        }
        // Several arrays are expanded side by side.
        let function = call.name.name();
        let calls =
            if function == "unnest" { args.into_iter().map(|arg| vec![arg]).collect() } else { vec![args] };
        self.functions(function, calls, with_ordinality, alias)
    }

    fn functions(
        &self,
        name: &str,
        all: Vec<Vec<Expr>>,
        with_number: bool,
        alias: Option<&Alias>,
    ) -> Result<Query> {
        let called = alias.map_or_else(|| name.to_owned(), |alias| alias.name.name.clone());
        let (mut calls, mut fields) = (Vec::new(), Vec::new());
        for args in all {
            match self.rows_call(name, &args)? {
                Some(call) => {
                    let columns = call.function.columns;
                    for (column, ty) in columns {
                        // The only column of a function has the function's name, or its alias.
                        let name = if columns.len() == 1 && *column == name {
                            called.clone()
                        } else {
                            (*column).to_owned()
                        };
                        fields.push(Field::new(name, element_type(*ty, &call), Modifier::NONE));
                    }
                    calls.push((call, columns.len()));
                }
                None => return one_row(self.call_bound(name, args)?, name, with_number, alias),
            }
        }
        if with_number {
            fields.push(Field::new("ordinality", Type::Int8, Modifier::NONE));
        }
        rename(&mut fields, alias, Some(name))?;
        Ok(Query { plan: Plan::Rows { calls, with_number }, fields })
    }
}

/// The result of a scalar function in `FROM`.
fn one_row(value: Expr, name: &str, with_number: bool, alias: Option<&Alias>) -> Result<Query> {
    let column = alias.map_or(name, |alias| &alias.name.name);
    let (mut fields, mut row) = (vec![Field::new(column, value.ty, value.modifier)], vec![value]);
    if with_number {
        row.push(Expr::value(Value::Int(1), Type::Int8));
        fields.push(Field::new("ordinality", Type::Int8, Modifier::NONE));
    }
    rename(&mut fields, alias, Some(name))?;
    Ok(Query { plan: Plan::Values(vec![row]), fields })
}

/// Gives columns the alias of their table, and names of their own where the alias has some.
pub(super) fn rename(fields: &mut [Field], alias: Option<&Alias>, name: Option<&str>) -> Result<()> {
    let table = alias.map(|alias| alias.name.name.clone()).or_else(|| name.map(str::to_owned));
    let columns = alias.map(|alias| &alias.columns[..]).unwrap_or_default();
    let visible = fields.iter().filter(|field| !field.is_hidden).count();
    if columns.len() > visible {
        let message = format!(
            "table \"{}\" has {visible} columns available but {} columns specified",
            table.unwrap_or_default(),
            columns.len()
        );
        return Err(SqlError::new(state::INVALID_COLUMN_REFERENCE, message));
    }
    let mut names = columns.iter();
    for field in fields {
        field.table.clone_from(&table);
        if !field.is_hidden
            && let Some(column) = names.next()
        {
            field.name.clone_from(&column.name);
        }
    }
    Ok(())
}
