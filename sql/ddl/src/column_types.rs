//! `ALTER COLUMN … TYPE`. All type changes of a statement share one table rewrite.

use super::Schema;
use super::cascade::Part;
use super::column_definition::{check_column_type, refuse_set_functions};
use super::errors::{fail, place_of};
use super::index::{check_index, not_immutable};
use super::references::check_key_types;
use super::rewrite::Source;
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::{Column, Dependent, ObjectId, Table};
use trandb_sql_catalog::store::ReadMode;
use trandb_sql_expr::functions::names::type_name;
use trandb_sql_expr::functions::{CastKind, can_cast};
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_planner::bind::{
    Binder, ColumnId, Stored, function_ids, is_valid, of_row, with_absolute_times,
};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, AlterColumn, AlterTableAction};
use trandb_sql_types::parse::token::tokens;

/// One `ALTER COLUMN … TYPE` clause.
pub(super) struct TypeChange<'a> {
    column: String,
    ty: &'a ast::TypeName,
    collation: Option<&'a ast::QualifiedName>,
    using: Option<&'a ast::Expr>,
}

impl<'a> TypeChange<'a> {
    /// Whether its `USING` clause contains a name.
    pub(super) fn names(&self, name: &str) -> bool {
        self.using.is_some_and(|using| {
            tokens(&using.to_string()).any(|token| token.name().as_deref() == Some(name))
        })
    }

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
    // The constraints of a domain must be checked.
    if modifier.domain().is_some() {
        return (from, column.modifier()) == (ty, modifier);
    }
    // Numbers get other digits, and a `character` gets more blanks.
    let is_shown_alike =
        !matches!(ty.element().unwrap_or(ty), Type::Numeric | Type::Char | Type::Bit | Type::Interval);
    from == ty && (modifier.0 < 0 || column.modifier >= 0 && modifier.0 >= column.modifier && is_shown_alike)
        || from.is_integer() && ty.is_integer() && ty.size() >= from.size()
        || matches!((from, ty), (Type::Varchar, Type::Text))
}

/// The expressions whose results a table stores, or has checked for its rows.
fn stored_expressions(table: &Table) -> impl Iterator<Item = &str> {
    let columns = table.columns.iter().filter(|column| !column.is_dropped);
    let checks = table.checks.iter().map(|check| check.expression.as_str());
    columns.filter_map(|column| column.generated.as_deref()).chain(checks)
}

/// Removes what cannot affect the result of an expression: the declared lengths of its inputs, and the difference between `varchar` and `text`.
fn erase_lengths(expr: &mut Expr) {
    expr.for_each_child_mut(&mut erase_lengths);
    if expr.ty == Type::Varchar {
        expr.ty = Type::Text;
    } else if expr.ty.element() == Some(Type::Varchar) {
        expr.ty = Type::Array(&Type::Text);
    }
    match &expr.kind {
        Kind::Cast { expr: operand, .. } if operand.ty == expr.ty && expr.modifier == Modifier::NONE => {
            *expr = (**operand).clone();
        }
        Kind::Cast { .. } => {}
        _ => expr.modifier = Modifier::NONE,
    }
}

impl Schema<'_> {
    /// Changes the types of columns in a table and its descendants.
    pub(super) async fn change_types(
        &mut self,
        id: ObjectId,
        actions: &[AlterTableAction],
        only: bool,
    ) -> Result<()> {
        let changes: Vec<TypeChange<'_>> = actions.iter().filter_map(TypeChange::of).collect();
        let (mut family, mut converted) = (Vec::new(), BTreeSet::new());
        for change in &changes {
            family = self.column_family(&self.table_copy(id)?, &change.column, only, "alter")?;
        }
        for id in family {
            converted.extend(
                self.convert_columns(self.table_copy(id)?, &changes)
                    .await?
                    .into_iter()
                    .map(|column| (id, column)),
            );
        }
        if converted.is_empty() { Ok(()) } else { self.check_converted_keys(&converted).await }
    }

    /// Changes one table, and returns the columns whose values were computed again. Every `USING` clause reads the old row.
    async fn convert_columns(&mut self, before: Table, changes: &[TypeChange<'_>]) -> Result<Vec<u32>> {
        let (mut table, mut changed, mut sources) = (before.clone(), BTreeSet::new(), Vec::new());
        for change in changes {
            let (name, place) = (&change.column, place_of(&before, &change.column)?);
            if !changed.insert(place) {
                return fail(
                    state::FEATURE_NOT_SUPPORTED,
                    format!("cannot alter type of column \"{name}\" twice"),
                );
            }
            self.refuse_partition_column(&before, place, "alter")?;
            let (old, new, (ty, modifier)) =
                (&before.columns[place], &mut table.columns[place], self.data_type(change.ty)?);
            check_column_type(name, ty)?;
            new.set_type(ty, modifier);
            (new.storage, new.compression) = (None, None);
            self.set_collation(new, self.written_collation(change.collation, ty)?);
            let behavior = |column: &Column| {
                (column.collator, self.catalog.case_mapping(self.catalog.column_collation(column)))
            };
            let is_recollated = behavior(old) != behavior(new);
            self.change_identity_type(before.id, new).await?;

            // Also without any rows: another transaction may be about to write one in the old form.
            let converts =
                !self.is_plain_cast(change, (ty, modifier)) || !is_wider(old, ty, modifier) || is_recollated;
            if converts {
                sources.push((place, self.conversion(&before, old, (ty, modifier), change.using)?));
                new.missing = None;
            }
            self.refuse_type_change(before.id, old, converts)?;
        }

        self.resolve_calls_again(&mut table);
        for column in table.columns.iter().filter(|column| column.generated.is_some()) {
            if before.column(column.id).is_some_and(|old| self.check_generated(&before, old).is_ok()) {
                self.check_generated(&table, column)?;
            }
        }
        let is_rewritten = !sources.is_empty() || self.changes_stored_expression(&before, &table)?;
        self.change_index_expression_types(&before, &mut table, is_rewritten)?;
        super::index::update_spatial_classes(&mut table);
        let mut indexes = std::mem::take(&mut table.indexes);
        indexes.iter_mut().try_for_each(|index| self.set_key_orders(&table, index))?;
        table.indexes = indexes;
        table.all_indexes().try_for_each(|index| check_index(&table, index))?;
        table.statistics_objects.iter().try_for_each(|object| self.check_statistics_keys(&table, object))?;
        let mut converted: Vec<u32> = sources.iter().map(|(place, _)| before.columns[*place].id).collect();
        if is_rewritten {
            let generated =
                table.columns.iter().filter(|column| column.is_visible() && column.generated.is_some());
            converted.extend(generated.map(|column| column.id));
            self.rewrite_table(&before, &mut table, &sources).await?;
            let unchecked = Table { checks: Vec::new(), indexes: Vec::new(), ..table.clone() };
            self.check_new_rules(&unchecked, &table, ReadMode::Checked).await?;
        }
        self.put_table(table);
        Ok(converted)
    }

    /// Whether a generated column, a check, or an index's expression or predicate may give other results for the same stored values.
    fn changes_stored_expression(&self, before: &Table, table: &Table) -> Result<bool> {
        let meaning = |table: &Table, text: &str| {
            let mut expr = of_row(table, text, None, self.environment)?;
            erase_lengths(&mut expr);
            Ok::<_, SqlError>(expr)
        };
        for (old, new) in stored_expressions(before).zip(stored_expressions(table)) {
            if let Ok(old) = meaning(before, old)
                && old != meaning(table, new)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Looks for another overload if a function of a check or an index does not take a column's new type.
    fn resolve_calls_again(&self, table: &mut Table) {
        let changed = table.clone();
        let generated = table.columns.iter_mut().filter_map(|column| column.generated.as_mut());
        let keys = table.statistics_objects.iter_mut().flat_map(|object| &mut object.expressions);
        for text in generated.chain(keys).chain(table.checks.iter_mut().map(|check| &mut check.expression)) {
            if !is_valid(text, Stored::OfRow(&changed), self.environment) {
                *text = function_ids::with_names(text, &self.catalog);
            }
        }
    }

    /// Whether `USING` is absent, or only casts the column to its new type, as migration tools write it.
    fn is_plain_cast(&self, change: &TypeChange<'_>, wanted: (Type, Modifier)) -> bool {
        change.using.map(ast::Expr::without_parens).is_none_or(|using| {
            matches!(using, ast::Expr::Cast { operand, ty, .. } if operand.as_name() == Some(&change.column) && self.data_type(ty) == Ok(wanted))
        })
    }

    /// Views tolerate a type that needs no conversion.
    fn refuse_type_change(&self, table: ObjectId, column: &Column, converts: bool) -> Result<()> {
        for (id, dependent) in self.catalog.dependents(table, Some(column.id)) {
            let user = match dependent {
                Dependent::Query if converts => "by a view or rule",
                Dependent::Publication(_) => "by a publication",
                Dependent::Trigger(_) => "in a trigger definition",
                Dependent::Policy(_) => "in a policy definition",
                _ => continue,
            };
            let part = self
                .catalog
                .object(id)
                .and_then(|object| Part::of(dependent).describe(object))
                .unwrap_or_default();
            return Err(SqlError::new(
                state::FEATURE_NOT_SUPPORTED,
                format!("cannot alter type of a column used {user}"),
            )
            .detail(format!("{part} depends on column \"{}\"", column.name)));
        }
        Ok(())
    }

    /// The expression that computes a column's new value from the old row.
    fn conversion(
        &self,
        table: &Table,
        column: &Column,
        wanted @ (ty, _): (Type, Modifier),
        using: Option<&ast::Expr>,
    ) -> Result<Source> {
        let (name, to_type) = (&column.name, format!("cannot be cast automatically to type {ty}"));
        if using.is_none()
            && !matches!(can_cast(column.ty(), ty), Some(CastKind::Implicit | CastKind::Assignment))
        {
            let message = format!("column \"{name}\" {to_type}");
            return Err(SqlError::new(state::DATATYPE_MISMATCH, message)
                .hint(format!("You might need to specify \"USING {name}::{ty}\".")));
        }

        let text = using.map_or_else(|| ast::Ident::quoted(name).to_string(), ToString::to_string);
        let text = Stored::OfRow(table).define(&text, self.environment)?;
        let expr = of_row(table, &text, Some(wanted), self.environment).map_err(|error| {
            if error.state() != state::DATATYPE_MISMATCH {
                return error;
            }
            let message = format!("result of USING clause for column \"{name}\" {to_type}");
            SqlError::new(state::DATATYPE_MISMATCH, message).hint("You might need to add an explicit cast.")
        })?;
        refuse_set_functions(&expr, "transform expressions")?;
        if expr.any(&mut |part| part.subplan().is_some()) {
            return fail(state::FEATURE_NOT_SUPPORTED, "cannot use subquery in transform expression");
        }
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
        for (place, old) in trandb_sql_planner::bind::computed(before, self.environment)? {
            let Some(text) = &table.columns[place].generated else { continue };
            let expr = of_row(table, text, None, self.environment)?;
            if old.is_immutable() && !expr.is_immutable() {
                return Err(not_immutable());
            }
            if is_rewritten || is_wider(&table.columns[place], expr.ty, expr.modifier) {
                table.columns[place].set_type(expr.ty, expr.modifier);
            }
            self.set_key_collation(&mut table.columns[place], &expr)?;
        }
        Ok(())
    }

    /// Checks the foreign keys from or to converted columns again.
    async fn check_converted_keys(&mut self, converted: &BTreeSet<ColumnId>) -> Result<()> {
        let has_any = |table: ObjectId, columns: &[u32]| {
            columns.iter().any(|column| converted.contains(&(table, *column)))
        };
        let mut ids: BTreeSet<ObjectId> = converted.iter().map(|(table, _)| *table).collect();
        let references: Vec<_> = ids.iter().flat_map(|id| self.catalog.references_to(*id)).collect();
        ids.extend(references.iter().map(|(from, _)| from.id));
        for table in ids.iter().filter_map(|id| self.catalog.table(*id)).cloned().collect::<Vec<_>>() {
            for key in &table.foreign_keys {
                if !has_any(table.id, &key.columns) && !has_any(key.to, &key.to_columns) {
                    continue;
                }
                if self.environment.deferred.has_waiting(key) {
                    return fail(
                        state::OBJECT_IN_USE,
                        format!(
                            "cannot alter a column of constraint \"{}\" because it has pending checks",
                            key.name
                        ),
                    );
                }
                check_key_types(&table, key, &self.table_copy(key.to)?)?;
                if !key.is_not_valid {
                    self.check_foreign_key(&table, key, ReadMode::Checked).await?;
                }
            }
        }
        Ok(())
    }
}
