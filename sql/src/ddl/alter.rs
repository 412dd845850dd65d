//! `ALTER TABLE`.

use super::Schema;
use super::column_types::TypeChange;
use super::constraint::Wanted;
use crate::bind::{Binder, object_name};
use crate::catalog::{Identity, Object, Relation, Table};
use crate::error::{Result, SqlError, state};
use crate::eval::eval;
use crate::parse::ast::{self, AlterColumn, AlterTableAction};
use crate::plan::Kind;
use crate::store::{Placement, Range, Reading};
use crate::value::to_text;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The order of the clauses around type changes, which run together: restrictions are lifted before them, and the rest follows.
fn pass(action: &AlterTableAction) -> u8 {
    match action {
        AlterTableAction::DropConstraint { .. }
        | AlterTableAction::AlterColumn {
            action: AlterColumn::DropDefault | AlterColumn::DropNotNull, ..
        } => 0,
        AlterTableAction::AlterColumn { action: AlterColumn::SetType { .. }, .. } => 1,
        _ => 2,
    }
}

impl Schema<'_> {
    /// Changes a table.
    ///
    /// # Errors
    /// Those of names and types, of rows that do not keep to a new rule, and `0A000` by name for what is not supported.
    pub async fn alter_table(&mut self, alter: &ast::AlterTable) -> Result<()> {
        let name = object_name(&alter.name)?;
        let found = self.catalog.find_relation(&name, &self.environment.path)?;
        let mut table = match found {
            Some(Relation::Table(table)) => (*table).clone(),
            Some(other) if self.alter_other(&other, &alter.actions).await? => return Ok(()),
            None if alter.if_exists => {
                self.notices.push(format!("relation \"{name}\" does not exist, skipping"));
                return Ok(());
            }
            None => {
                return Err(SqlError::new(
                    state::UNDEFINED_TABLE,
                    format!("relation \"{name}\" does not exist"),
                ));
            }
            Some(_) => {
                return Err(SqlError::new(state::WRONG_OBJECT_TYPE, format!("\"{name}\" is not a table")));
            }
        };
        table.paused_until = None;
        let before = table.clone();
        let changes: Vec<TypeChange<'_>> = alter.actions.iter().filter_map(TypeChange::of).collect();
        let mut operations: Vec<&AlterTableAction> = alter.actions.iter().collect();
        if changes.len() > 1 {
            operations.sort_by_key(|operation| pass(operation));
        }
        let mut changes = Some(changes);
        for operation in operations {
            if TypeChange::of(operation).is_none() {
                self.alter(&mut table, operation).await?;
            } else if let Some(changes) = changes.take() {
                self.change_types(&mut table, &changes).await?;
            }
        }
        self.convert_defaults(&before, &mut table)?;
        crate::bind::rules(&table, self.environment)?;
        self.put(Object::Table(Arc::new(table)));
        Ok(())
    }

    async fn is_empty(&mut self, table: &Table) -> Result<bool> {
        let range = Range {
            keyspace: table.rows.keyspace.clone(),
            start: Bytes::new(),
            end: None,
            limit: 1,
            how: Reading::Checked,
        };
        Ok(self.store.scan(range).await?.entries.is_empty())
    }

    async fn alter(&mut self, table: &mut Table, operation: &AlterTableAction) -> Result<()> {
        let missing = |name: &str, table: &Table| {
            SqlError::new(
                state::UNDEFINED_COLUMN,
                format!("column \"{name}\" of relation \"{}\" does not exist", table.name),
            )
        };
        match operation {
            AlterTableAction::AddColumn { column: column_def, if_not_exists } => {
                let name = column_def.name.name.clone();
                if table.column_named(&name).is_some() {
                    if *if_not_exists {
                        self.notices.push(format!(
                            "column \"{name}\" of relation \"{}\" already exists, skipping",
                            table.name
                        ));
                        return Ok(());
                    }
                    let message = format!("column \"{name}\" of relation \"{}\" already exists", table.name);
                    return Err(SqlError::new(state::DUPLICATE_COLUMN, message));
                }
                let mut wanted = Vec::new();
                let mut column = self.column(table, column_def, &mut wanted).await?;
                let before = table.clone();
                // Also for a table that looks empty: an open transaction may have rows in it.
                let source = match self.value_for_old_rows(&mut column) {
                    Err(_) if self.is_empty(table).await? => None,
                    source => source?,
                };
                table.columns.push(column);
                if let Some(source) = source {
                    let source = self.source_of(table, table.columns.len() - 1, source)?;
                    self.write_anew(&before, table, &[(table.columns.len() - 1, source)]).await?;
                }
                let indexes = table.indexes.len();
                let checks = table.checks.len() + table.foreign_keys.len();
                for wanted in wanted {
                    self.constraint(table, wanted, Placement::Column).await?;
                }
                if table.checks.len() + table.foreign_keys.len() > checks {
                    // Writers need not conflict with this: rows that they add meanwhile are checked after the commit.
                    self.check_rows(table, Reading::Snapshot).await?;
                }
                self.fill_own(table, indexes).await?;
            }
            AlterTableAction::DropColumn { name: ast::Ident { name, .. }, if_exists, cascade } => {
                match table.column_named(name).map(|column| column.id) {
                    Some(id) => self.drop_column(table, id, *cascade).await?,
                    None if *if_exists => {
                        self.notices.push(format!("{}, skipping", missing(name, table).fields().message))
                    }
                    None => return Err(missing(name, table)),
                }
            }
            AlterTableAction::RenameColumn { from, to } => {
                let (old, new) = (from.name.clone(), to.name.clone());
                let id = table.column_named(&old).ok_or_else(|| missing(&old, table))?.id;
                if table.column_named(&new).is_some() {
                    let message = format!("column \"{new}\" of relation \"{}\" already exists", table.name);
                    return Err(SqlError::new(state::DUPLICATE_COLUMN, message));
                }
                self.rename_column(table, id, new)?;
            }
            AlterTableAction::Rename(name) => {
                let name = name.name.clone();
                if self.catalog.is_taken(table.schema, &name) {
                    return Err(self.already_there(&name));
                }
                table.name = name;
            }
            AlterTableAction::AlterColumn { name, action } => {
                let name = name.name.clone();
                let place = table
                    .columns
                    .iter()
                    .position(|column| column.is_visible() && column.name == name)
                    .ok_or_else(|| missing(&name, table))?;
                self.alter_column(table, place, action).await?;
            }
            AlterTableAction::AddConstraint(constraint) => {
                let wanted = Wanted::of(constraint);
                if wanted.is_primary() {
                    return self.add_primary_key(table, wanted).await;
                }
                let checks = table.checks.len() + table.foreign_keys.len();
                let indexes = table.indexes.len();
                self.constraint(table, wanted, Placement::Column).await?;
                self.fill_own(table, indexes).await?;
                // What is added must hold of the rows that are there.
                if table.checks.len() + table.foreign_keys.len() > checks && !self.is_empty(table).await? {
                    self.check_rows(table, Reading::Checked).await?;
                }
            }
            AlterTableAction::DropConstraint { name, if_exists, cascade } => {
                let name = name.name.clone();
                if table.has_primary_key() && table.rows.name == name {
                    return self.drop_primary_key(table, *cascade).await;
                }
                let before = (table.checks.len(), table.foreign_keys.len(), table.indexes.len());
                table.checks.retain(|check| check.name != name);
                table.foreign_keys.retain(|key| key.name != name);
                let index =
                    table.indexes.iter().find(|index| index.is_constraint && index.name == name).cloned();
                if let Some(index) = index {
                    self.keyspaces.dropped.push(index.keyspace.to_string());
                    table.remove_indexes(|other| other.id == index.id);
                    self.release_index(table, &index, *cascade).await?;
                }
                if before == (table.checks.len(), table.foreign_keys.len(), table.indexes.len()) {
                    if !if_exists {
                        let message =
                            format!("constraint \"{name}\" of relation \"{}\" does not exist", table.name);
                        return Err(SqlError::new(state::UNDEFINED_OBJECT, message));
                    }
                    self.notices.push(format!(
                        "constraint \"{name}\" of relation \"{}\" does not exist, skipping",
                        table.name
                    ));
                }
            }
            AlterTableAction::RenameConstraint { from, to } => {
                self.rename_constraint(table, &from.name, to.name.clone())?;
            }
            // The new owner is a superuser (`session/authorize.rs`), and those own everything already.
            AlterTableAction::SetOwner(_) => {}
        }
        Ok(())
    }

    /// Rows that are there get the column's default without being written, unless it differs from row to row: then its text is answered.
    fn value_for_old_rows(&self, column: &mut crate::catalog::Column) -> Result<Option<String>> {
        let is_missing = column.default.is_none() && column.generated.is_none();
        if column.not_null && is_missing {
            let message = format!("column \"{}\" contains null values", column.name);
            return Err(SqlError::new(state::NOT_NULL_VIOLATION, message).column(&column.name));
        }
        if column.generated.is_some() {
            return Ok(column.generated.clone());
        }
        let Some(default) = &column.default else { return Ok(None) };
        let binder = Binder::new(self.environment, Vec::new());
        let expr = binder.default(default, column.ty(), column.modifier())?;
        let differs = expr.any(&mut |expr| match &expr.kind {
            Kind::Ahead(_) => true,
            Kind::Call { function, .. } => function.is_volatile(),
            _ => false,
        });
        if differs {
            return Ok(column.default.clone());
        }
        let context = crate::eval::Context {
            params: &[],
            outer: &[],
            slots: &BTreeMap::new(),
            environment: self.environment,
        };
        let value = eval(&expr, &[], context)?;
        column.missing = (!value.is_null()).then(|| to_text(&value, column.ty()));
        Ok(None)
    }

    async fn alter_column(&mut self, table: &mut Table, place: usize, operation: &AlterColumn) -> Result<()> {
        let column = &mut table.columns[place];
        match operation {
            AlterColumn::SetDefault(value) => {
                let text = self.default_text(value, &table.columns[place])?;
                table.columns[place].default = Some(text);
            }
            AlterColumn::DropDefault => column.default = None,
            AlterColumn::DropNotNull => {
                if table.rows.columns.iter().any(|part| part.column == table.columns[place].id) {
                    let message = format!("column \"{}\" is in a primary key", table.columns[place].name);
                    return Err(SqlError::new(state::INVALID_TABLE_DEFINITION, message));
                }
                table.columns[place].not_null = false;
            }
            AlterColumn::SetNotNull => {
                column.not_null = true;
                self.check_rows(table, Reading::Checked).await?;
            }
            AlterColumn::SetType { .. } => unreachable!("types are changed together"),
            AlterColumn::AddIdentity(identity) => {
                let mut column = column.clone();
                let fault = if !column.not_null {
                    Some("must be declared NOT NULL before identity can be added")
                } else if column.identity.is_some() {
                    Some("is already an identity column")
                } else {
                    column.default.as_ref().map(|_| "already has a default value")
                };
                if let Some(fault) = fault {
                    let message =
                        format!("column \"{}\" of relation \"{}\" {fault}", column.name, table.name);
                    return Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message));
                }

                column.identity =
                    Some(if identity.is_always { Identity::Always } else { Identity::ByDefault });
                self.number(table, &mut column, &identity.options).await?;
                table.columns[place] = column;
            }
        }
        Ok(())
    }

    /// Makes sure that all rows that are there keep to the table's rules.
    pub(crate) async fn check_rows(&mut self, table: &Table, how: Reading) -> Result<()> {
        self.check_converted_rows(table, how, &[]).await
    }

    /// The same after the values of these columns were converted. A foreign key of other columns is skipped if a check of it is deferred:
    /// it need not hold before the commit.
    pub(super) async fn check_converted_rows(
        &mut self,
        table: &Table,
        how: Reading,
        converted: &[u32],
    ) -> Result<()> {
        let rules = crate::bind::rules(table, self.environment)?;
        let mut start = Some(Bytes::new());
        while let Some(next) = start {
            let range =
                Range { keyspace: table.rows.keyspace.clone(), start: next, end: None, limit: 1000, how };
            let page = self.store.scan(range).await?;
            for (key, value) in page.entries {
                let row = crate::stored::read_row(table, key, value)?;
                self.check_row(table, &rules, &row.values)?;
            }
            start = page.next;
        }
        for key in &table.foreign_keys {
            let own_targets = if key.to == table.id { &key.to_columns[..] } else { &[] };
            let is_converted = key.columns.iter().chain(own_targets).any(|column| converted.contains(column));
            if is_converted || !self.environment.deferred.has_waiting(key) {
                self.check_foreign_key(table, key, how).await?;
            }
        }
        Ok(())
    }

    fn check_row(
        &self,
        table: &Table,
        rules: &crate::plan::Rules,
        row: &[crate::value::Value],
    ) -> Result<()> {
        for (column, value) in table.columns.iter().zip(row) {
            if column.not_null && value.is_null() && !column.is_dropped {
                let message =
                    format!("column \"{}\" of relation \"{}\" contains null values", column.name, table.name);
                return Err(SqlError::new(state::NOT_NULL_VIOLATION, message)
                    .table(&table.name)
                    .in_schema(table.schema)
                    .column(&column.name));
            }
        }
        let context = crate::eval::Context {
            params: &[],
            outer: &[],
            slots: &BTreeMap::new(),
            environment: self.environment,
        };
        for (name, check) in &rules.checks {
            if eval(check, row, context)? == crate::value::Value::Bool(false) {
                let message = format!(
                    "check constraint \"{name}\" of relation \"{}\" is violated by some row",
                    table.name
                );
                return Err(SqlError::new(state::CHECK_VIOLATION, message)
                    .table(&table.name)
                    .in_schema(table.schema)
                    .constraint(name));
            }
        }
        Ok(())
    }
}
