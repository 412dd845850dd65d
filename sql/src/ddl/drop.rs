//! `DROP` and `TRUNCATE`.

use super::Schema;
use crate::bind::object_name;
use crate::catalog::{Held, Index, Name, Object, ObjectId, Table};
use crate::error::{Result, SqlError, state};
use crate::parse::ast::{self, DropObjects, ObjectKind};
use std::sync::Arc;

impl Schema<'_> {
    /// Drops objects.
    ///
    /// # Errors
    /// `42P01` where there is none, `2BP01` where others need it.
    pub async fn drop_all(&mut self, drop: &DropObjects) -> Result<()> {
        let &DropObjects { kind, ref names, if_exists, cascade } = drop;
        let mut objects = Vec::new();
        for name in names {
            match kind {
                ObjectKind::Table
                | ObjectKind::View
                | ObjectKind::MaterializedView
                | ObjectKind::Sequence => {
                    let what = kind.keyword().to_lowercase();
                    let name = object_name(name)?;
                    let schemas = self.catalog.schemas_of(&name, &self.environment.path);
                    let found = schemas.into_iter().find_map(|schema| self.catalog.named(schema, &name.name));
                    let Some(object) = found.cloned() else {
                        if if_exists {
                            self.notices.push(format!("{what} \"{name}\" does not exist, skipping"));
                            continue;
                        }
                        return Err(SqlError::new(
                            state::UNDEFINED_TABLE,
                            format!("{what} \"{name}\" does not exist"),
                        ));
                    };
                    if object.kind() != what {
                        let message = format!("\"{name}\" is not a {what}");
                        return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message)
                            .hint(format!("Use DROP {} to remove it.", object.kind().to_uppercase())));
                    }
                    self.refuse_identity_sequence(&object)?;
                    objects.push(object);
                }
                ObjectKind::Index => self.drop_index(name, if_exists, cascade).await?,
                ObjectKind::Type => objects.extend(self.type_to_drop(name, if_exists)?),
                ObjectKind::Schema => self.drop_schema(name, if_exists, cascade).await?,
                ObjectKind::Database => self.drop_database(name, if_exists).await?,
            }
        }
        self.drop_together(objects, cascade).await
    }

    fn type_to_drop(&mut self, name: &ast::QualifiedName, if_exists: bool) -> Result<Option<Object>> {
        let name = object_name(name)?;
        match self.enum_named(&name) {
            None if if_exists => {
                self.notices.push(format!("type \"{name}\" does not exist, skipping"));
                Ok(None)
            }
            found => Ok(Some(Object::Type(found.ok_or_else(|| super::types::missing(&name))?))),
        }
    }

    fn refuse_identity_sequence(&self, object: &Object) -> Result<()> {
        if let Object::Sequence(sequence) = object
            && let Some((table, column)) = sequence.owner
            && let Some(table) = self.catalog.table(table)
            && let Some(column) = table.column(column).filter(|column| column.identity.is_some())
        {
            let owner = format!("column {} of table {}", column.name, table.name);
            let message = format!("cannot drop sequence {} because {owner} requires it", sequence.name);
            return Err(SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .hint(format!("You can drop {owner} instead.")));
        }
        Ok(())
    }

    /// Drops a foreign key because what it refers to goes.
    pub(super) async fn drop_foreign_key(&mut self, from: &Arc<Table>, key: ObjectId) -> Result<()> {
        let mut from = (**self.catalog.table(from.id).unwrap_or(from)).clone();
        let name = from.foreign_keys.iter().find(|other| other.id == key).map_or("", |key| &key.name);
        self.notices.push(format!("drop cascades to constraint {name} on table {}", from.name));
        from.foreign_keys.retain(|other| other.id != key);
        self.put(Object::Table(Arc::new(from)));
        Ok(())
    }

    /// An index, and its table.
    pub(super) fn index_named(&self, name: &Name) -> Result<(Arc<Table>, Index)> {
        let schemas = self.catalog.schemas_of(name, &self.environment.path);
        schemas
            .into_iter()
            .find_map(|schema| self.catalog.index_named(schema, &name.name))
            .map(|(table, index)| (table.clone(), index.clone()))
            .ok_or_else(|| SqlError::new(state::UNDEFINED_OBJECT, format!("index \"{name}\" does not exist")))
    }

    async fn drop_index(&mut self, name: &ast::QualifiedName, if_exists: bool, cascade: bool) -> Result<()> {
        let name = object_name(name)?;
        let (table, index) = match self.index_named(&name) {
            Err(error) if if_exists => {
                self.notices.push(format!("{}, skipping", error.fields().message));
                return Ok(());
            }
            found => found?,
        };
        if index.is_constraint {
            let message = format!(
                "cannot drop index {name} because constraint {name} on table {} requires it",
                table.name
            );
            return Err(SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .hint(format!("You can drop constraint {name} on table {} instead.", table.name)));
        }
        let mut table = (*table).clone();
        table.remove_indexes(|other| other.id == index.id);
        self.release_index(&mut table, &index, cascade).await?;
        self.keyspaces.dropped.push(index.keyspace.to_string());
        self.put(Object::Table(Arc::new(table)));
        Ok(())
    }

    async fn drop_schema(&mut self, name: &ast::QualifiedName, if_exists: bool, cascade: bool) -> Result<()> {
        let name = name.name().to_owned();
        let Some(schema) = self.catalog.schema(&name) else {
            if if_exists {
                self.notices.push(format!("schema \"{name}\" does not exist, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(
                state::INVALID_SCHEMA_NAME,
                format!("schema \"{name}\" does not exist"),
            ));
        };
        // Databases are known by it.
        if self.catalog.object(schema).is_none() || name == "public" {
            return Err(SqlError::unsupported(format!("dropping the schema {name}")));
        }
        self.drop_schema_of(schema, &name, cascade).await
    }

    /// Drops a schema by its number.
    pub(super) async fn drop_schema_of(&mut self, schema: ObjectId, name: &str, cascade: bool) -> Result<()> {
        let is_inside = |object: &&Object| object.qualified_name().is_some_and(|(place, _)| place == schema);
        let objects: Vec<Object> = self.catalog.objects().filter(is_inside).cloned().collect();
        if let Some(object) = objects.first().filter(|_| !cascade) {
            let message = format!("cannot drop schema {name} because other objects depend on it");
            return Err(SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .detail(format!("{} depends on schema {name}", object.description()))
                .hint("Use DROP ... CASCADE to drop the dependent objects too."));
        }
        self.drop_together(objects, true).await?;
        self.remove(schema);
        Ok(())
    }

    /// Has a table begin without rows again.
    pub(super) async fn empty(&mut self, table: &Table, holds: Option<Box<Held>>) -> Result<()> {
        let mut empty = Table { statistics: None, holds, ..table.clone() };
        for index in std::iter::once(&mut empty.rows).chain(&mut empty.indexes) {
            index.keyspace = self.replace_keyspace(table, &index.keyspace).await?;
        }
        self.put(Object::Table(Arc::new(empty)));
        Ok(())
    }

    /// Empties tables: their rows stay behind in keyspaces that are dropped.
    ///
    /// # Errors
    /// `0A000` where other tables refer to them.
    pub async fn truncate(&mut self, truncate: &ast::Truncate) -> Result<()> {
        let mut tables: Vec<Arc<Table>> = Vec::new();
        for name in &truncate.tables {
            let name = object_name(name)?;
            match self.catalog.relation(&name, &self.environment.path)? {
                crate::catalog::Relation::Table(table) if table.holds.is_none() => tables.push(table),
                _ => {
                    return Err(SqlError::new(
                        state::WRONG_OBJECT_TYPE,
                        format!("\"{name}\" is not a table"),
                    ));
                }
            }
        }
        let mut at = 0;
        while let Some(table) = tables.get(at).cloned() {
            for (from, _) in self.catalog.references_to(table.id) {
                if tables.iter().any(|other| other.id == from.id) {
                    continue;
                }
                if !truncate.cascade {
                    return Err(SqlError::new(
                        state::FEATURE_NOT_SUPPORTED,
                        "cannot truncate a table referenced in a foreign key constraint",
                    )
                    .detail(format!("Table \"{}\" references \"{}\".", from.name, table.name))
                    .hint(format!(
                        "Truncate table \"{}\" at the same time, or use TRUNCATE ... CASCADE.",
                        from.name
                    )));
                }
                self.notices.push(format!("truncate cascades to table \"{}\"", from.name));
                tables.push(from);
            }
            at += 1;
        }
        for table in tables {
            self.empty(&table, table.holds.clone()).await?;
            if truncate.restarts_identity {
                for sequence in self.sequences_of(table.id) {
                    self.restart_sequence((*sequence).clone(), None).await?;
                }
            }
        }
        Ok(())
    }
}
