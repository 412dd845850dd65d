//! Statements that change rows.
//!
//! A statement is first bound against the relation that it names. `target.rs` then rewrites that draft for the relation under each
//! automatically updatable view, and finally adds the scan of the table, its defaults and its policies.

mod assign;
mod conflict;
mod insert;
mod merge;
mod policies;
mod replicated;
mod rules;
mod target;
mod views;

pub use replicated::ReplicatedRows;
pub use rules::{computed, default_value, of_row, rules, write_rules};
pub use views::{check_updatable, updatability, view_as_table};

use super::select::refuse_aggregates;
use super::{Binder, Field, Scope};
use target::{Draft, Target};
use trandb_sql_catalog::definitions::{Relation, TriggerEvent};
use trandb_sql_expr::plan::{Change, ChangeKind, Expr, Plan, TargetKind, has_overlap};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Dml, DmlKind, JoinTree};

impl Binder<'_> {
    /// Binds a statement that changes rows. Also returns the columns of `RETURNING`.
    ///
    /// # Errors
    /// Name, type and privilege errors.
    pub fn change(&self, dml: &Dml) -> Result<(Change, Vec<Field>)> {
        self.with_row_markers(|| self.or_as_release(|| self.change_clauses(dml)))
    }

    fn change_clauses(&self, dml: &Dml) -> Result<(Change, Vec<Field>)> {
        if matches!(dml.kind, DmlKind::Merge(_)) && dml.with.as_ref().is_some_and(|with| with.is_recursive) {
            self.refuse_if_strict(
                state::SYNTAX_ERROR,
                "WITH RECURSIVE is not supported for MERGE statement",
            )?;
        }
        let mut outer = self.base();
        let with = self.with(dml.with.as_ref(), &mut outer)?;
        self.named.replace(outer.named);
        let event = match dml.kind {
            DmlKind::Insert(_) => Some(TriggerEvent::Insert),
            DmlKind::Update { .. } => Some(TriggerEvent::Update),
            DmlKind::Delete { .. } => Some(TriggerEvent::Delete),
            DmlKind::Merge(_) => None,
        };
        let target = self.named_relation(&dml.table).and_then(|relation| match &relation {
            Relation::Table(table) if dml.is_refresh => {
                Ok(Target { table: table.clone(), kind: TargetKind::Table, base: None, relation })
            }
            _ => self.target(relation, dml.only, event),
        });
        let target = target.map_err(|error| error.at_offset(super::offset(dml.table.span())))?;
        self.mention_relation(&dml.table, target.table.id);
        let alias = dml.alias.as_ref().map_or(&target.table.name, |alias| &alias.name);
        let mut scope = Scope { fields: target.fields(alias), ..self.base() };

        let mut draft = self.draft(dml, &target, &mut scope)?;
        let mut fields = Vec::new();
        if let Some(items) = &dml.returning {
            let exprs;
            (exprs, fields) = self.outputs(items, &scope)?;
            refuse_aggregates(&exprs, "RETURNING")?;
            super::query::settle_fields(&mut fields);
            draft.change.returning = Some(exprs);
        }

        let mut change = self.resolve_target(&target, draft)?;
        let source = change.source_mut().take();
        let source = super::cte_plan::with_ctes(with, source, &mut change.exprs_mut());
        *change.source_mut() = source;
        change.has_overlap = has_overlap(change.source(), Some(&change));
        Ok((change, fields))
    }

    /// Binds all but `RETURNING`. Adds the other columns that it can name to the scope.
    fn draft(&self, dml: &Dml, target: &Target, scope: &mut Scope<'_>) -> Result<Draft> {
        let selection = |condition: &Option<ast::Expr>, scope: &Scope<'_>| match &dml.current_of {
            Some(cursor) => self.current_of(cursor, &target.table, target.kind),
            None => self.where_clause(condition.as_ref(), scope),
        };
        let kind = match &dml.kind {
            DmlKind::Insert(insert) => return self.insert(target, insert, scope),
            DmlKind::Update { assignments, from, condition } => ChangeKind::Update {
                found: self.other_relations(from, scope)?,
                condition: selection(condition, scope)?,
                assignments: self.assignments(&target.table, assignments, scope)?,
            },
            DmlKind::Delete { using, condition } => ChangeKind::Delete {
                found: self.other_relations(using, scope)?,
                condition: selection(condition, scope)?,
            },
            DmlKind::Merge(_) if dml.returning.is_some() => {
                return Err(SqlError::unsupported("MERGE with RETURNING"));
            }
            DmlKind::Merge(merge) => self.merge(&target.table, merge, scope)?,
        };
        Ok(Draft::new(target, kind))
    }

    /// Binds `FROM` or `USING`, and adds its columns to the scope.
    fn other_relations(&self, from: &[JoinTree], scope: &mut Scope<'_>) -> Result<Plan> {
        let others = self.from(from, &[], &self.base())?;
        // As in PostgreSQL, two tables of one name in different schemas need no alias.
        let is_own_name = |field: &Field| {
            let table = field.row_type.and_then(|id| self.environment.catalog.table(id));
            table.is_some_and(|table| field.table.as_ref() == Some(&table.name))
        };
        if let Some(target) = scope.fields.first()
            && let Some(other) = others.fields.iter().find(|field| field.table == target.table)
            && (other.row_type == target.row_type || !is_own_name(other) || !is_own_name(target))
        {
            let name = other.table.as_deref().unwrap_or_default();
            self.refuse_if_strict(
                state::DUPLICATE_ALIAS,
                format!("table name \"{name}\" specified more than once"),
            )?;
        }
        scope.fields.extend(others.fields);
        Ok(others.plan)
    }

    fn where_clause(&self, condition: Option<&ast::Expr>, scope: &Scope<'_>) -> Result<Option<Expr>> {
        condition.map(|condition| self.condition(condition, scope, "WHERE")).transpose()
    }

    fn condition(&self, condition: &ast::Expr, scope: &Scope<'_>, clause: &str) -> Result<Expr> {
        let condition = self.expr(condition, scope)?;
        refuse_aggregates(std::slice::from_ref(&condition), clause)?;
        self.boolean(condition, clause)
    }
}

fn assigned_twice(column: &str) -> SqlError {
    SqlError::new(state::SYNTAX_ERROR, format!("multiple assignments to same column \"{column}\""))
}
