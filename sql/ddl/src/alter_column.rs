//! `ADD COLUMN` and `ALTER COLUMN`, on a table and its descendants.

use super::Schema;
use super::errors::{column_error, fail, invalid_table, place_of, wrong_object};
use super::inherit::check_same_type;
use super::storage::{
    of_column, reset_parameters, set_compression, set_parameters, set_statistics_target, set_storage,
};
use super::table::check_column_count;
use super::validation::{contains_nulls, evaluate};
use trandb_sql_catalog::definitions::{Column, ObjectId, Table};
use trandb_sql_planner::bind::Binder;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{AlterColumn, ColumnDef};
use trandb_sql_types::value::to_text;

impl Schema<'_> {
    /// Adds a column without its constraints. False if `IF NOT EXISTS` has skipped it.
    pub(super) async fn add_column(
        &mut self,
        id: ObjectId,
        definition: &ColumnDef,
        if_not_exists: bool,
        only: bool,
    ) -> Result<bool> {
        let (table, name) = (self.table_copy(id)?, &definition.name.name);
        if table.is_partition() {
            return wrong_object("cannot add column to a partition");
        }
        if table.column_named(name).is_some() {
            return self
                .skip_if(if_not_exists, column_error(state::DUPLICATE_COLUMN, &table, name, "already exists"))
                .map(|()| false);
        }
        let mut column = self.typed_column(&table, definition)?;
        self.complete_column(&table, &mut column, definition).await?;
        if column.generated.is_some() {
            let (mut wider, place) = (table.clone(), table.columns.len());
            wider.columns.push(column);
            self.define_generated(&mut wider, place)?;
            self.check_generated(&wider, &wider.columns[place])?;
            column = wider.columns.swap_remove(place);
        }
        if self.catalog.has_children(id) && (only || column.identity.is_some()) {
            return invalid_table(
                "cannot add an identity column, or a column with ONLY, to a table that has child tables",
            );
        }
        self.append_column(table, column).await.map(|()| true)
    }

    async fn append_column(&mut self, before: Table, mut column: Column) -> Result<()> {
        // Also for a table that looks empty: an open transaction may have rows in it.
        let source = match self.value_for_old_rows(&before, &mut column) {
            Err(_) if self.is_empty(&before).await? => None,
            source => source?,
        };
        let (mut table, place) = (before.clone(), before.columns.len());
        table.columns.push(column.clone());
        check_column_count(&table)?;
        if let Some(source) = source {
            self.check_expressions(&table)?;
            let source = self.source_of(&table, place, source)?;
            self.rewrite_table(&before, &mut table, &[(place, source)]).await?;
        }
        self.put_table(table);

        for child in self.child_ids(before.id) {
            let child = self.table_copy(child)?;
            if let Some(own) = child.column_named(&column.name) {
                check_same_type(&column, own, &child.name)?;
                self.notices.push(format!(
                    "merging definition of column \"{}\" for child \"{}\"",
                    column.name, child.name
                ));
            } else {
                let inherited = Column { is_only_inherited: true, ..column.copy_for(&child) };
                self.check_generated(&child, &inherited)?;
                Box::pin(self.append_column(child, inherited)).await?;
            }
        }
        Ok(())
    }

    /// Existing rows get the column's default without being written. If it differs from row to row, its text is returned instead.
    fn value_for_old_rows(&self, table: &Table, column: &mut Column) -> Result<Option<String>> {
        if column.generated.is_some() {
            return Ok(column.generated.clone());
        }
        let default =
            column.default.as_deref().or(self.catalog.domain_default(column.modifier())).unwrap_or("NULL");
        let expr =
            Binder::new(self.environment, Vec::new()).default(default, column.ty(), column.modifier())?;
        if expr.is_volatile() || expr.needs_database() {
            return Ok(Some(default.to_owned()));
        }
        let value = evaluate(&expr, &[], self.environment)?;
        if column.not_null && value.is_null() {
            return Err(contains_nulls(table, &column.name));
        }
        column.missing = (!value.is_null()).then(|| to_text(&value, column.ty()));
        Ok(None)
    }

    /// All actions but a change of the type.
    pub(super) async fn alter_column(
        &mut self,
        table: Table,
        name: &str,
        action: &AlterColumn,
        only: bool,
    ) -> Result<()> {
        let recurses = match action {
            AlterColumn::SetNotNull => return self.set_not_null(table.id, name, only).await,
            AlterColumn::DropNotNull => {
                self.refuse_only_partitioned(&table, only, "remove constraint from").map(|()| true)?
            }
            AlterColumn::DropExpression { .. } if only && self.catalog.has_children(table.id) => {
                return Err(SqlError::unsupported("DROP EXPRESSION on only a parent table"));
            }
            AlterColumn::DropExpression { .. } if self.catalog.column_parents(&table, name) > 0 => {
                return invalid_table("cannot drop generation expression from inherited column");
            }
            AlterColumn::DropExpression { .. } | AlterColumn::SetDefault(_) | AlterColumn::DropDefault => {
                true
            }
            other => matches!(other, AlterColumn::SetStatistics(_) | AlterColumn::SetStorage(_)),
        };
        for id in self.family(table.id, only || !recurses) {
            let mut table = self.table_copy(id)?;
            let place = place_of(&table, name)?;
            table.columns[place] = self.altered_column(&table, table.columns[place].clone(), action).await?;
            self.put_table(table);
        }
        Ok(())
    }

    async fn altered_column(
        &mut self,
        table: &Table,
        mut column: Column,
        action: &AlterColumn,
    ) -> Result<Column> {
        let error = |state, fault| column_error(state, table, &column.name, fault);
        match action {
            AlterColumn::SetDefault(_) | AlterColumn::DropDefault | AlterColumn::DropNotNull
                if column.identity.is_some() =>
            {
                return Err(error(state::SYNTAX_ERROR, "is an identity column"));
            }
            AlterColumn::SetDefault(_) | AlterColumn::DropDefault if column.generated.is_some() => {
                return Err(error(state::SYNTAX_ERROR, "is a generated column"));
            }
            AlterColumn::SetDefault(value) => {
                // It hides the default of a domain.
                let is_needed = |text: &String| text != "NULL" || column.modifier().domain().is_some();
                column.default = Some(self.default_text(value, &column)?).filter(is_needed);
            }
            AlterColumn::DropDefault => column.default = None,
            AlterColumn::DropNotNull => self.drop_not_null(table, &mut column)?,
            AlterColumn::DropExpression { if_exists } if column.generated.is_none() => {
                self.skip_if(
                    *if_exists,
                    error(state::OBJECT_NOT_IN_PREREQUISITE_STATE, "is not a stored generated column"),
                )?;
            }
            AlterColumn::DropExpression { .. } => column.generated = None,
            AlterColumn::AddIdentity(identity) => self.add_identity(table, &mut column, identity).await?,
            AlterColumn::AlterIdentity { is_always, options } => {
                self.alter_identity(table, &mut column, *is_always, options).await?
            }
            AlterColumn::DropIdentity { if_exists } => {
                self.drop_identity(table, &mut column, *if_exists).await?
            }
            AlterColumn::SetStatistics(target) => set_statistics_target(&mut column, *target)?,
            AlterColumn::SetStorage(storage) => set_storage(&mut column, storage)?,
            AlterColumn::SetCompression(method) => set_compression(&mut column, method)?,
            AlterColumn::SetOptions(options) => set_parameters(&mut column.options, options, of_column)?,
            AlterColumn::ResetOptions(options) => reset_parameters(&mut column.options, options)?,
            AlterColumn::SetNotNull | AlterColumn::SetType { .. } => {
                return fail(state::INTERNAL_ERROR, "this action reads the rows");
            }
        }
        Ok(column)
    }

    pub(super) async fn set_not_null(&mut self, id: ObjectId, name: &str, only: bool) -> Result<()> {
        let is_partitioned = self.table_copy(id)?.is_partitioned();
        for member in self.family(id, only && !is_partitioned) {
            let mut table = self.table_copy(member)?;
            let place = place_of(&table, name)?;
            if !std::mem::replace(&mut table.columns[place].not_null, true) {
                if only && member != id {
                    return invalid_table("constraint must be added to child tables too");
                }
                self.put_checked(table).await?;
            }
        }
        Ok(())
    }

    fn drop_not_null(&self, table: &Table, column: &mut Column) -> Result<()> {
        let name = &column.name;
        if table.primary_key().unwrap_or(&table.rows).columns.iter().any(|part| part.column == column.id) {
            let role = if table.primary_key().is_some() {
                "in a primary key"
            } else {
                "the time column of a hypertable"
            };
            return invalid_table(format!("column \"{name}\" is {role}"));
        }
        if table
            .partition_parent()
            .and_then(|id| self.catalog.table(id)?.column_named(name))
            .is_some_and(|column| column.not_null)
        {
            return invalid_table(format!("column \"{name}\" is marked NOT NULL in parent table"));
        }
        column.not_null = false;
        Ok(())
    }
}
