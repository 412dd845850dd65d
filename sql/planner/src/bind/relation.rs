//! Named relations in `FROM`: tables, views, CTEs and system tables.

use super::collation::guard_version;
use super::from::rename;
use super::lock::{inheriting, mark_inherited};
use super::scope::{Origin, columns};
use super::{Binder, Field, Query, Scope, settle};
use std::rc::Rc;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Name, PG_CATALOG, Relation, Table, View};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Plan, Scan};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Alias, LockingClause, TableSample};

/// All rows of a table, without those of its descendants.
pub(super) fn scan_table(table: Arc<Table>, environment: &Environment) -> Result<Plan> {
    let computed = super::computed(&table, environment)?.into();
    let statistics_keys = super::statistics::keys_for_scan(&table, environment);
    Ok(guard_version(
        &table,
        Plan::Scan(Scan { has_version: true, statistics_keys, ..Scan::new(table.clone(), computed) }),
    ))
}

impl Binder<'_> {
    pub(super) fn table(
        &self,
        name: &ast::QualifiedName,
        alias: Option<&Alias>,
        only: bool,
        lock: Option<&LockingClause>,
        scope: &Scope<'_>,
    ) -> Result<Query> {
        let written = name;
        let mut name = self.environment.catalog.object_name(written)?;
        if name.schema.is_none()
            && let Some(query) = scope.named_query(&name.name)
        {
            if !query.returns_rows {
                let message = format!("WITH query \"{}\" does not have a RETURNING clause", name.name);
                self.refuse_if_strict(state::FEATURE_NOT_SUPPORTED, message)?;
            }
            let mut fields = query.fields.clone();
            rename(&mut fields, alias, Some(&name.name))?;
            super::lock::refuse_named(lock)?;
            return Ok(Query { plan: Plan::Named { id: query.id, width: fields.len() }, fields });
        }
        // Stored definitions do not qualify system tables, and the reader's own tables must not replace these.
        let is_system = || {
            self.environment
                .catalog
                .system_tables()
                .any(|table| table.schema == PG_CATALOG && table.name == name.name)
        };
        if name.schema.is_none() && self.is_in_view_or_policy() && is_system() {
            name.schema = Some("pg_catalog".to_owned());
        }
        if name.schema.is_none()
            && let Some(mut query) = self.transition_table(&name.name)
        {
            rename(&mut query.fields, alias, Some(&name.name))?;
            super::lock::refuse_named(lock)?;
            return Ok(query);
        }

        self.require_schema(&name)?;
        let relation = self.find_relation(&name)?;
        let id = relation.id();
        self.mention_relation(written, id);
        let rows = self.relation(relation.clone(), only, lock)?;
        let mut query = match lock {
            Some(lock) => self.locked_relation(&relation, rows, lock)?,
            None => self.secured(&relation, rows)?,
        };
        rename(&mut query.fields, alias, Some(&name.name))?;
        self.refer_to_relation(id, (written, &name.name), alias, &query.fields);
        Ok(query)
    }

    /// Resolves the name of a relation, which the statement must then lock.
    pub(super) fn find_relation(&self, name: &Name) -> Result<Relation> {
        let relation = self.environment.catalog.relation(name, &self.environment.path)?;
        self.body.named_objects.borrow_mut().push(relation.id());
        Ok(relation)
    }

    pub(super) fn scan(&self, table: Arc<Table>) -> Result<Plan> {
        scan_table(table, self.environment)
    }

    /// All rows of a relation.
    fn relation(&self, relation: Relation, only: bool, lock: Option<&LockingClause>) -> Result<Query> {
        Ok(match relation {
            // Definitions may refer to an unpopulated materialized view, so the error waits until it is read.
            Relation::Table(table) if table.holds.as_ref().is_some_and(|held| !held.is_there) => {
                let count = Some(self.call_bound("::unpopulated", vec![super::unknown(&table.name)])?);
                let Query { plan, fields } = self.table_rows(table, only)?;
                Query { plan: Plan::Limit { input: Box::new(plan), count, skip: None }, fields }
            }
            Relation::Table(table) if table.continuous.is_some() => self.continuous_rows(table)?,
            Relation::Table(table) => self.table_rows(table, only)?,
            Relation::System(table) => self.system_table(table)?,
            Relation::Sequence(sequence) => {
                let fields = [("last_value", Type::Int8), ("log_cnt", Type::Int8), ("is_called", Type::Bool)];
                let fields = fields.map(|(name, ty)| Field::new(name, ty, Modifier::NONE)).to_vec();
                Query { plan: Plan::Sequence(sequence), fields }
            }
            Relation::View(view) => self.view(&view, lock)?,
        })
    }

    pub(super) fn view(&self, view: &Arc<View>, lock: Option<&LockingClause>) -> Result<Query> {
        let query = trandb_sql_types::parse::stored_query(&view.query)?;
        let (locking, is_inherited) = (inheriting(&query, lock), lock.is_some() && query.locks.is_empty());
        let bind = || self.nested(|| self.query_in(locking.as_ref().unwrap_or(&query), None, &Rc::default()));
        let mut query = settle(self.as_owner_of(view, || self.elsewhere(bind))?);
        self.keep_column_types(&mut query, view)?;
        if is_inherited {
            mark_inherited(&mut query.plan);
        }
        for (number, (field, (name, _, _))) in (1..).zip(query.fields.iter_mut().zip(&view.columns)) {
            field.name.clone_from(name);
            field.source = Some((view.id, number));
            field.origin = Origin::Derived;
            field.row_type = Some(view.id);
        }
        Ok(query)
    }

    /// A view keeps its stored types, even if a call resolves to another overload or a catalog column has another type.
    fn keep_column_types(&self, query: &mut Query, view: &View) -> Result<()> {
        let mut exprs = columns(&query.fields);
        for ((expr, field), (_, oid, _)) in exprs.iter_mut().zip(&mut query.fields).zip(&view.columns) {
            if let Some(ty) = Type::of_oid(*oid)
                && ty != field.ty
                && (matches!((ty.category(), field.ty.category()), ('N', 'N') | ('D', 'D') | ('S', 'S'))
                    || ty.element().unwrap_or(ty) == Type::Text)
            {
                *expr = self.coerce(expr.clone(), ty, Modifier::NONE, CastKind::Assignment)?;
                (field.ty, field.modifier) = (ty, Modifier::NONE);
            }
        }
        query.plan = query.plan.take().project(exprs);
        Ok(())
    }

    /// `TABLESAMPLE`. There are no blocks, so both methods choose each row independently.
    pub(super) fn sample(&self, query: Query, sample: &TableSample, scope: &Scope<'_>) -> Result<Query> {
        let method = sample.method.name.as_str();
        let source =
            query.fields.first().filter(|field| field.origin == Origin::Table).and_then(|field| field.source);
        let Some(table) = source.and_then(|(id, _)| self.environment.catalog.table(id)) else {
            return Err(SqlError::unsupported("TABLESAMPLE on anything but tables and materialized views"));
        };
        if !matches!(method, "system" | "bernoulli") {
            return Err(SqlError::new(
                state::UNDEFINED_OBJECT,
                format!("tablesample method {method} does not exist"),
            ));
        }
        if sample.args.len() != 1 {
            return Err(SqlError::new("2202H", format!("tablesample method {method} requires 1 argument")));
        }

        let number = |(arg, inferred)| {
            let value = self.expr(arg, scope)?;
            super::parameters::untyped_parameter(&value)
                .into_iter()
                .for_each(|number| self.set_param(number, inferred));
            self.implicit(value, Type::Float8)
        };
        let mut args = sample
            .args
            .iter()
            .chain(&sample.seed)
            .zip([Type::Float4, Type::Float8])
            .map(number)
            .collect::<Result<Vec<_>>>()?;
        if sample.seed.is_some() {
            let row = columns(&query.fields);
            for place in table.key_places() {
                // Samples with different seeds would reveal the key.
                if !query.fields[place].is_hidden {
                    query.fields[place].check_readable()?;
                }
                args.push(row[place].clone());
            }
        }
        Ok(Query { plan: query.plan.filter(vec![self.call_bound("::tablesample", args)?]), ..query })
    }
}
