//! Finds the objects that statements name, and changes their names, schemas and owners.

use super::Schema;
use super::errors::{fail, missing_schema, wrong_object};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    Index, Name, Object, ObjectId, Relation, Schema as Named, TEMPORARY, Table,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{Ident, ObjectKind, QualifiedName};

/// Something with a name among the relations of a schema.
pub(super) enum Target {
    Relation(Object),
    Index(Arc<Table>, Box<Index>),
}

impl Target {
    /// Fails with `42809` unless it is of this kind.
    pub(super) fn require(&self, kind: ObjectKind, name: &Name) -> Result<()> {
        let (own, wanted) = (
            if let Self::Relation(object) = self { object.kind() } else { "index" },
            kind.keyword().to_lowercase(),
        );
        let article = if kind == ObjectKind::Index { "an" } else { "a" };
        if own == wanted { Ok(()) } else { wrong_object(format!("\"{name}\" is not {article} {wanted}")) }
    }
}

impl Schema<'_> {
    pub(super) fn object_named(&self, name: &Name) -> Option<&Object> {
        self.catalog
            .schemas_of(name, &self.environment.path)
            .into_iter()
            .find_map(|schema| self.catalog.named(schema, &name.name))
    }

    /// An index, and its table.
    pub(super) fn index_named(&self, name: &Name) -> Result<(Arc<Table>, Index)> {
        match self.find_target(name)? {
            Some(Target::Index(table, index)) => Ok((table, *index)),
            _ => fail(state::UNDEFINED_OBJECT, format!("index \"{name}\" does not exist")),
        }
    }

    pub(super) fn find_target(&self, name: &Name) -> Result<Option<Target>> {
        if let Ok(Relation::System(table)) = self.catalog.relation(name, &self.environment.path) {
            return fail(
                state::INSUFFICIENT_PRIVILEGE,
                format!("permission denied: \"{}\" is a system catalog", table.name),
            );
        }
        Ok(self.catalog.schemas_of(name, &self.environment.path).into_iter().find_map(|schema| {
            match self.catalog.named(schema, &name.name) {
                Some(Object::Type(own)) if self.catalog.type_of(own.id).is_none_or(|ty| !ty.is_record()) => {
                    None
                }
                Some(object) => Some(Target::Relation(object.clone())),
                None => self
                    .catalog
                    .index_named(schema, &name.name)
                    .map(|(table, index)| Target::Index(table.clone(), Box::new(index.clone()))),
            }
        }))
    }

    /// Returns `3F000` if the schema of a name does not exist.
    pub(super) fn schema_error(&self, name: &Name) -> Option<SqlError> {
        name.schema.as_deref().filter(|schema| self.catalog.schema(schema).is_none()).map(missing_schema)
    }

    /// Returns the target of an `ALTER`, where `TABLE` stands for any relation. None if `IF EXISTS` skips it.
    pub(super) fn target(
        &mut self,
        kind: ObjectKind,
        name: &QualifiedName,
        if_exists: bool,
    ) -> Result<Option<Target>> {
        let name = self.catalog.object_name(name)?;
        let Some(target) = self.find_target(&name)? else {
            return self
                .skip_if(
                    if_exists,
                    self.schema_error(&name).unwrap_or_else(|| SqlError::missing_relation(&name)),
                )
                .map(|()| None);
        };
        if kind != ObjectKind::Table || matches!(target, Target::Relation(Object::Type(_))) {
            self.require_kind(&target, kind, &name)?;
        }
        Ok(Some(target))
    }

    /// Returns a copy of a table that is no materialized view.
    pub(super) fn plain_table(&self, name: &QualifiedName) -> Result<Table> {
        let name = self.catalog.object_name(name)?;
        match self.find_target(&name)? {
            Some(Target::Relation(Object::Table(table))) if table.holds.is_none() => Ok(Table::clone(&table)),
            Some(_) => wrong_object(format!("\"{name}\" is not a table")),
            None => Err(self.schema_error(&name).unwrap_or_else(|| SqlError::missing_relation(&name))),
        }
    }

    /// `ALTER … OWNER TO`.
    pub(crate) async fn set_owner(
        &mut self,
        kind: ObjectKind,
        name: &QualifiedName,
        if_exists: bool,
        owner: &Ident,
    ) -> Result<()> {
        let id = match kind {
            ObjectKind::Database => return self.change_database_owner(name.name(), owner).await,
            ObjectKind::Type | ObjectKind::Domain => self.user_type_named(name)?.id,
            ObjectKind::Collation => self.own_collation(name)?.id,
            ObjectKind::Schema => {
                self.catalog.schema(name.name()).ok_or_else(|| missing_schema(name.name()))?
            }
            _ => match self.target(kind, name, if_exists)? {
                Some(Target::Relation(object)) => object.id(),
                Some(Target::Index(..)) => {
                    self.notices.push(format!("WARNING: cannot change owner of index \"{}\"", name.name()));
                    return Ok(());
                }
                None => return Ok(()),
            },
        };
        self.change_owner(id, owner).await
    }

    /// `ALTER … RENAME TO`. As in PostgreSQL, `ALTER INDEX` renames any relation.
    pub(crate) async fn rename(
        &mut self,
        kind: ObjectKind,
        name: &QualifiedName,
        if_exists: bool,
        to: &Ident,
    ) -> Result<()> {
        match kind {
            ObjectKind::Type | ObjectKind::Domain => self.rename_type(name, &to.name).await,
            ObjectKind::Collation => self.move_collation(name, None, &to.name),
            ObjectKind::Schema => self.rename_schema(name.name(), &to.name),
            ObjectKind::Database => self.rename_database(name.name(), &to.name).await,
            _ => match self.target(
                if kind == ObjectKind::Index { ObjectKind::Table } else { kind },
                name,
                if_exists,
            )? {
                Some(Target::Relation(object)) => self.move_relation(&object, object.schema(), &to.name),
                Some(Target::Index(table, index)) => self.rename_index(&table, &index, &to.name),
                None => Ok(()),
            },
        }
    }

    /// `ALTER … SET SCHEMA`. A table takes its indexes and sequences along.
    pub(crate) async fn set_schema(
        &mut self,
        kind: ObjectKind,
        name: &QualifiedName,
        if_exists: bool,
        to: &str,
    ) -> Result<()> {
        if matches!(kind, ObjectKind::Type | ObjectKind::Domain) {
            return self.set_type_schema(name, to).await;
        }
        if kind == ObjectKind::Collation {
            return self.move_collation(name, Some(to), name.name());
        }
        let object = match self.target(kind, name, if_exists)? {
            Some(Target::Relation(Object::Sequence(sequence))) if sequence.owner.is_some() => {
                return fail(
                    state::FEATURE_NOT_SUPPORTED,
                    "cannot move an owned sequence into another schema",
                );
            }
            Some(Target::Relation(object)) => object,
            Some(Target::Index(..)) => {
                return wrong_object(format!("cannot change schema of index \"{}\"", name.name()));
            }
            None => return Ok(()),
        };
        let (schema, name) =
            self.place(&Name { schema: Some(to.to_owned()), name: name.name().to_owned() }, false)?;
        if schema == TEMPORARY || object.is_temporary() {
            return fail(
                state::FEATURE_NOT_SUPPORTED,
                "cannot move objects into or out of temporary schemas",
            );
        }
        if schema == object.schema() {
            return Ok(());
        }

        if let Object::Table(table) = &object
            && let Some(index) = table.all_indexes().find(|index| self.catalog.is_taken(schema, &index.name))
        {
            return Err(self.already_exists(&index.name));
        }
        for sequence in self.sequences_of(object.id()) {
            self.move_relation(&Object::Sequence(sequence.clone()), schema, &sequence.name)?;
        }
        self.move_relation(&object, schema, &name)
    }

    pub(super) fn move_relation(&mut self, object: &Object, schema: ObjectId, name: &str) -> Result<()> {
        if self.catalog.is_taken(schema, name) {
            return Err(self.already_exists(name));
        }
        let (mut object, name) = (object.clone(), name.to_owned());
        match &mut object {
            Object::Table(table) => (Arc::make_mut(table).schema, Arc::make_mut(table).name) = (schema, name),
            Object::View(view) => (Arc::make_mut(view).schema, Arc::make_mut(view).name) = (schema, name),
            Object::Sequence(sequence) => {
                (Arc::make_mut(sequence).schema, Arc::make_mut(sequence).name) = (schema, name)
            }
            _ => {}
        }
        self.put(object);
        Ok(())
    }

    /// Renames an index, and the constraint that it belongs to.
    pub(super) fn rename_index(&mut self, table: &Table, index: &Index, new: &str) -> Result<()> {
        self.check_key_name(table, new)?;
        self.edit_index(table.id, index.id, |index| new.clone_into(&mut index.name))
    }

    fn rename_schema(&mut self, name: &str, new: &str) -> Result<()> {
        let id = self.catalog.schema(name).ok_or_else(|| missing_schema(name))?;
        if self.catalog.schema(new).is_some() {
            return fail(state::DUPLICATE_SCHEMA, format!("schema \"{new}\" already exists"));
        }
        // A database is known by its schema `public`.
        let Some(Object::Schema(schema)) = self.catalog.object(id).filter(|_| name != "public") else {
            return Err(SqlError::unsupported(format!("renaming the schema {name}")));
        };
        self.put(Object::Schema(Arc::new(Named { name: new.to_owned(), ..(**schema).clone() })));
        Ok(())
    }
}
