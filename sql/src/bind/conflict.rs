//! `ON CONFLICT`.

use super::from::table_fields;
use super::{Binder, Field, Scope, computed};
use crate::catalog::{Index, Table};
use crate::error::{Result, SqlError, state};
use crate::parse::ast::{self, ConflictTarget};
use crate::plan::{Conflict, Expr};

impl Binder<'_> {
    pub(super) fn conflict(
        &self,
        table: &Table,
        alias: &str,
        conflict: &ast::OnConflict,
    ) -> Result<Conflict> {
        let scope = Scope { fields: table_fields(table, alias), ..self.base() };
        let index = match &conflict.target {
            None => None,
            Some(ConflictTarget::Constraint(name)) => Some(constraint_named(table, &name.name)?),
            Some(ConflictTarget::Index { keys, predicate }) => {
                Some(self.infer_index(table, keys, predicate.as_ref(), &scope)?)
            }
        };
        let mut bound = Conflict { index: index.map(|index| index.id), update: None, condition: None };
        let Some(assignments) = &conflict.assignments else { return Ok(bound) };
        if index.is_none() {
            let message = "ON CONFLICT DO UPDATE requires inference specification or constraint name";
            return Err(
                SqlError::new(state::SYNTAX_ERROR, message).hint("For example, ON CONFLICT (column_name).")
            );
        }

        // An unqualified name means the existing row.
        let mut scope = scope;
        scope.fields.extend(
            table_fields(table, "excluded").into_iter().map(|field| Field { is_merged: true, ..field }),
        );
        bound.update = Some(self.assignments(table, assignments, &scope)?);
        bound.condition = conflict
            .condition
            .as_ref()
            .map(|condition| self.boolean(self.expr(condition, &scope)?, "WHERE"))
            .transpose()?;
        Ok(bound)
    }

    /// Finds the unique index with these keys. A partial index matches if `predicate` has all its conditions, or if there is no predicate.
    fn infer_index<'t>(
        &self,
        table: &'t Table,
        keys: &[ast::Expr],
        predicate: Option<&ast::Expr>,
        scope: &Scope<'_>,
    ) -> Result<&'t Index> {
        let expressions = computed(table, self.environment)?;
        let value = |column: u32| -> Option<Expr> {
            let place = table.place(column)?;
            let expression = expressions.iter().find(|(at, _)| *at == place).map(|(_, expr)| expr.clone());
            expression.or_else(|| {
                Some(Expr::column(place, table.columns[place].ty(), table.columns[place].modifier()))
            })
        };
        let key = |key: &ast::Expr| {
            key.as_name().map(|name| self.column_place(table, name)).transpose()?;
            self.settled(self.expr(key, scope)?)
        };
        let keys = keys.iter().map(key).collect::<Result<Vec<_>>>()?;
        let conditions = predicate
            .map(|predicate| self.boolean(self.expr(predicate, scope)?, "WHERE"))
            .transpose()?
            .map(Expr::conjuncts);

        let matches = |index: &&Index| {
            let parts: Vec<Expr> = index.columns.iter().filter_map(|part| value(part.column)).collect();
            let required = index.only_if.and_then(value).map(Expr::conjuncts).unwrap_or_default();
            index.is_unique
                && parts.iter().all(|part| keys.contains(part))
                && keys.iter().all(|key| parts.contains(key))
                && conditions
                    .as_ref()
                    .is_none_or(|conditions| required.iter().all(|condition| conditions.contains(condition)))
        };
        table.all_indexes().filter(matches).min_by_key(|index| index.only_if.is_some()).ok_or_else(|| {
            let message = "there is no unique or exclusion constraint matching the ON CONFLICT specification";
            SqlError::new(state::INVALID_COLUMN_REFERENCE, message)
        })
    }
}

fn constraint_named<'t>(table: &'t Table, name: &str) -> Result<&'t Index> {
    table.all_indexes().find(|index| index.is_unique && index.is_constraint && index.name == name).ok_or_else(
        || {
            SqlError::new(
                state::UNDEFINED_OBJECT,
                format!("constraint \"{name}\" for table \"{}\" does not exist", table.name),
            )
        },
    )
}
