//! Identity columns. Each has a sequence of its own, which its stored default calls.

use super::Schema;
use super::errors::{column_error, fail};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Column, Identity, Object, ObjectId, Sequence, Table};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, SequenceOption};

fn kind(is_always: bool) -> Identity {
    if is_always { Identity::Always } else { Identity::ByDefault }
}

fn wrong_state(table: &Table, column: &Column, fault: &str) -> SqlError {
    column_error(state::OBJECT_NOT_IN_PREREQUISITE_STATE, table, &column.name, fault)
}

fn check_type(ty: Type, modifier: Modifier) -> Result<()> {
    if !ty.is_integer() || modifier.domain().is_some() {
        return fail(
            state::INVALID_PARAMETER_VALUE,
            "identity column type must be smallint, integer, or bigint",
        );
    }
    Ok(())
}

fn check_options(options: &[SequenceOption]) -> Result<()> {
    if options.iter().any(|option| matches!(option, SequenceOption::As(_) | SequenceOption::OwnedBy(_))) {
        return fail(
            state::SYNTAX_ERROR,
            "an identity column cannot have the sequence options AS and OWNED BY",
        );
    }
    Ok(())
}

impl Schema<'_> {
    pub(super) fn identity_sequence(&self, table: ObjectId, column: &Column) -> Option<Arc<Sequence>> {
        let is_called = |sequence: &Arc<Sequence>| column.default == Some(sequence.call());
        column.identity.and_then(|_| self.sequences_of(table).into_iter().find(is_called))
    }

    /// Describes the identity column that a sequence belongs to.
    pub(super) fn identity_column(&self, sequence: &Sequence) -> Option<String> {
        let (table, column) = sequence.owner?;
        let table = self.catalog.table(table)?;
        let column = table.column(column)?;
        (self.identity_sequence(table.id, column)?.id == sequence.id)
            .then(|| format!("column {} of table {}", column.name, table.name))
    }

    pub(super) async fn make_identity(
        &mut self,
        table: &Table,
        column: &mut Column,
        identity: &ast::Identity,
    ) -> Result<()> {
        check_type(column.ty(), column.modifier())?;
        check_options(&identity.options)?;
        column.identity = Some(kind(identity.is_always));
        self.number(table, column, &identity.options).await
    }

    pub(super) async fn add_identity(
        &mut self,
        table: &Table,
        column: &mut Column,
        identity: &ast::Identity,
    ) -> Result<()> {
        check_type(column.ty(), column.modifier())?;
        let fault = match column {
            Column { not_null: false, .. } => "must be declared NOT NULL before identity can be added",
            Column { identity: Some(_), .. } => "is already an identity column",
            Column { default: Some(_), .. } | Column { generated: Some(_), .. } => {
                "already has a default value"
            }
            _ => return self.make_identity(table, column, identity).await,
        };
        Err(wrong_state(table, column, fault))
    }

    pub(super) async fn alter_identity(
        &mut self,
        table: &Table,
        column: &mut Column,
        is_always: Option<bool>,
        options: &[SequenceOption],
    ) -> Result<()> {
        check_options(options)?;
        let sequence = self
            .identity_sequence(table.id, column)
            .ok_or_else(|| wrong_state(table, column, "is not an identity column"))?;
        column.identity = is_always.map(kind).or(column.identity);
        self.apply_sequence_options(&sequence, options, column.ty()).await
    }

    pub(super) async fn drop_identity(
        &mut self,
        table: &Table,
        column: &mut Column,
        if_exists: bool,
    ) -> Result<()> {
        if column.identity.is_none() {
            return self.skip_if(if_exists, wrong_state(table, column, "is not an identity column"));
        }
        let sequence = self.identity_sequence(table.id, column);
        (column.identity, column.default) = (None, None);
        self.edit_table(table.id, |table| {
            table.columns.iter_mut().filter(|own| own.id == column.id).for_each(|own| own.default = None)
        })?;
        self.drop_together(sequence.into_iter().map(Object::Sequence).collect(), false).await
    }

    /// Gives the sequence of an identity column the column's type.
    pub(super) async fn change_identity_type(&mut self, table: ObjectId, column: &Column) -> Result<()> {
        let Some(sequence) = self.identity_sequence(table, column) else { return Ok(()) };
        check_type(column.ty(), column.modifier())?;
        self.apply_sequence_options(&sequence, &[], column.ty()).await
    }
}
