//! Which columns and types are built on a type, and which changes of it their stored values allow.

use crate::definitions::{Catalog, Column, Object, ObjectId, Table};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};

/// The longest chain of types that are built on each other.
const NESTING_MAX: usize = 32;

impl Column {
    /// The OID of its domain, or else of its type.
    pub fn declared_type_id(&self) -> u32 {
        self.modifier().domain().unwrap_or(self.type_id)
    }
}

impl Catalog {
    /// The objects that define the types of an object's columns, attributes, base type or subtype.
    pub(crate) fn member_definers(&self, object: &Object) -> Vec<ObjectId> {
        object.type_members().iter().filter_map(|(.., member)| self.type_definer(member.oid())).collect()
    }

    /// The objects on whose types an object's type is built, itself included. None for a cycle, or beyond [`NESTING_MAX`].
    pub(crate) fn type_closure(&self, id: ObjectId) -> Option<BTreeSet<ObjectId>> {
        let (mut all, mut level) = (BTreeSet::new(), BTreeSet::from([id]));
        for _ in 0..NESTING_MAX {
            all.extend(&level);
            level = level
                .iter()
                .filter_map(|id| self.object(*id))
                .flat_map(|object| self.member_definers(object))
                .collect();
        }
        level.is_empty().then_some(all)
    }

    /// The columns whose values contain values of the type that an object defines.
    pub fn columns_containing(&self, id: ObjectId) -> Vec<(&Arc<Table>, &Column)> {
        let contains = |column: &Column| {
            let closure = self.type_definer(column.declared_type_id()).and_then(|own| self.type_closure(own));
            !column.is_dropped && closure.is_some_and(|closure| closure.contains(&id))
        };
        let tables = self.types_built_on(id).into_iter().filter_map(|id| self.own_object(id)?.as_table());
        let columns = tables.flat_map(|table| table.columns.iter().map(move |column| (table, column)));
        columns.filter(|(_, column)| contains(column)).collect()
    }

    /// Checks the type that an object defines, after a statement has created or changed the object.
    pub fn check_type_change(&self, before: &Self, id: ObjectId) -> Result<()> {
        let Some(object) = self.object(id) else { return Ok(()) };
        let built_on = self.types_built_on(id);
        if !self.member_definers(object).is_empty() {
            // The types that are built on it have grown with it.
            built_on
                .iter()
                .filter_map(|id| self.own_object(*id))
                .try_for_each(|other| self.check_nesting(other))?;
        }
        before
            .object(id)
            .filter(|_| built_on.len() > 1)
            .map_or(Ok(()), |old| self.check_stored_values(old, object))
    }

    fn check_nesting(&self, object: &Object) -> Result<()> {
        let Some(identity) = object.row_type_identity().filter(|_| !self.member_definers(object).is_empty())
        else {
            return Ok(());
        };
        match (self.type_of(identity.id), self.type_closure(object.id())) {
            (None, None) => {
                let message = format!("composite type {} cannot be made a member of itself", identity.name);
                Err(SqlError::new(state::INVALID_TABLE_DEFINITION, message))
            }
            (ty, Some(_)) if !matches!(ty, Some(Type::Composite(own)) if own.composite().is_ok_and(|own| own.is_too_complex())) => {
                Ok(())
            }
            _ => {
                let message = format!("type {} is nested too deeply or has too many fields", identity.name);
                Err(SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, message))
            }
        }
    }

    /// Rows store attributes by number, so these can be added and dropped. Keys, and values kept as text, store them by position.
    fn check_stored_values(&self, old: &Object, new: &Object) -> Result<()> {
        let (before, after) = (old.type_members(), new.type_members());
        let is_retyped = before.iter().any(|old| {
            after.iter().any(|new| match old.0 == new.0 {
                true => old.2 != new.2,
                false => old.1 == new.1,
            })
        });
        let mut added = after.iter().filter(|new| before.iter().all(|old| old.0 != new.0));
        let adds_values = added.any(|(id, ..)| {
            self.table(new.id()).and_then(|table| table.column(*id)).is_some_and(|column| {
                column.missing.is_some()
                    || column.generated.is_some()
                    || column.default.as_deref().is_some_and(|default| default != "NULL")
            })
        });
        let is_reshaped = !before.iter().map(|old| old.0).eq(after.iter().map(|new| new.0));

        for (table, column) in self.columns_containing(new.id()) {
            let is_in_key = table.all_indexes().any(|index| index.needs().any(|id| id == column.id))
                || table.partition_key.as_ref().is_some_and(|key| key.columns.contains(&column.id));
            let keeps_text = column.missing.is_some() || is_in_key && table.is_partitioned();
            if is_retyped || adds_values || is_reshaped && (is_in_key || keeps_text) {
                let message = format!(
                    "cannot alter {} because column \"{}.{}\" uses it",
                    new.description(),
                    table.name,
                    column.name
                );
                return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, message));
            }
        }
        Ok(())
    }
}
