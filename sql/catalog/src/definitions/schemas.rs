//! Finds schemas and databases.

use super::{
    Catalog, INFORMATION_SCHEMA, Mark, ObjectId, PG_CATALOG, PUBLIC, Schema, TEMPORARY,
    TIMESCALEDB_INFORMATION,
};
use std::sync::Arc;

/// The schemas that exist without a record.
const FIXED: [(ObjectId, &str); 4] = [
    (PG_CATALOG, "pg_catalog"),
    (PUBLIC, "public"),
    (INFORMATION_SCHEMA, "information_schema"),
    (TEMPORARY, "pg_temp_1"),
];

/// The schema that the extension `timescaledb` adds.
const ADDED: (ObjectId, &str) = (TIMESCALEDB_INFORMATION, "timescaledb_information");

impl Catalog {
    /// The OID and name of each database other than the built-in one.
    pub fn databases(&self) -> Vec<(ObjectId, String)> {
        let public =
            self.marked_records(Mark::Database).filter_map(|record| self.schema_records.get(&record.id()));
        public.filter_map(|schema| Some((schema.id, schema.database.clone()?))).collect()
    }

    /// The number by which the cluster keeps the tables of this database together.
    pub fn placement_id(&self) -> ObjectId {
        if self.database.is_some() { self.own_database_key() } else { PUBLIC }
    }

    /// The key of the current database's record.
    pub fn own_database_key(&self) -> ObjectId {
        // `Self::schema` would recurse, as the list of schemas depends on the extensions.
        self.schemas_from("public")
            .next()
            .filter(|schema| schema.name == "public")
            .map_or(PUBLIC, |schema| schema.id)
    }

    /// The records of the current database's schemas, by name.
    pub(super) fn own_schemas(&self) -> impl Iterator<Item = &Arc<Schema>> {
        self.schemas_from("")
    }

    /// The same from a name on.
    fn schemas_from<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Arc<Schema>> {
        let from = self
            .indexes
            .schemas
            .seek(move |(database, known, _)| (database, &**known) < (&self.database, name));
        from.take_while(|(database, ..)| *database == self.database)
            .filter_map(|(.., id)| self.schema_records.get(id))
    }

    fn has_fixed_schema(&self, id: ObjectId) -> bool {
        self.is_own(id) && !self.schema_records.contains_key(&id)
    }

    fn added_schema(&self, is_meant: bool) -> Option<(ObjectId, &'static str)> {
        (is_meant && self.has_extension("timescaledb")).then_some(ADDED)
    }

    /// The OID and name of each schema.
    pub fn schemas(&self) -> Vec<(ObjectId, String)> {
        let mut made: Vec<(ObjectId, &str)> = self
            .own_schemas()
            .filter(|schema| !schema.is_dropped)
            .map(|schema| (schema.id, &*schema.name))
            .collect();
        made.sort_unstable();
        let fixed = FIXED.into_iter().filter(|(id, _)| self.has_fixed_schema(*id));
        fixed.chain(made).chain(self.added_schema(true)).map(|(id, name)| (id, name.to_owned())).collect()
    }

    /// The schema of that name.
    pub fn schema(&self, name: &str) -> Option<ObjectId> {
        let name = if name == "pg_temp" { "pg_temp_1" } else { name };
        if let Some((id, _)) =
            FIXED.into_iter().find(|(id, known)| *known == name && self.has_fixed_schema(*id))
        {
            return Some(id);
        }
        let made = self
            .schemas_from(name)
            .take_while(|schema| schema.name == name)
            .find(|schema| !schema.is_dropped);
        made.map(|schema| schema.id).or_else(|| self.added_schema(name == ADDED.1).map(|(id, _)| id))
    }

    /// The name of a schema. Empty if the current database has none with this OID.
    pub fn schema_name(&self, id: ObjectId) -> String {
        if let Some(schema) = self.schema_records.get(&id) {
            let exists = schema.database == self.database && !schema.is_dropped;
            return if exists { schema.name.clone() } else { String::new() };
        }
        let fixed = FIXED.into_iter().find(|(known, _)| *known == id && self.is_own(id));
        fixed.or_else(|| self.added_schema(id == ADDED.0)).map_or("", |(_, name)| name).to_owned()
    }
}
