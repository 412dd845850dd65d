//! Drops objects together with the objects, columns, defaults and constraints that depend on them.

use super::Schema;
use crate::catalog::{Dependent, Object, ObjectId, Table};
use crate::error::{Result, SqlError, state};
use std::sync::Arc;

/// The part of an object that cannot exist without another object.
enum Part {
    Definition(Dependent),
    Column(u32),
    ForeignKey(ObjectId),
}

/// Describes a part. None if the object no longer has it.
fn describe(object: &Object, part: &Part) -> Option<String> {
    let (Object::Table(table), false) = (object, matches!(part, Part::Definition(Dependent::Query))) else {
        return Some(object.description());
    };
    let constraint = |name| format!("constraint {name} on table {}", table.name);
    let column = |id| Some(format!("column {} of table {}", table.column(id)?.name, table.name));
    match *part {
        Part::ForeignKey(id) => {
            table.foreign_keys.iter().find(|key| key.id == id).map(|key| constraint(&key.name))
        }
        Part::Definition(Dependent::Check(id)) => {
            table.checks.iter().find(|check| check.id == id).map(|check| constraint(&check.name))
        }
        Part::Definition(Dependent::Default(id)) => {
            column(id).map(|column| format!("default value for {column}"))
        }
        Part::Definition(Dependent::Generated(id)) if table.column(id)?.is_computed() => {
            let index = table.indexes.iter().find(|index| index.needs().any(|column| column == id));
            index.map(|index| format!("index {}", index.name))
        }
        Part::Column(id) | Part::Definition(Dependent::Generated(id)) => column(id),
        Part::Definition(Dependent::Query) => None,
    }
}

impl Schema<'_> {
    pub(super) async fn drop_object(&mut self, object: Object, cascade: bool) -> Result<()> {
        self.drop_together(vec![object], cascade).await
    }

    /// Drops objects, and the sequences that they own. Dependencies among them do not need `cascade`.
    pub(super) async fn drop_together(&mut self, mut objects: Vec<Object>, cascade: bool) -> Result<()> {
        let owned: Vec<_> = objects.iter().flat_map(|object| self.sequences_of(object.id())).collect();
        objects.extend(owned.into_iter().map(Object::Sequence));
        for object in &objects {
            if let Some(table) = self.catalog.table(object.id()) {
                let indexes = std::iter::once(&table.rows).chain(&table.indexes);
                self.keyspaces.dropped.extend(indexes.map(|index| index.keyspace.to_string()));
            }
            self.remove(object.id());
        }

        for object in &objects {
            for (id, part) in self.parts_depending_on(object) {
                // An earlier cascade may have dropped it.
                let Some(dependent) = self.catalog.object(id).cloned() else { continue };
                let Some(description) = describe(&dependent, &part) else { continue };
                self.note_cascade(&object.description(), &description, cascade)?;
                Box::pin(self.drop_part(dependent, part)).await?;
            }
        }
        Ok(())
    }

    /// Reports that a dependent is dropped too, or fails without `cascade`.
    pub(super) fn note_cascade(&mut self, dropped: &str, dependent: &str, cascade: bool) -> Result<()> {
        if !cascade {
            let message = format!("cannot drop {dropped} because other objects depend on it");
            return Err(SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .detail(format!("{dependent} depends on {dropped}"))
                .hint("Use DROP ... CASCADE to drop the dependent objects too."));
        }
        self.notices.push(format!("drop cascades to {dependent}"));
        Ok(())
    }

    fn parts_depending_on(&self, object: &Object) -> Vec<(ObjectId, Part)> {
        let keys = self.catalog.references_to(object.id()).into_iter();
        let mut parts: Vec<_> = keys.map(|(table, key)| (table.id, Part::ForeignKey(key.id))).collect();
        let definitions = self.catalog.dependents(object.id(), None).into_iter();
        parts.extend(definitions.map(|(id, dependent)| (id, Part::Definition(dependent))));
        if let Object::Type(ty) = object {
            for table in self.catalog.tables() {
                let columns =
                    table.columns.iter().filter(|column| [ty.id, ty.array_id].contains(&column.type_id));
                parts.extend(columns.map(|column| (table.id, Part::Column(column.id))));
            }
            let uses_type = |object: &&Object| matches!(object, Object::Function(routine) if routine.type_ids().any(|id| [ty.id, ty.array_id].contains(&id)));
            parts.extend(
                self.catalog
                    .objects()
                    .filter(uses_type)
                    .map(|routine| (routine.id(), Part::Definition(Dependent::Query))),
            );
        }
        parts
    }

    async fn drop_part(&mut self, object: Object, part: Part) -> Result<()> {
        let (Object::Table(table), false) = (&object, matches!(part, Part::Definition(Dependent::Query)))
        else {
            return self.drop_object(object, true).await;
        };
        let mut table = Table::clone(table);
        match part {
            Part::ForeignKey(id) => table.foreign_keys.retain(|key| key.id != id),
            Part::Definition(Dependent::Check(id)) => table.checks.retain(|check| check.id != id),
            Part::Definition(Dependent::Default(id)) => {
                table
                    .columns
                    .iter_mut()
                    .filter(|column| column.id == id)
                    .for_each(|column| column.default = None);
            }
            Part::Column(id) | Part::Definition(Dependent::Generated(id)) => {
                self.drop_column(&mut table, id, true).await?;
            }
            Part::Definition(Dependent::Query) => {}
        }
        self.put(Object::Table(Arc::new(table)));
        Ok(())
    }
}
