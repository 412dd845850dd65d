//! `DROP`.

use super::Schema;
use super::errors::missing_schema;
use super::names::Target;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Index, Object, ObjectId, PUBLIC, Schema as Named, Table};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, DropObjects, ObjectKind};

fn required_by(dropped: &str, owner: &str) -> SqlError {
    SqlError::new(
        state::DEPENDENT_OBJECTS_STILL_EXIST,
        format!("cannot drop {dropped} because {owner} requires it"),
    )
    .hint(format!("You can drop {owner} instead."))
}

impl Schema<'_> {
    pub(super) async fn drop_all(&mut self, drop: &DropObjects) -> Result<()> {
        let &DropObjects { kind, ref names, if_exists, cascade } = drop;
        let mut objects = Vec::new();
        for name in names {
            match kind {
                ObjectKind::Type | ObjectKind::Domain => {
                    objects.extend(self.type_to_drop(name, kind == ObjectKind::Domain, if_exists)?)
                }
                ObjectKind::Collation => objects.extend(self.collation_to_drop(name, if_exists)?),
                ObjectKind::Schema => self.drop_schema(name, if_exists, cascade).await?,
                ObjectKind::Database => self.drop_database(name, if_exists).await?,
                _ => match self.relation_to_drop(kind, name, if_exists)? {
                    Some(Target::Relation(object)) => objects.push(object),
                    Some(Target::Index(table, index)) => self.drop_index(&table, &index, cascade).await?,
                    None => {}
                },
            }
        }
        self.drop_together(objects, cascade).await
    }

    fn relation_to_drop(
        &mut self,
        kind: ObjectKind,
        name: &ast::QualifiedName,
        if_exists: bool,
    ) -> Result<Option<Target>> {
        let name = self.catalog.object_name(name)?;
        let Some(target) = self.find_target(&name)? else {
            let state =
                if kind == ObjectKind::Index { state::UNDEFINED_OBJECT } else { state::UNDEFINED_TABLE };
            let missing =
                SqlError::new(state, format!("{} \"{name}\" does not exist", kind.keyword().to_lowercase()));
            return self.skip_if(if_exists, self.schema_error(&name).unwrap_or(missing)).map(|()| None);
        };
        self.require_kind(&target, kind, &name)?;
        if let Target::Relation(object @ Object::Sequence(sequence)) = &target
            && let Some(column) = self.identity_column(sequence)
        {
            return Err(required_by(&object.description(), &column));
        }
        Ok(Some(target))
    }

    /// Drops a foreign key whose referenced object is being dropped.
    pub(super) async fn drop_foreign_key(&mut self, from: &Arc<Table>, key: ObjectId) -> Result<()> {
        let mut from = (**self.catalog.table(from.id).unwrap_or(from)).clone();
        let name = from.foreign_keys.iter().find(|other| other.id == key).map_or("", |key| &key.name);
        self.notices.push(format!("drop cascades to constraint {name} on table {}", from.name));
        from.foreign_keys.retain(|other| other.id != key);
        self.put(Object::Table(Arc::new(from)));
        Ok(())
    }

    async fn drop_index(&mut self, table: &Table, index: &Index, cascade: bool) -> Result<()> {
        let owner = match index {
            Index { parent: Some(_), .. } => "the index of the partitioned table".to_owned(),
            Index { is_constraint: true, name, .. } => format!("constraint {name} on table {}", table.name),
            _ => return self.drop_index_tree(table.id, index, cascade).await,
        };
        Err(required_by(&format!("index {}", index.name), &owner))
    }

    async fn drop_schema(&mut self, name: &ast::QualifiedName, if_exists: bool, cascade: bool) -> Result<()> {
        let name = name.name().to_owned();
        let Some(schema) = self.catalog.schema(&name) else {
            return self.skip_if(if_exists, missing_schema(&name));
        };
        if self.catalog.object(schema).is_none() && schema != PUBLIC {
            return Err(SqlError::unsupported(format!("dropping the schema {name}")));
        }
        let is_inside = |object: &&Object| object.qualified_name().is_some_and(|(place, _)| place == schema);
        let objects: Vec<Object> = self.catalog.in_schema(schema).filter(is_inside).cloned().collect();
        if let Some(object) = objects.first().filter(|_| !cascade) {
            let message = format!("cannot drop schema {name} because other objects depend on it");
            return Err(SqlError::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .detail(format!("{} depends on schema {name}", object.description()))
                .hint("Use DROP ... CASCADE to drop the dependent objects too."));
        }
        self.drop_together(objects, true).await?;
        self.drop_statistics_in(schema, cascade).await?;
        self.check_extensions_in(schema)?;
        if name == "public" {
            return self.set_public_dropped(true).await;
        }
        self.remove(schema);
        Ok(())
    }

    /// Drops or creates the schema `public`.
    pub(super) async fn set_public_dropped(&mut self, is_dropped: bool) -> Result<()> {
        let (id, database) =
            (self.catalog.find_database(self.catalog.database_name())?, self.catalog.database.clone());
        self.put(Object::Schema(Arc::new(Named { id, name: "public".to_owned(), database, is_dropped })));
        self.reset_public_schema(id).await
    }
}
