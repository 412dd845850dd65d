//! Drops objects together with the objects, columns, defaults, constraints, triggers and policies that depend on them.

use super::Schema;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Dependent, Object, ObjectId, Table, TypeKind, UserType};
use trandb_sql_types::error::{Result, SqlError, state};

/// The part of an object that cannot exist without another object.
#[derive(Debug, Clone, Copy)]
pub(super) enum Part {
    Whole,
    /// Of a table, or an attribute of a composite type.
    Column(u32),
    Default(u32),
    Check(ObjectId),
    ForeignKey(ObjectId),
    Publication(ObjectId),
    Index(ObjectId),
    Trigger(ObjectId),
    Policy(ObjectId),
    Statistics(ObjectId),
}

impl Part {
    pub(super) fn of(dependent: Dependent) -> Self {
        match dependent {
            Dependent::Query | Dependent::Default(0) => Self::Whole,
            Dependent::Default(id) => Self::Default(id),
            Dependent::Generated(id) => Self::Column(id),
            Dependent::Check(id) => Self::Check(id),
            Dependent::Publication(id) => Self::Publication(id),
            Dependent::Trigger(id) => Self::Trigger(id),
            Dependent::Policy(id) => Self::Policy(id),
            Dependent::Statistics(id) => Self::Statistics(id),
        }
    }

    /// None if the object no longer has it.
    pub(super) fn describe(self, object: &Object) -> Option<String> {
        let whole = object.description();
        let on = |kind, name| format!("{kind} {name} on {whole}");
        let column = |id| {
            Some(format!(
                "column {} of {whole}",
                object.type_members().iter().find(|member| member.0 == id)?.1
            ))
        };
        Some(match (self, object) {
            (Self::Column(id), Object::Table(table)) if table.partition_columns().contains(&id) => whole,
            (Self::Column(id), Object::Table(table)) if table.column(id)?.is_computed() => {
                format!(
                    "index {}",
                    table.indexes.iter().find(|index| index.needs().any(|column| column == id))?.name
                )
            }
            (Self::Column(id), _) => column(id)?,
            (Self::Default(id), _) => format!("default value for {}", column(id)?),
            (Self::Check(id), Object::Table(table)) => {
                on("constraint", &table.checks.iter().find(|check| check.id == id)?.name)
            }
            (Self::Check(id), Object::Type(own)) => {
                on("constraint", &own.domain()?.checks.iter().find(|check| check.id == id)?.name)
            }
            (Self::ForeignKey(id), Object::Table(table)) => {
                on("constraint", &table.foreign_keys.iter().find(|key| key.id == id)?.name)
            }
            (Self::Statistics(id), Object::Table(table)) => {
                format!("statistics object {}", table.statistics_object(id)?.name)
            }
            (Self::Publication(id), Object::Table(table)) => {
                table.publications.iter().find(|membership| membership.id == id)?;
                format!("publication of {whole}")
            }
            (Self::Index(id), Object::Table(table)) => {
                format!("index {}", table.indexes.iter().find(|index| index.id == id)?.name)
            }
            (Self::Trigger(id), _) => {
                on("trigger", &object.triggers().iter().find(|trigger| trigger.id == id)?.name)
            }
            (Self::Policy(id), Object::Table(table)) => {
                on("policy", &table.security.policies.iter().find(|policy| policy.id == id)?.name)
            }
            _ => whole,
        })
    }

    fn remove_from_table(self, table: &mut Table) {
        match self {
            Self::Default(id) => table
                .columns
                .iter_mut()
                .filter(|column| column.id == id)
                .for_each(|column| column.default = None),
            Self::Check(id) => table.checks.retain(|check| check.id != id),
            Self::ForeignKey(id) => table.foreign_keys.retain(|key| key.id != id),
            Self::Statistics(id) => table.remove_statistics_objects(|object| object.id == id),
            Self::Publication(id) => table.publications.retain(|membership| membership.id != id),
            Self::Trigger(id) => table.triggers.retain(|trigger| trigger.id != id),
            Self::Policy(id) => table.security.policies.retain(|policy| policy.id != id),
            Self::Whole | Self::Column(_) | Self::Index(_) => {}
        }
    }

    fn remove_from_type(self, own: &mut UserType) {
        match (self, &mut own.kind) {
            (Self::Check(id), TypeKind::Domain(domain)) => domain.checks.retain(|check| check.id != id),
            (Self::Column(number), TypeKind::Composite { attributes, .. }) => {
                attributes[number as usize - 1] = None
            }
            _ => {}
        }
    }
}

/// Returns the parts of `user` whose records refer to an object, or to one of the types that it defines.
fn direct_uses(user: &Object, id: ObjectId, types: &[u32]) -> Vec<Part> {
    let members = || {
        user.type_members()
            .into_iter()
            .filter(|(.., ty)| types.contains(&ty.oid()) || ty.collation == Some(id))
            .map(|(number, ..)| number)
    };
    match user {
        Object::Table(table) if table.parents.contains(&id) || table.of_type == Some(id) => vec![Part::Whole],
        Object::Table(table) if table.holds.is_none() => {
            let columns = table
                .columns
                .iter()
                .filter(|column| types.contains(&column.declared_type_id()) || column.collation == Some(id));
            let keys =
                table.foreign_keys.iter().filter(|key| key.to == id).map(|key| Part::ForeignKey(key.id));
            keys.chain(columns.map(|column| Part::Column(column.id))).collect()
        }
        Object::Function(routine)
            if routine.needs.contains(&id) || routine.type_ids().any(|ty| types.contains(&ty)) =>
        {
            vec![Part::Whole]
        }
        Object::Type(_) => {
            members().map(|number| if number == 0 { Part::Whole } else { Part::Column(number) }).collect()
        }
        _ => members().map(|_| Part::Whole).collect(),
    }
}

impl Schema<'_> {
    pub(super) async fn drop_object(&mut self, object: Object, cascade: bool) -> Result<()> {
        self.drop_together(vec![object], cascade).await
    }

    /// Drops objects, with their partitions and the sequences that they own. Dependencies among them do not need `cascade`.
    pub(super) async fn drop_together(&mut self, mut objects: Vec<Object>, cascade: bool) -> Result<()> {
        let partitioned =
            objects.iter().filter(|object| matches!(object, Object::Table(table) if table.is_partitioned()));
        let partitions: Vec<_> = partitioned
            .flat_map(|object| self.catalog.descendants(object.id()).into_iter().skip(1).cloned())
            .collect();
        objects.extend(partitions.into_iter().map(Object::Table));
        let owned: Vec<_> = objects.iter().flat_map(|object| self.sequences_of(object.id())).collect();
        objects.extend(owned.into_iter().map(Object::Sequence));
        for object in &objects {
            if let Some(table) = self.catalog.table(object.id()) {
                self.environment.deferred.require_no_triggers(table, "DROP TABLE")?;
                self.keyspaces.dropped.extend(table.keyspaces().map(str::to_owned));
            }
            self.remove(object.id());
        }

        for object in &objects {
            // A constraint trigger is dropped with the table after its `FROM`.
            let users = self.catalog.users_of(object).into_iter();
            let triggers = users
                .flat_map(|user| user.triggers().iter().map(move |trigger| (user, trigger)))
                .filter(|(_, trigger)| trigger.referenced == Some(object.id()));
            for (table, part) in
                triggers.map(|(table, trigger)| (table.id(), Part::Trigger(trigger.id))).collect::<Vec<_>>()
            {
                self.edit_table(table, |table| part.remove_from_table(table))?;
            }
            self.drop_parts(&object.description(), self.parts_depending_on(object), cascade).await?;
        }
        Ok(())
    }

    /// Drops the dependents of something, each given with the object that has it.
    pub(super) async fn drop_parts(
        &mut self,
        dropped: &str,
        parts: Vec<(ObjectId, Part)>,
        cascade: bool,
    ) -> Result<()> {
        for (id, part) in parts {
            // An earlier cascade may have dropped it.
            let Some(dependent) = self.catalog.object(id).cloned() else { continue };
            let Some(description) = part.describe(&dependent) else { continue };
            self.note_cascade(dropped, &description, cascade)?;
            Box::pin(self.drop_part(dependent, part)).await?;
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
        let (id, types) = (object.id(), object.defined_types());
        let definitions = self.catalog.dependents(id, None).into_iter();
        let mut parts: Vec<_> = definitions.map(|(id, dependent)| (id, Part::of(dependent))).collect();
        for user in self.catalog.referrers_of(object) {
            parts.extend(direct_uses(user, id, &types).into_iter().map(|part| (user.id(), part)));
            let indexes = user.as_table().into_iter().flat_map(|table| &table.indexes);
            let collated = indexes.filter(|index| index.columns.iter().any(|key| key.collation == Some(id)));
            parts.extend(collated.map(|index| (user.id(), Part::Index(index.id))));
        }
        if let Object::Table(table) = object {
            let keys = self.catalog.references_through_ancestors(table).into_iter();
            parts.extend(keys.map(|(from, key)| (from.id, Part::ForeignKey(key.id))));
        }
        parts
    }

    async fn drop_part(&mut self, mut object: Object, part: Part) -> Result<()> {
        match (part, &mut object) {
            (Part::Whole, _) => return self.drop_object(object, true).await,
            (Part::Column(id), Object::Table(table)) => {
                return match table.place(id).map(|place| self.refuse_partition_column(table, place, "drop")) {
                    Some(Err(_)) => self.drop_object(object, true).await,
                    _ => self.drop_column(table.id, id, true).await,
                };
            }
            (Part::Index(id), Object::Table(table)) => {
                let Some(index) = table.indexes.iter().find(|index| index.id == id) else { return Ok(()) };
                return self.drop_index_tree(table.id, index, true).await;
            }
            (_, Object::Table(table)) => part.remove_from_table(Arc::make_mut(table)),
            (_, Object::Type(own)) => part.remove_from_type(Arc::make_mut(own)),
            (Part::Trigger(id), Object::View(view)) => {
                Arc::make_mut(view).triggers.retain(|trigger| trigger.id != id)
            }
            (Part::Default(id), Object::View(view)) => {
                Arc::make_mut(view).defaults.retain(|(column, _)| *column != id)
            }
            _ => {}
        }
        self.put(object);
        Ok(())
    }
}
