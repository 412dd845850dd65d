//! The definitions of foreign keys. Each partition has a copy of those of its parent.

use super::Schema;
use super::constraint::deferral;
use super::errors::{duplicate_constraint, fail, invalid_table, missing_constraint, wrong_object};
use super::keys::key_columns;
use trandb_sql_catalog::definitions::{Deferral, ForeignKey, Index, ObjectId, OnChange, TEMPORARY, Table};
use trandb_sql_exec::operators::dml::is_key_of;
use trandb_sql_expr::functions::{CastKind, can_cast};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Constraint, References, ReferentialAction};

fn action(action: ReferentialAction) -> OnChange {
    match action {
        ReferentialAction::NoAction => OnChange::NoAction,
        ReferentialAction::Restrict => OnChange::Restrict,
        ReferentialAction::Cascade => OnChange::Cascade,
        ReferentialAction::SetNull => OnChange::SetNull,
        ReferentialAction::SetDefault => OnChange::SetDefault,
    }
}

fn check_persistence(table: &Table, to: &Table) -> Result<()> {
    if (table.schema == TEMPORARY) != (to.schema == TEMPORARY) || to.is_unlogged && !table.is_unlogged {
        let kind = if table.schema == TEMPORARY { "temporary" } else { "permanent" };
        return invalid_table(format!("constraints on {kind} tables may reference only {kind} tables"));
    }
    Ok(())
}

/// Checks that the values of a foreign key can be looked up in the referenced table.
pub(super) fn check_key_types(table: &Table, key: &ForeignKey, to: &Table) -> Result<()> {
    if key.to_columns.len() != key.columns.len() {
        return fail(
            state::INVALID_FOREIGN_KEY,
            "number of referencing and referenced columns for foreign key disagree",
        );
    }
    for (from, other) in key.columns.iter().zip(&key.to_columns) {
        let (Some(from), Some(other)) = (table.column(*from), to.column(*other)) else { continue };
        let is_same = from.ty() == other.ty() || from.ty().is_integer() && other.ty().is_integer();
        if !is_same && (can_cast(from.ty(), other.ty()) != Some(CastKind::Implicit) || !from.ty().is_text()) {
            let types = format!("{} and {}", from.ty(), other.ty());
            if can_cast(from.ty(), other.ty()) == Some(CastKind::Implicit) {
                return Err(SqlError::unsupported(format!("a foreign key between the types {types}")));
            }
            return Err(SqlError::new(
                state::DATATYPE_MISMATCH,
                format!("foreign key constraint \"{}\" cannot be implemented", key.name),
            )
            .detail(format!(
                "Key columns \"{}\" and \"{}\" are of incompatible types: {types}.",
                from.name, other.name
            )));
        }
    }
    Ok(())
}

impl Schema<'_> {
    pub(super) async fn add_foreign_key(
        &mut self,
        mut table: Table,
        constraint: &Constraint,
        target: &References,
        only: bool,
    ) -> Result<()> {
        let names: Vec<&str> = constraint.columns.iter().map(|column| &*column.name).collect();
        let name = match &constraint.name {
            Some(name) if table.has_constraint(&name.name) => {
                return Err(duplicate_constraint(&table, &name.name));
            }
            Some(name) => name.name.clone(),
            None => self.constraint_name(&table, &names, "fkey"),
        };
        let to = self.plain_table(&target.table)?;
        if table.is_partitioned() && (only || constraint.options.not_valid) {
            return wrong_object(format!(
                "cannot use ONLY or NOT VALID for a foreign key on partitioned table \"{}\"",
                table.name
            ));
        }
        check_persistence(&table, &to)?;
        let (columns, mut set_columns) =
            (key_columns(&table, &constraint.columns)?, key_columns(&table, &target.on_delete_columns)?);
        if set_columns.iter().any(|column| !columns.contains(column)) {
            return fail(
                state::INVALID_COLUMN_REFERENCE,
                "a column referenced in ON DELETE SET action must be part of foreign key",
            );
        }
        set_columns.dedup();

        let key = ForeignKey {
            id: self.next_id().await?,
            name,
            to: to.id,
            to_columns: self.referenced_columns(&to, target)?,
            on_delete: action(target.on_delete),
            on_update: action(target.on_update),
            deferral: deferral(target.is_deferrable, target.is_initially_deferred),
            is_not_valid: constraint.options.not_valid,
            is_match_full: target.match_full,
            columns,
            set_columns,
            parent: None,
        };
        check_key_types(&table, &key, &to)?;
        table.foreign_keys.push(key.clone());
        self.put_checked(table.clone()).await?;
        for child in self.partition_ids(&table) {
            self.copy_foreign_key(&table, &key, child).await?;
        }
        Ok(())
    }

    fn referenced_columns(&self, to: &Table, target: &References) -> Result<Vec<u32>> {
        let of_table = format!("for referenced table \"{}\"", to.name);
        let columns = match &target.columns[..] {
            [] if to.has_primary_key() && self.catalog.is_index_valid(to, &to.rows) => to.rows.column_ids(),
            [] if to.primary_key().is_some_and(|key| key.is_deferrable_primary) => {
                return fail(
                    state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    format!("cannot use a deferrable primary key {of_table}"),
                );
            }
            [] => return fail(state::UNDEFINED_OBJECT, format!("there is no primary key {of_table}")),
            names => key_columns(to, names)?,
        };
        if to.all_indexes().any(|index| is_key_of(index, &columns) && self.catalog.is_index_valid(to, index))
        {
            return Ok(columns);
        }
        let is_deferrable = |index: &Index| {
            index.is_deferrable_key() && is_key_of(&Index { is_unique: true, ..index.clone() }, &columns)
        };
        if to.all_indexes().any(is_deferrable) {
            return fail(
                state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format!("cannot use a deferrable unique constraint {of_table}"),
            );
        }
        fail(
            state::INVALID_FOREIGN_KEY,
            format!("there is no unique constraint matching given keys {of_table}"),
        )
    }

    /// Gives a partition and its descendants a foreign key of its parent. An equal one that it has is attached instead.
    pub(super) async fn copy_foreign_key(
        &mut self,
        parent: &Table,
        key: &ForeignKey,
        child: ObjectId,
    ) -> Result<()> {
        let mut child = self.table_copy(child)?;
        let names =
            |ids: &[u32]| ids.iter().filter_map(|id| Some(&*parent.column(*id)?.name)).collect::<Vec<_>>();
        let in_child =
            |ids: &[u32]| names(ids).iter().filter_map(|name| Some(child.column_named(name)?.id)).collect();
        let mut copy = ForeignKey {
            columns: in_child(&key.columns),
            set_columns: in_child(&key.set_columns),
            parent: None,
            ..key.clone()
        };
        let is_equal =
            |own: &ForeignKey| *own == ForeignKey { id: own.id, name: own.name.clone(), ..copy.clone() };
        if let Some(place) = child.foreign_keys.iter().position(is_equal) {
            return self.edit_table(child.id, |child| child.foreign_keys[place].parent = Some(key.id));
        }

        (copy.id, copy.parent) = (self.next_id().await?, Some(key.id));
        if child.has_constraint(&copy.name) {
            copy.name = self.constraint_name(&child, &names(&key.columns), "fkey");
        }
        child.foreign_keys.push(copy.clone());
        self.put_checked(child.clone()).await?;
        for grandchild in self.partition_ids(&child) {
            Box::pin(self.copy_foreign_key(&child, &copy, grandchild)).await?;
        }
        Ok(())
    }

    /// Returns a foreign key and all its copies, each after its table.
    fn foreign_key_tree(&self, table: ObjectId, key: ObjectId) -> Vec<(ObjectId, ObjectId)> {
        let mut all = vec![(table, key)];
        for child in self.catalog.children(table) {
            let copies = child.foreign_keys.iter().filter(|copy| copy.parent == Some(key));
            all.extend(copies.flat_map(|copy| self.foreign_key_tree(child.id, copy.id)));
        }
        all
    }

    pub(super) fn drop_foreign_key_tree(&mut self, table: ObjectId, key: ObjectId) -> Result<()> {
        for (table, id) in self.foreign_key_tree(table, key) {
            self.edit_table(table, |table| table.foreign_keys.retain(|key| key.id != id))?;
        }
        Ok(())
    }

    /// `ALTER CONSTRAINT`.
    pub(super) fn set_deferral(&mut self, table: &Table, name: &str, deferral: Deferral) -> Result<()> {
        let constraint = format!("constraint \"{name}\" of relation \"{}\"", table.name);
        let key = match table.foreign_keys.iter().find(|key| key.name == name) {
            Some(key) if key.parent.is_none() => key,
            Some(_) => {
                return fail(
                    state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                    format!("cannot alter inherited {constraint}"),
                );
            }
            None if table.has_constraint(name) => {
                return wrong_object(format!("{constraint} is not a foreign key constraint"));
            }
            None => return Err(missing_constraint(table, name)),
        };
        for (table, id) in self.foreign_key_tree(table.id, key.id) {
            self.edit_table(table, |table| {
                table
                    .foreign_keys
                    .iter_mut()
                    .filter(|key| key.id == id)
                    .for_each(|key| key.deferral = deferral)
            })?;
        }
        Ok(())
    }
}
