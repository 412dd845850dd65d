//! `ALTER COLUMN … TYPE`. All type changes of a statement share one table rewrite.

use super::Schema;
use super::index::not_immutable;
use super::rewrite::Source;
use crate::bind::{Binder, Stored, check_collation, of_row, with_absolute_times};
use crate::catalog::{Column, Table};
use crate::error::{Result, SqlError, state};
use crate::functions::names::type_name;
use crate::functions::{CastKind, can_cast};
use crate::parse::ast::{self, AlterColumn, AlterTableAction};
use crate::store::{Reading, check_type};
use crate::types::{Modifier, Type};

/// One `ALTER COLUMN … TYPE` clause.
pub(super) struct TypeChange<'a> {
    column: String,
    ty: &'a ast::TypeName,
    collation: Option<&'a ast::QualifiedName>,
    using: Option<&'a ast::Expr>,
}

impl<'a> TypeChange<'a> {
    pub(super) fn of(action: &'a AlterTableAction) -> Option<Self> {
        let AlterTableAction::AlterColumn { name, action: AlterColumn::SetType { ty, collation, using } } =
            action
        else {
            return None;
        };
        Some(Self { column: name.name.clone(), ty, collation: collation.as_ref(), using: using.as_ref() })
    }
}

/// Whether the stored values of a column are also the right values of the new type.
fn is_wider(column: &Column, ty: Type, modifier: Modifier) -> bool {
    let from = column.ty();
    // Numbers get other digits, and a `character` gets more blanks.
    let is_shown_alike = !matches!(ty.element().unwrap_or(ty), Type::Numeric | Type::Char);
    from == ty && (modifier.0 < 0 || column.modifier >= 0 && modifier.0 >= column.modifier && is_shown_alike)
        || from.is_integer() && ty.is_integer() && ty.size() >= from.size()
        || matches!((from, ty), (Type::Varchar, Type::Text))
}

impl Schema<'_> {
    /// Changes the types of columns, and converts their values. Every `USING` clause reads the old row.
    pub(super) async fn change_types(&mut self, table: &mut Table, changes: &[TypeChange<'_>]) -> Result<()> {
        let before = table.clone();
        let (mut changed, mut sources) = (Vec::new(), Vec::new());
        for change in changes {
            let name = &change.column;
            let place =
                before.column_named(name).and_then(|column| before.place(column.id)).ok_or_else(|| {
                    let message = format!("column \"{name}\" of relation \"{}\" does not exist", before.name);
                    SqlError::new(state::UNDEFINED_COLUMN, message)
                })?;
            if changed.contains(&place) {
                let message = format!("cannot alter type of column \"{name}\" twice");
                return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
            }
            changed.push(place);
            change.collation.map(check_collation).transpose()?;

            let (column, (ty, modifier)) = (&before.columns[place], self.data_type(change.ty)?);
            let mut keys =
                std::iter::once(&before.rows).chain(&before.indexes).flat_map(|index| &index.columns);
            if keys.any(|part| part.column == column.id) {
                check_type(ty)?;
            }
            if column.identity.is_some() {
                self.change_identity_type(before.id, column.id, ty).await?;
            }
            table.columns[place].set_type(ty, modifier);

            // Also without any rows: another transaction may be about to write one in the old form.
            if change.using.is_some() || !is_wider(column, ty, modifier) {
                sources.push((place, self.conversion(&before, column, (ty, modifier), change.using)?));
                table.columns[place].missing = None;
            }
        }

        self.change_index_expression_types(&before, table, !sources.is_empty())?;
        if sources.is_empty() {
            return Ok(());
        }
        self.write_anew(&before, table, &sources).await?;
        let converted: Vec<u32> = changed.iter().map(|&place| table.columns[place].id).collect();
        self.check_converted_rows(table, Reading::Checked, &converted).await
    }

    /// The expression that computes a column's new value from the old row.
    fn conversion(
        &self,
        table: &Table,
        column: &Column,
        wanted @ (ty, _): (Type, Modifier),
        using: Option<&ast::Expr>,
    ) -> Result<Source> {
        self.refuse_type_change((table.id, column.id), &column.name)?;
        self.refuse_referred(table, column.id)?;

        let (name, to_type) = (&column.name, format!("cannot be cast automatically to type {ty}"));
        if using.is_none()
            && !matches!(can_cast(column.ty(), ty), Some(CastKind::Implicit | CastKind::Assignment))
        {
            let message = format!("column \"{name}\" {to_type}");
            return Err(SqlError::new(state::DATATYPE_MISMATCH, message)
                .hint(format!("You might need to specify \"USING {name}::{ty}\".")));
        }

        let text = using.map_or_else(|| ast::Ident::quoted(name).to_string(), ToString::to_string);
        let expr = of_row(table, &text, Some(wanted), self.environment).map_err(|error| {
            if error.state() != state::DATATYPE_MISMATCH {
                return error;
            }
            let message = format!("result of USING clause for column \"{name}\" {to_type}");
            SqlError::new(state::DATATYPE_MISMATCH, message).hint("You might need to add an explicit cast.")
        })?;
        Ok(Source::Expr(Box::new(expr)))
    }

    /// Converts the defaults that a statement has left on columns whose types it has changed.
    pub(super) fn convert_defaults(&self, before: &Table, table: &mut Table) -> Result<()> {
        let binder = Binder::new(self.environment, Vec::new());
        for column in table.columns.iter_mut().filter(|column| column.is_visible()) {
            let (Some(old), Some(default)) = (before.column(column.id), &column.default) else { continue };
            let fits = |text: &str| binder.default(text, column.ty(), column.modifier()).is_ok();
            if old.ty() == column.ty() || old.default != column.default {
                continue;
            }
            if fits(default) {
                let kind = Stored::Default(column.ty());
                column.default = Some(with_absolute_times(default, kind, self.environment));
                continue;
            }

            // A literal without a cast has the column's old type.
            let old_type = type_name(old.ty(), Modifier::NONE, &self.catalog, &[]);
            let typed = format!("({default})::{old_type}");
            if !fits(&typed) {
                let (name, ty) = (&column.name, column.ty());
                let message =
                    format!("default for column \"{name}\" cannot be cast automatically to type {ty}");
                return Err(SqlError::new(state::DATATYPE_MISMATCH, message));
            }
            column.default = Some(typed);
        }
        Ok(())
    }

    /// The type of an index expression follows the types of its columns.
    fn change_index_expression_types(
        &self,
        before: &Table,
        table: &mut Table,
        is_rewritten: bool,
    ) -> Result<()> {
        for (place, old) in crate::bind::computed(before, self.environment)? {
            let Some(text) = &table.columns[place].generated else { continue };
            let expr = of_row(table, text, None, self.environment)?;
            if old.is_immutable() && !expr.is_immutable() {
                return Err(not_immutable());
            }
            if is_rewritten || is_wider(&table.columns[place], expr.ty, expr.modifier) {
                table.columns[place].set_type(expr.ty, expr.modifier);
            }
        }
        Ok(())
    }

    /// A foreign key and what it refers to have values of one type.
    fn refuse_referred(&self, table: &Table, column: u32) -> Result<()> {
        let refers = table.foreign_keys.iter().any(|key| key.columns.contains(&column));
        let referred = self.catalog.references_to(table.id);
        if refers || referred.iter().any(|(_, key)| key.to_columns.contains(&column)) {
            return Err(SqlError::unsupported("changing the type of a column of a foreign key"));
        }
        Ok(())
    }
}
