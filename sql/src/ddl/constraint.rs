//! Constraints: keys, checks, and references to other tables.

use super::Schema;
use crate::bind::object_name;
use crate::catalog::{Check, Deferral, ForeignKey, Index, IndexColumn, OnChange, Relation, TEMPORARY, Table};
use crate::error::{Result, SqlError, state};
use crate::exec::dml::is_key_of;
use crate::functions::{CastKind, can_cast};
use crate::parse::ast::{Constraint, ConstraintKind, References, ReferentialAction};
use crate::store::{Placement, check_type};
use std::sync::Arc;

/// A constraint that a statement asks for.
#[derive(Debug, Clone)]
pub(super) struct Wanted {
    name: Option<String>,
    kind: Kind,
}

#[derive(Debug, Clone)]
enum Kind {
    Primary(Vec<String>),
    Unique(Vec<String>),
    Check(String, Option<String>),
    Foreign(Vec<String>, Box<References>),
}

impl Wanted {
    /// Resolves nothing yet: the table may not exist.
    pub(super) fn of(constraint: &Constraint) -> Self {
        let mut columns: Vec<String> = constraint.columns.iter().map(|column| column.name.clone()).collect();
        let kind = match &constraint.kind {
            ConstraintKind::PrimaryKey => Kind::Primary(columns),
            ConstraintKind::Unique => Kind::Unique(columns),
            ConstraintKind::Check(condition) => {
                Kind::Check(condition.without_parens().to_string(), columns.pop())
            }
            ConstraintKind::ForeignKey(key) => Kind::Foreign(columns, key.clone()),
        };
        Self { name: constraint.name.as_ref().map(|name| name.name.clone()), kind }
    }

    pub(super) fn is_primary(&self) -> bool {
        matches!(self.kind, Kind::Primary(_))
    }
}

fn places(table: &Table, names: &[String]) -> Result<Vec<u32>> {
    let id = |name: &String| {
        table.column_named(name).map(|column| column.id).ok_or_else(|| {
            SqlError::new(state::UNDEFINED_COLUMN, format!("column \"{name}\" named in key does not exist"))
        })
    };
    names.iter().map(id).collect()
}

impl Schema<'_> {
    pub(super) async fn primary_key(&mut self, table: &mut Table, wanted: Wanted) -> Result<()> {
        let Kind::Primary(names) = wanted.kind else { unreachable!("it was asked for") };
        let ids = places(table, &names)?;
        for column in table.columns.iter_mut().filter(|column| ids.contains(&column.id)) {
            check_type(column.ty())?;
            column.not_null = true;
        }
        table.rows.columns = ids
            .into_iter()
            .map(|column| IndexColumn { column, descending: false, moves_nulls: false })
            .collect();
        table.rows.is_constraint = true;
        table.rows.name =
            wanted.name.unwrap_or_else(|| self.free_name(table.schema, &[&table.name], "pkey", &[]));
        // A table and its key are two objects to clients.
        table.rows.id = self.next_id().await?;
        Ok(())
    }

    /// Adds a constraint to a table. Rows that are there are not looked at.
    pub(super) async fn constraint(
        &mut self,
        table: &mut Table,
        wanted: Wanted,
        placement: Placement,
    ) -> Result<()> {
        let id = self.next_id().await?;
        let taken: Vec<String> = names_of(table);
        if let Some(name) = wanted.name.as_ref().filter(|name| taken.contains(name)) {
            if matches!(wanted.kind, Kind::Unique(_)) && table.all_indexes().any(|index| index.name == *name)
            {
                return Err(self.already_there(name));
            }
            let message = format!("constraint \"{name}\" for relation \"{}\" already exists", table.name);
            return Err(SqlError::new(state::DUPLICATE_OBJECT, message));
        }
        match wanted.kind {
            Kind::Primary(_) => {
                return Err(SqlError::unsupported("adding a primary key to a table that has rows"));
            }
            Kind::Unique(names) => {
                let columns = places(table, &names)?;
                let parts: Vec<&str> =
                    std::iter::once(&*table.name).chain(names.iter().map(String::as_str)).collect();
                let name = wanted.name.unwrap_or_else(|| self.free_name(table.schema, &parts, "key", &taken));
                let columns = columns
                    .into_iter()
                    .map(|column| IndexColumn { column, descending: false, moves_nulls: false })
                    .collect();
                let index = Index {
                    id,
                    name,
                    keyspace: "".into(),
                    columns,
                    is_unique: true,
                    is_constraint: true,
                    is_building: false,
                    only_deletes: false,
                    only_if: None,
                };
                self.add_index(table, index, placement).await?;
            }
            Kind::Check(expression, column) => {
                // One that looks at a single column is called after it.
                let columns = crate::bind::columns_in(&expression, table, self.environment);
                let named: Vec<&str> =
                    columns.iter().filter_map(|id| Some(&*table.column(*id)?.name)).collect();
                let about = column.as_deref().or(if let [only] = named[..] { Some(only) } else { None });
                let parts: Vec<&str> = std::iter::once(&*table.name).chain(about).collect();
                let name =
                    wanted.name.unwrap_or_else(|| self.free_name(table.schema, &parts, "check", &taken));
                table.checks.push(Check { id, name, expression });
            }
            Kind::Foreign(names, key) => {
                let columns = places(table, &names)?;
                let to = match self.catalog.relation(&object_name(&key.table)?, &self.environment.path) {
                    // This statement may have added the key that it refers to.
                    Ok(Relation::Table(to)) if to.id == table.id => Arc::new(table.clone()),
                    Ok(Relation::Table(to)) if to.holds.is_none() => to,
                    Ok(_) => {
                        return Err(SqlError::new(
                            state::WRONG_OBJECT_TYPE,
                            format!("referenced relation \"{}\" is not a table", key.table),
                        ));
                    }
                    // It refers to itself, and is not there yet.
                    Err(_) if object_name(&key.table)?.name == table.name => Arc::new(table.clone()),
                    Err(error) => return Err(error),
                };
                if (table.schema == TEMPORARY) != (to.schema == TEMPORARY) {
                    let kind = if to.schema == TEMPORARY { "permanent" } else { "temporary" };
                    let message = format!("constraints on {kind} tables may reference only {kind} tables");
                    return Err(SqlError::new(state::INVALID_TABLE_DEFINITION, message));
                }
                let parts: Vec<&str> =
                    std::iter::once(&*table.name).chain(names.iter().map(String::as_str)).collect();
                let name =
                    wanted.name.unwrap_or_else(|| self.free_name(table.schema, &parts, "fkey", &taken));
                let foreign = foreign_key(table, &to, columns, &key, id, name)?;
                table.foreign_keys.push(foreign);
            }
        }
        Ok(())
    }
}

/// Names of a table's constraints and indexes.
pub(super) fn names_of(table: &Table) -> Vec<String> {
    let indexes = table.all_indexes().map(|index| index.name.clone());
    let checks = table.checks.iter().map(|check| check.name.clone());
    indexes.chain(checks).chain(table.foreign_keys.iter().map(|key| key.name.clone())).collect()
}

fn foreign_key(
    table: &Table,
    to: &Table,
    columns: Vec<u32>,
    key: &References,
    id: u32,
    name: String,
) -> Result<ForeignKey> {
    let referred: Vec<String> = key.columns.iter().map(|column| column.name.clone()).collect();
    let to_columns = if !referred.is_empty() {
        places(to, &referred).map_err(|_| {
            let message = format!(
                "column \"{}\" referenced in foreign key constraint does not exist",
                referred.join(", ")
            );
            SqlError::new(state::UNDEFINED_COLUMN, message)
        })?
    } else if to.has_primary_key() {
        to.rows.columns.iter().map(|part| part.column).collect()
    } else {
        let message = format!("there is no primary key for referenced table \"{}\"", to.name);
        return Err(SqlError::new(state::UNDEFINED_OBJECT, message));
    };
    if to_columns.len() != columns.len() {
        return Err(SqlError::new(
            state::INVALID_FOREIGN_KEY,
            "number of referencing and referenced columns for foreign key disagree",
        ));
    }
    if !to.all_indexes().any(|index| is_key_of(index, &to_columns)) {
        let message =
            format!("there is no unique constraint matching given keys for referenced table \"{}\"", to.name);
        return Err(SqlError::new(state::INVALID_FOREIGN_KEY, message));
    }
    for (from, other) in columns.iter().zip(&to_columns) {
        let (Some(from), Some(other)) = (table.column(*from), to.column(*other)) else { continue };
        let is_same = from.ty() == other.ty() || from.ty().is_integer() && other.ty().is_integer();
        if !is_same && (can_cast(from.ty(), other.ty()) != Some(CastKind::Implicit) || !from.ty().is_text()) {
            return Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                format!("foreign key constraint \"{name}\" cannot be implemented"),
            )
            .detail(format!(
                "Key columns \"{}\" and \"{}\" are of incompatible types: {} and {}.",
                from.name,
                other.name,
                from.ty(),
                other.ty()
            )));
        }
    }
    let action = |action: ReferentialAction| match action {
        ReferentialAction::NoAction => OnChange::NoAction,
        ReferentialAction::Restrict => OnChange::Restrict,
        ReferentialAction::Cascade => OnChange::Cascade,
        ReferentialAction::SetNull => OnChange::SetNull,
        ReferentialAction::SetDefault => OnChange::SetDefault,
    };
    let deferral = match (key.is_deferrable, key.is_initially_deferred) {
        (_, true) => Deferral::Always,
        (true, false) => Deferral::OnDemand,
        (false, false) => Deferral::Never,
    };
    Ok(ForeignKey {
        deferral,
        id,
        name,
        columns,
        to: to.id,
        to_columns,
        on_delete: action(key.on_delete),
        on_update: action(key.on_update),
    })
}
