//! `ON CONFLICT`.

use super::computed;
use super::target::Target;
use crate::bind::scope::Origin;
use crate::bind::{Binder, Field, Scope};
use crate::optimize::{implies, simplify};
use trandb_sql_catalog::definitions::{Deferral, Index, ObjectId, Table};
use trandb_sql_expr::plan::{Conflict, Expr};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, ConflictTarget};

/// A conflict target whose indexes are not chosen yet.
pub(super) enum Arbiter {
    Constraint(String),
    Index { keys: Vec<Expr>, classes: Vec<Option<String>>, predicate: Option<Expr> },
}

impl Arbiter {
    pub(super) fn exprs_mut(&mut self) -> Vec<&mut Expr> {
        match self {
            Self::Constraint(_) => Vec::new(),
            Self::Index { keys, predicate, .. } => keys.iter_mut().chain(predicate).collect(),
        }
    }

    /// The positions of the columns that it names.
    pub(super) fn places(&self, table: &Table) -> Vec<usize> {
        let mut places = Vec::new();
        match self {
            Self::Constraint(name) => {
                let parts =
                    table.all_indexes().filter(|index| index.name == *name).flat_map(|index| &index.columns);
                places.extend(parts.filter_map(|part| table.place(part.column)));
            }
            Self::Index { keys, predicate, .. } => {
                keys.iter().chain(predicate).for_each(|expr| expr.columns(0, &mut |place| places.push(place)))
            }
        }
        places
    }
}

fn is_unique(index: &Index) -> bool {
    index.is_unique || index.is_deferrable_key()
}

/// Whether an index with these parts has a key with the named operator class.
fn has_class(index: &Index, parts: &[Expr], key: &Expr, class: &str) -> bool {
    let ty = if key.ty == Type::Varchar { Type::Text } else { key.ty };
    let default = format!("{}_ops", ty.catalog_name());
    parts.iter().enumerate().any(|(position, part)| {
        part == key && index.options.shown_class(position).unwrap_or(&default) == class
    })
}

impl Binder<'_> {
    /// The scope has the columns of the target.
    pub(super) fn conflict(
        &self,
        target: &Target,
        conflict: &ast::OnConflict,
        scope: &Scope<'_>,
    ) -> Result<(Conflict, Option<Arbiter>)> {
        let arbiter = match &conflict.target {
            None => None,
            Some(ConflictTarget::Constraint(name)) => Some(Arbiter::Constraint(name.name.clone())),
            Some(ConflictTarget::Index { keys, operator_classes, predicate }) => Some(Arbiter::Index {
                classes: operator_classes
                    .iter()
                    .map(|class| Some(class.as_ref()?.name().to_owned()))
                    .collect(),
                keys: keys.iter().map(|key| self.settled(self.expr(key, scope)?)).collect::<Result<_>>()?,
                predicate: self.where_clause(predicate.as_ref(), scope)?,
            }),
        };
        let mut bound = Conflict { indexes: Vec::new(), update: None, condition: None };
        let Some(assignments) = &conflict.assignments else { return Ok((bound, arbiter)) };
        if arbiter.is_none() {
            let message = "ON CONFLICT DO UPDATE requires inference specification or constraint name";
            return Err(
                SqlError::new(state::SYNTAX_ERROR, message).hint("For example, ON CONFLICT (column_name).")
            );
        }

        // In a stored text, an unqualified name means the existing row.
        let mut scope = scope.clone();
        scope.fields.extend(target.fields("excluded").into_iter().map(|field| Field {
            is_merged: !self.is_strict() || field.is_hidden,
            origin: Origin::Other,
            ..field
        }));
        bound.update = Some(self.assignments(&target.table, assignments, &scope)?);
        bound.condition = self.where_clause(conflict.condition.as_ref(), &scope)?;
        Ok((bound, arbiter))
    }

    /// See [`Conflict::indexes`].
    pub(super) fn arbiter_indexes(
        &self,
        table: &Table,
        arbiter: Option<Arbiter>,
        updates: bool,
    ) -> Result<Vec<ObjectId>> {
        // A dump creates a function before the indexes that its body needs.
        if self.record.borrow().is_some() {
            return Ok(Vec::new());
        }
        let indexes = match &arbiter {
            None => table.all_indexes().collect(),
            Some(Arbiter::Constraint(name)) => vec![constraint_named(table, name)?],
            Some(Arbiter::Index { keys, classes, predicate }) => {
                self.infer_indexes(table, keys, classes, predicate.as_ref())?
            }
        };
        if indexes.iter().any(|index| index.deferral != Deferral::Never) {
            let message = "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters";
            return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
        }
        if updates && indexes.iter().any(|index| index.is_exclusion()) {
            let message = "ON CONFLICT DO UPDATE not supported with exclusion constraints";
            return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message));
        }
        Ok(indexes.iter().filter(|_| arbiter.is_some()).map(|index| index.id).collect())
    }

    fn implies(&self, mut premise: Expr, mut conclusion: Expr) -> bool {
        simplify(&mut premise, self.environment);
        simplify(&mut conclusion, self.environment);
        implies(&Expr::conjuncts_of(Some(&premise)), &conclusion)
    }

    /// Finds the unique indexes with these keys. A partial one matches if `predicate` implies its own; a stored text may omit that.
    fn infer_indexes<'t>(
        &self,
        table: &'t Table,
        keys: &[Expr],
        classes: &[Option<String>],
        predicate: Option<&Expr>,
    ) -> Result<Vec<&'t Index>> {
        let (catalog, expressions) = (&self.environment.catalog, computed(table, self.environment)?);
        let value = |column: u32| -> Option<Expr> {
            let place = table.place(column)?;
            let expression = expressions.iter().find(|(at, _)| *at == place).map(|(_, expr)| expr.clone());
            expression.or_else(|| {
                Some(Expr::column(place, table.columns[place].ty(), table.columns[place].modifier()))
            })
        };
        let matches = |index: &&Index| {
            let parts: Vec<Expr> = index.columns.iter().filter_map(|part| value(part.column)).collect();
            let has_key = |key: &Expr| {
                parts.iter().zip(&index.columns).any(|(part, column)| {
                    let ids = [key.collation.id(), catalog.key_collation(table, column)];
                    part == key
                        && (!key.collation.is_explicit()
                            || ids[0] == ids[1]
                            || ids.iter().all(|id| catalog.is_legacy_order(*id)))
                })
            };
            is_unique(index)
                && (!table.is_partitioned() || catalog.is_index_valid(table, index))
                && parts.iter().all(|part| keys.contains(part))
                && keys.iter().all(has_key)
                && keys.iter().zip(classes).all(|(key, class)| {
                    class.as_ref().is_none_or(|class| has_class(index, &parts, key, class))
                })
                && index.only_if.and_then(value).is_none_or(|required| match predicate {
                    Some(known) => self.implies(known.clone(), required),
                    None => !self.is_strict() || required.as_const().is_some_and(|value| value.is_true()),
                })
        };
        let indexes: Vec<&Index> = table.all_indexes().filter(matches).collect();
        if indexes.is_empty() {
            let message = "there is no unique or exclusion constraint matching the ON CONFLICT specification";
            return Err(SqlError::new(state::INVALID_COLUMN_REFERENCE, message));
        }
        Ok(indexes)
    }
}

fn constraint_named<'t>(table: &'t Table, name: &str) -> Result<&'t Index> {
    if table.checks.iter().any(|check| check.name == name)
        || table.foreign_keys.iter().any(|key| key.name == name)
    {
        return Err(SqlError::new(
            state::WRONG_OBJECT_TYPE,
            "constraint in ON CONFLICT clause has no associated index",
        ));
    }
    table.all_indexes().find(|index| index.is_constraint && index.name == name).ok_or_else(|| {
        SqlError::new(
            state::UNDEFINED_OBJECT,
            format!("constraint \"{name}\" for table \"{}\" does not exist", table.name),
        )
    })
}
