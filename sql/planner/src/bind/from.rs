//! The items of `FROM`: tables, views, subqueries, functions and joins.

use super::lock::{clause_for, inheriting, mark_inherited, not_lockable, refuse_named};
use super::scope::Origin;
use super::select::refuse_aggregates;
use super::{Binder, Field, Query, Scope, settle};
use trandb_sql_catalog::definitions::Table;
use trandb_sql_expr::plan::{Derivation, Expr, Join, JoinKind, Kind, Plan};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{
    self, Alias, Ident, JoinCondition, JoinTree, LockingClause, QueryBody, TableRef,
};
use trandb_sql_types::value::Comparison;

/// The columns of a table, as a scan returns them.
pub(super) fn table_fields(table: &Table, alias: &str) -> Vec<Field> {
    let field = |column: &trandb_sql_catalog::definitions::Column| Field {
        table: Some(alias.to_owned()),
        source: Some((table.id, column.id)),
        is_hidden: !column.is_visible(),
        origin: Origin::Table,
        collation: Derivation::declared(column.collation),
        row_type: Some(table.id),
        ..Field::new(column.name.clone(), column.ty(), column.modifier())
    };
    table.columns.iter().map(field).collect()
}

/// The names that an item of `FROM` can refer to.
#[derive(Clone, Copy)]
struct Place<'a> {
    scope: &'a Scope<'a>,
    /// Replaces the scope's parent for a `LATERAL` item. It has the same levels, but shows the items to the left.
    lateral: Option<&'a Scope<'a>>,
    /// The locking clauses of its query.
    locks: &'a [LockingClause],
}

impl Place<'_> {
    /// Binds the right side of a join, and tells whether it refers to the left side.
    fn right_of(
        self,
        left: &Query,
        may_refer: bool,
        bind: impl FnOnce(Place<'_>) -> Result<Query>,
    ) -> Result<(Query, bool)> {
        trandb_sql_types::budget::reserve(size_of_val(&left.fields[..]))?;
        if !may_refer {
            return Ok((bind(self)?, false));
        }
        let shown = Scope { fields: left.fields.clone(), ..Scope::below(self.lateral) };
        let hidden = Scope::below(self.scope.parent);
        let scope = Scope { parent: Some(&hidden), ..self.scope.clone() };
        let mut right = bind(Place { scope: &scope, lateral: Some(&shown), locks: self.locks })?;
        if right.plan.has_aggregate(1) {
            let message = "aggregate functions are not allowed in FROM clause of their own query level";
            return Err(SqlError::new(state::GROUPING_ERROR, message));
        }

        let mut refers = false;
        right.plan.columns(1, &mut |_| refers = true);
        if !refers {
            right.plan.shift_levels(2, -1);
        }
        Ok((right, refers))
    }
}

fn is_lateral(item: &TableRef) -> bool {
    match item {
        TableRef::Table { .. } => false,
        TableRef::Function { .. } | TableRef::RowsFrom { .. } | TableRef::Graph { .. } => true,
        TableRef::Subquery { is_lateral, .. } => *is_lateral,
        TableRef::Nested { tree, .. } => has_lateral(tree),
    }
}

fn has_lateral(tree: &JoinTree) -> bool {
    is_lateral(&tree.first) || tree.joins.iter().any(|join| is_lateral(&join.right))
}

impl Binder<'_> {
    /// Binds a `FROM` clause. Each table that `locks` apply to gets an inherited [`Plan::Lock`].
    pub(super) fn from(
        &self,
        from: &[JoinTree],
        locks: &[LockingClause],
        scope: &Scope<'_>,
    ) -> Result<Query> {
        let Some((first, others)) = from.split_first() else {
            return Ok(Query { plan: Plan::Nothing, fields: Vec::new() });
        };
        let place = Place { scope, lateral: scope.parent, locks };
        others.iter().try_fold(self.joined(first, place)?, |left, item| {
            let right = place.right_of(&left, has_lateral(item), |place| self.joined(item, place))?;
            self.join(left, right, JoinKind::Inner, (&JoinCondition::None, None), scope)
        })
    }

    fn joined(&self, item: &JoinTree, place: Place<'_>) -> Result<Query> {
        let mut all = self.factor(&self.legacy_table(&item.first, &item.joins), place)?;
        for (at, join) in item.joins.iter().enumerate() {
            let table = self.legacy_table(&join.right, &item.joins[at + 1..]);
            let kind = match join.kind {
                ast::JoinKind::Inner => JoinKind::Inner,
                ast::JoinKind::Left => JoinKind::Left,
                ast::JoinKind::Right => JoinKind::Right,
                ast::JoinKind::Full => JoinKind::Full,
            };
            let right = place.right_of(&all, is_lateral(&join.right), |place| self.factor(&table, place))?;
            if right.1 && kind.preserves_right() {
                let message = "the combining JOIN type must be INNER or LEFT for a LATERAL reference";
                return Err(SqlError::new(state::INVALID_COLUMN_REFERENCE, message));
            }
            all = self.join(all, right, kind, (&join.condition, join.using_alias.as_ref()), place.scope)?;
        }
        Ok(all)
    }

    fn factor(&self, factor: &TableRef, place: Place<'_>) -> Result<Query> {
        self.count_table()?;
        let Place { scope, lateral, locks } = place;
        let lock = clause_for(factor, locks);
        let arguments = || Scope { parent: lateral, named: scope.named.clone(), ..Scope::default() };
        match factor {
            TableRef::Table { name, alias, only, sample } => {
                let query = self
                    .table(name, alias.as_ref(), *only, lock.as_ref(), scope)
                    .map_err(|error| error.at_offset(super::offset(name.span())))?;
                match sample {
                    Some(sample) => self.sample(query, sample, scope),
                    None => Ok(query),
                }
            }
            TableRef::Function { call, with_ordinality, alias } => {
                refuse_named(lock.as_ref())?;
                self.table_functions(&[(call, &[])], *with_ordinality, alias.as_ref(), &arguments())
            }
            TableRef::RowsFrom { calls, with_ordinality, alias } => {
                refuse_named(lock.as_ref())?;
                let calls: Vec<_> = calls.iter().map(|(call, columns)| (call, &columns[..])).collect();
                self.table_functions(&calls, *with_ordinality, alias.as_ref(), &arguments())
            }
            TableRef::Subquery { query: subquery, is_lateral, alias } => {
                let parent = if *is_lateral { lateral } else { scope.parent };
                let locking = inheriting(subquery, lock.as_ref());
                let bind = || self.query_in(locking.as_ref().unwrap_or(subquery), parent, &scope.named);
                let mut query = settle(self.nested(bind)?);
                if lock.is_some() && subquery.locks.is_empty() {
                    mark_inherited(&mut query.plan);
                }
                rename(&mut query.fields, alias.as_ref(), None)?;
                if !matches!(subquery.body, QueryBody::Values(_)) {
                    query.fields.iter_mut().for_each(|field| field.origin = Origin::Derived);
                }
                Ok(query)
            }
            TableRef::Graph { .. } if lock.is_some() => Err(not_lockable()),
            TableRef::Graph { table, alias } => {
                let mut query = self.nested(|| self.graph_table(table, &arguments()))?;
                rename(&mut query.fields, alias.as_ref(), None)?;
                Ok(query)
            }
            TableRef::Nested { tree, alias } => {
                let aliased = lock.map(|lock| LockingClause { of: Vec::new(), ..lock });
                let locks = if alias.is_some() { aliased.as_slice() } else { locks };
                let mut query = self.joined(tree, Place { locks, ..place })?;
                if alias.is_some() {
                    // The alias hides the tables, and with them their own columns of a `USING`.
                    for field in &mut query.fields {
                        field.is_hidden |= field.is_merged;
                        field.row_type = None;
                    }
                    rename(&mut query.fields, alias.as_ref(), None)?;
                }
                Ok(query)
            }
        }
    }

    fn join(
        &self,
        left: Query,
        (right, is_lateral): (Query, bool),
        kind: JoinKind,
        (constraint, using_alias): (&JoinCondition, Option<&Ident>),
        scope: &Scope<'_>,
    ) -> Result<Query> {
        let left = if kind.preserves_right() { self.mark_rows(left) } else { left };
        let right = if kind.preserves_left() { self.mark_rows(right) } else { right };
        let (left_width, right_width) = (left.fields.len(), right.fields.len());
        let twice = right
            .fields
            .iter()
            .filter_map(|field| field.table.as_ref())
            .find(|table| left.fields.iter().any(|field| field.table.as_ref() == Some(table)));
        let is_taken = |name: &&String| {
            left.fields.iter().chain(&right.fields).any(|field| field.table.as_ref() == Some(name))
        };
        if let Some(table) = twice.or(using_alias.map(|alias| &alias.name).filter(is_taken)) {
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
        refuse_aggregates(on.as_slice(), "JOIN conditions")?;
        let mut merged = Vec::new();
        let mut conditions: Vec<Expr> = on.into_iter().collect();
        for name in using {
            let find = |from: usize, to: usize| {
                let is_it = |at: &usize| {
                    let field = &joined.fields[*at];
                    !field.is_hidden && !field.is_merged && field.name == name
                };
                if (from..to).filter(is_it).nth(1).is_some() {
                    let side = if from < left_width { "left" } else { "right" };
                    let message =
                        format!("common column name \"{name}\" appears more than once in {side} table");
                    self.refuse_if_strict(state::AMBIGUOUS_COLUMN, message)?;
                }
                (from..to).find(is_it).ok_or_else(|| {
                    let message =
                        format!("column \"{name}\" specified in USING clause does not exist in both tables");
                    SqlError::new(state::UNDEFINED_COLUMN, message)
                })
            };
            let (at, other) = (find(0, left_width)?, find(left_width, left_width + right_width)?);
            if merged.contains(&(at, other)) {
                let message = format!("column name \"{name}\" appears more than once in USING clause");
                self.refuse_if_strict(state::DUPLICATE_COLUMN, message)?;
            }
            let column = |at: usize| joined.fields[at].column(at);
            conditions.push(self.derived(self.compare(Comparison::Equal, column(at), column(other))?)?);
            for field in [&joined.fields[at], &joined.fields[other]] {
                field.check_readable()?;
                self.refer_to_column(0, field);
            }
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
        // Each pair of join columns is merged into one, which comes first.
        let mut exprs: Vec<Expr> = Vec::new();
        let mut shown = Vec::new();
        for &(at, other) in &merged {
            let column = |at: usize| fields[at].column(at);
            let expr = match kind {
                JoinKind::Full => {
                    let (both, ty) = self.unify(vec![column(at), column(other)], "JOIN/USING")?;
                    self.derived(Expr::new(Kind::Coalesce(both), ty))?
                }
                JoinKind::Right => self.merged_column(column(other), column(at), false)?,
                _ => self.merged_column(column(at), column(other), kind == JoinKind::Inner)?,
            };
            shown.push(Field {
                source: expr.as_column().and_then(|original| fields[original].source),
                original_offset: expr.as_column().map_or(0, |original| merged.len() - shown.len() + original),
                table: using_alias.map(|alias| alias.name.clone()),
                ..Field::of(fields[at].name.clone(), &expr)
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

    /// The value of a `USING` column, in the common type of both sides. An inner join takes the side that needs no cast.
    fn merged_column(&self, own: Expr, other: Expr, is_inner: bool) -> Result<Expr> {
        let both = [own, other];
        let ty = self.common_type(&both, "JOIN/USING");
        let [own, other] = both;
        match ty {
            Ok(ty) if ty == own.ty => Ok(own),
            Ok(ty) if ty == other.ty && is_inner => Ok(other),
            Ok(ty) => self.derived(self.implicit(own, ty)?),
            // The sides have an equality operator, which is all that the join needs.
            Err(_) => Ok(own),
        }
    }
}

/// Applies a table alias and its column names.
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
