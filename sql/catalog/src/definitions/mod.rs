//! The catalog: schemas, tables, views and sequences. Each is a record in the keyspace [`CATALOG`](crate::store::CATALOG), written by the
//! same transactions that write rows. So `CREATE TABLE` can be rolled back, together with the table's rows.
//!
//! A node caches all records, and validates its copy by reading one version number (`trandb_sql_exec::kv::catalog::VERSION`).

mod access;
pub mod aggregates;
pub mod auto_index;
mod collations;
mod constraints;
pub mod continuous;
mod corrections;
mod dependencies;
mod extended_statistics;
pub mod extensions;
mod footprint;
pub mod graph;
mod hidden;
mod hypertable;
mod index_options;
mod indexes;
mod inherit;
pub mod jobs;
mod large_objects;
mod names;
mod objects;
mod partition;
mod partition_hash;
mod partition_index;
mod past;
mod placement;
mod policies;
mod privileges;
pub mod publications;
mod records;
mod roles;
pub mod routines;
mod schemas;
mod search;
mod statistics;
mod statistics_objects;
pub mod subscriptions;
mod system;
mod table;
mod table_locks;
mod triggers;
mod types;

pub use collations::{
    C_COLLATION, Collation, DEFAULT_COLLATION, KeyOrder, Locale, Provider, is_bytewise, is_legacy_collation,
};
pub use constraints::{Check, Deferral, ForeignKey, Index, IndexColumn, LoadState, OnChange};
pub use corrections::{Correction, Corrections, Semantics};
pub use dependencies::{Dependency, Dependent};
pub use extended_statistics::{Combination, ExtendedStatistics, FunctionalDependency, KeySet, key_positions};
pub use footprint::{Footprint, Resource};
pub use hidden::Hidden;
pub use hypertable::{Compression, Hypertable, TimeSpan};
pub use index_options::{ExclusionOperator, IndexMethod, IndexOptions, OperatorClass, btree_gist_class};
pub use indexes::Mark;
pub use large_objects::LargeObjectStore;
pub use objects::{Column, Identity, Schema, Sequence, SequenceFunction, View};
pub use partition::{PartitionBound, PartitionKey, PartitionStrategy, RangeDatum, compare_limits};
pub use partition_hash::{is_hashable, lookup3, partition_hash};
pub use partition_index::Partitions;
pub use past::has_lost_attributes;
pub use placement::{PLACEMENT_OPTION, REFERENCE_OPTION};
pub use records::Object;
pub use routines::{Routine, Volatility};
pub use statistics::{ColumnStatistics, Sample, TableStatistics, is_due};
pub use statistics_objects::{StatisticsKind, StatisticsObject};
pub use system::SystemTable;
pub use table::{AtCommit, MaterializedView, ReplicaIdentity, Table};
pub use table_locks::{Excluded, LockHolder, TableLocks};
pub use trandb_sql_types::data_types::ObjectId;
pub use triggers::{BuiltInTrigger, Trigger, TriggerEvent, TriggerMode, TriggerTiming};
pub use types::standard::standard_domains;
pub use types::{Domain, DomainCheck, RetainedTypes, TypeKind, TypeReference, UserType, row_type_oid};
pub use {access::*, policies::*, privileges::*, roles::*};

use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_collections::SharedMap;
use trandb_sql_types::error::{Result, SqlError, state};

/// The first OID of user objects. Lower ones are PostgreSQL's built-in OIDs.
pub const FIRST_ID: ObjectId = 16_384;

/// The built-in schemas.
pub const PG_CATALOG: ObjectId = 11;
/// The default schema of new tables.
pub const PUBLIC: ObjectId = 2200;
/// The schema of the SQL standard's catalog views.
pub const INFORMATION_SCHEMA: ObjectId = 13_000;
/// The schema of temporary tables, whose contents are private to each session.
pub const TEMPORARY: ObjectId = 13_001;
/// The schema of the views of the extension `timescaledb`. It exists only with the extension.
pub const TIMESCALEDB_INFORMATION: ObjectId = 15_930;

/// Whether a field is left out of its record, so that a node can read records that use no newer feature.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// All objects, as of one version. A copy takes constant time, and shares all that does not change afterwards.
#[derive(Debug, Default, Clone)]
pub struct Catalog {
    /// Incremented by each change.
    pub version: i64,
    /// The same for the session's temporary tables; zero without any.
    pub temporary: u64,
    /// The database whose objects are visible. `None` for the built-in one.
    pub database: Option<String>,
    /// A committed version, and its random tag in the log of changes. See [`Self::tag`].
    pub tagged: Option<(i64, u64)>,
    objects: SharedMap<ObjectId, Object>,
    names: SharedMap<(ObjectId, Arc<str>), ObjectId>,
    /// The schemas among `objects`.
    schema_records: SharedMap<ObjectId, Arc<Schema>>,
    indexes: indexes::Indexes,
    types: types::Types,
    pub access: AccessIndex,
    /// In a transaction's own copy, the tables that have lost a descendant since its snapshot. It must not read them as a whole.
    pub shrunk_trees: BTreeSet<ObjectId>,
    partition_cache: partition_index::Cache,
    /// The number of user-defined functions.
    routine_count: usize,
    system: &'static [&'static SystemTable],
    /// In a historical read, the catalog whose privileges apply.
    present: Option<Arc<Self>>,
    /// The timestamp of an older snapshot that is read, and the catalog of that time. Its privileges apply too.
    moment: Option<(u64, Arc<Self>)>,
    /// None below cluster version 12.
    in_force: Option<Arc<corrections::InForce>>,
}

/// A relation that can appear in `FROM`.
#[derive(Debug, Clone)]
pub enum Relation {
    /// A table.
    Table(Arc<Table>),
    /// A view.
    View(Arc<View>),
    /// A sequence.
    Sequence(Arc<Sequence>),
    /// A system table.
    System(&'static SystemTable),
}

impl Relation {
    /// Its OID.
    pub fn id(&self) -> ObjectId {
        match self {
            Self::Table(table) => table.id,
            Self::View(view) => view.id,
            Self::Sequence(sequence) => sequence.id,
            Self::System(table) => table.id,
        }
    }
}

/// A name as a statement writes it, with or without a schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name {
    /// The schema.
    pub schema: Option<String>,
    /// The object.
    pub name: String,
}

impl std::fmt::Display for Name {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.schema {
            Some(schema) => write!(f, "{schema}.{}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

impl Catalog {
    /// Creates a catalog that has only these system tables.
    pub fn new(system: &'static [&'static SystemTable]) -> Self {
        Self { system, ..Self::default() }
    }

    /// Returns another version without objects.
    pub fn emptied(&self, version: i64) -> Self {
        Self { version, ..Self::new(self.system) }
    }

    pub fn system_tables(&self) -> impl Iterator<Item = &'static SystemTable> {
        self.system
            .iter()
            .copied()
            .filter(|table| table.extension().is_none_or(|name| self.has_extension(name)))
    }

    pub fn system_table(&self, id: ObjectId) -> Option<&'static SystemTable> {
        let table = self.system.iter().find(|table| table.id == id)?;
        table.extension().is_none_or(|name| self.has_extension(name)).then_some(table)
    }

    /// The versions that a cached plan depends on. The plan of a historical read also depends on the present catalog, and serves no other read.
    #[inline]
    pub fn stamp(&self) -> (i64, u64, Option<i64>, bool) {
        let present = self.present.as_ref().map(|present| present.version);
        (self.version, self.temporary, present, self.in_force.is_some())
    }

    /// Identifies this version in the log of changes, which a restore or a standby may replace by one with the same version numbers.
    pub fn tag(&self) -> Option<u64> {
        self.tagged.filter(|(version, _)| *version == self.version).map(|(_, tag)| tag)
    }

    /// The same with the temporary tables of another one.
    #[must_use]
    pub fn with_temporary_of(mut self, other: &Self) -> Self {
        other.in_schema(TEMPORARY).cloned().for_each(|own| self.put(own));
        self.temporary = other.temporary;
        self.database.clone_from(&other.database);
        self
    }

    /// The same catalog as another database sees it.
    #[must_use]
    pub fn of_database(&self, database: Option<String>) -> Self {
        Self { database, ..self.clone() }
    }

    /// The name of the database whose objects are seen.
    pub fn database_name(&self) -> &str {
        self.database.as_deref().unwrap_or(trandb_sql_types::DATABASE)
    }

    /// Whether a schema belongs to the database whose objects are seen.
    fn is_own(&self, schema: ObjectId) -> bool {
        match self.schema_records.get(&schema) {
            Some(schema) => schema.database == self.database,
            _ => schema != PUBLIC || self.database.is_none(),
        }
    }

    /// Whether an OID names an object or a type of another database. Callers treat such an OID from a user as unknown.
    pub fn is_foreign(&self, oid: ObjectId) -> bool {
        let object = self.object(self.type_definer(oid).unwrap_or(oid));
        object.map_or(oid == PUBLIC && !self.is_own(PUBLIC), |object| !self.is_own(object.schema()))
    }

    /// Adds or replaces an object.
    pub fn put(&mut self, object: Object) {
        let id = object.id();
        let old = self.replace(id, Some(object));
        self.define_types(id);
        self.update_partitions(id, old.as_ref());
    }

    /// Removes an object.
    pub fn remove(&mut self, id: ObjectId) {
        if let Some(old) = self.replace(id, None) {
            self.update_partitions(id, Some(&old));
        }
    }

    /// Stores or removes a record, and updates the indexes. Returns the previous record.
    fn replace(&mut self, id: ObjectId, new: Option<Object>) -> Option<Object> {
        let old = match &new {
            Some(new) => self.objects.insert(id, new.clone()),
            None => self.objects.remove(&id),
        };
        self.indexes.update([old.as_ref(), new.as_ref()]);
        self.update_type_owners([old.as_ref(), new.as_ref()]);
        let name_of =
            |object: &Object| object.qualified_name().map(|(schema, name)| (schema, Arc::<str>::from(name)));

        if let Some(old) = &old {
            // Another object may have taken the name already.
            if let Some(name) = name_of(old).filter(|name| self.names.get(name) == Some(&id)) {
                self.names.remove(&name);
            }
            self.routine_count -= usize::from(matches!(old, Object::Function(_)));
            self.schema_records.remove(&id);
            self.access.remove(old);
            self.forget_types(old);
        }
        if let Some(new) = &new {
            if let Some(name) = name_of(new) {
                self.names.insert(name, id);
            }
            self.routine_count += usize::from(matches!(new, Object::Function(_)));
            if let Object::Schema(schema) = new {
                self.schema_records.insert(id, schema.clone());
            }
            self.access.put(new);
        }
        old
    }

    /// The object with this OID.
    pub fn object(&self, id: ObjectId) -> Option<&Object> {
        self.objects.get(&id)
    }

    /// The objects of its database, without permanent access records.
    pub fn objects(&self) -> impl Iterator<Item = &Object> {
        self.objects.values().filter(|object| object.schema() != 0 && self.is_own(object.schema()))
    }

    /// The number of records in all databases.
    pub fn record_count(&self) -> usize {
        self.objects.len()
    }

    /// All tables.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.objects().filter_map(Object::as_table)
    }

    /// The keyspaces of the tables, indexes and large objects of all databases.
    pub fn all_keyspaces(&self) -> impl Iterator<Item = &str> {
        let tables = self.objects.values().filter_map(Object::as_table).flat_map(|table| table.keyspaces());
        tables.chain(self.all_large_objects().flat_map(LargeObjectStore::keyspaces))
    }

    /// The table with this OID.
    pub fn table(&self, id: ObjectId) -> Option<&Arc<Table>> {
        self.objects.get(&id)?.as_table()
    }

    /// The sequence with this OID.
    pub fn sequence(&self, id: ObjectId) -> Option<&Arc<Sequence>> {
        match self.objects.get(&id)? {
            Object::Sequence(sequence) => Some(sequence),
            _ => None,
        }
    }

    /// Looks up a table, view, sequence or index by its name in a schema.
    pub fn named(&self, schema: ObjectId, name: &str) -> Option<&Object> {
        let ((place, known), id) =
            self.names.last_where(|(place, known)| (*place, &**known) <= (schema, name))?;
        self.objects.get(id).filter(|_| (*place, &**known) == (schema, name))
    }

    /// Whether a relation or an index has this name.
    pub fn is_taken(&self, schema: ObjectId, name: &str) -> bool {
        self.named(schema, name).is_some() || self.index_named(schema, name).is_some()
    }

    /// The schemas in which a name is searched, in order.
    pub fn schemas_of(&self, name: &Name, path: &[String]) -> Vec<ObjectId> {
        match &name.schema {
            Some(schema) => self.schema(schema).into_iter().collect(),
            None => {
                let mut schemas = vec![TEMPORARY, PG_CATALOG];
                for schema in path.iter().filter_map(|schema| self.schema(schema)) {
                    // A path that ends with `pg_temp` keeps temporary tables from hiding others.
                    schemas.retain(|implicit| schema != TEMPORARY || *implicit != TEMPORARY);
                    schemas.push(schema);
                }
                schemas
            }
        }
    }

    /// Resolves a name in `FROM`. It searches temporary tables, `pg_catalog`, and then the schemas of `path` in order.
    ///
    /// # Errors
    /// `42P01`, and `3F000` for an unknown schema.
    pub fn relation(&self, name: &Name, path: &[String]) -> Result<Relation> {
        match self.relation_or_graph(name, path)? {
            Relation::View(view) if view.graph.is_some() => Err(graph::not_a_relation(&view.name)),
            relation => Ok(relation),
        }
    }

    pub fn relation_or_graph(&self, name: &Name, path: &[String]) -> Result<Relation> {
        self.find_relation(name, path)?.ok_or_else(|| SqlError::missing_relation(name))
    }

    /// The same, but returns `None` if the relation does not exist.
    ///
    /// # Errors
    /// See [`Self::relation`].
    pub fn find_relation(&self, name: &Name, path: &[String]) -> Result<Option<Relation>> {
        let schemas = self.schemas_of(name, path);
        if schemas.is_empty() {
            return Err(SqlError::missing_relation(name));
        }
        let is_taken = || {
            schemas
                .iter()
                .filter_map(|schema| self.named(*schema, &name.name))
                .any(|own| !matches!(own, Object::Type(_)))
        };
        let found = schemas.iter().find_map(|&schema| {
            if matches!(schema, PG_CATALOG | INFORMATION_SCHEMA | TIMESCALEDB_INFORMATION)
                && let Some(table) =
                    self.system.iter().find(|table| table.schema == schema && table.name == name.name)
                && (schema != PG_CATALOG || table.extension().is_none())
                && !(is_taken() && table.can_be_hidden())
            {
                return Some(Relation::System(table));
            }
            match self.named(schema, &name.name)? {
                Object::Table(table) => Some(Relation::Table(table.clone())),
                Object::View(view) => Some(Relation::View(view.clone())),
                Object::Sequence(sequence) => Some(Relation::Sequence(sequence.clone())),
                _ => None,
            }
        });
        Ok(found.or_else(|| self.extension_relation(name).map(Relation::System)))
    }

    /// The schema in which a new object is created, and its name.
    ///
    /// # Errors
    /// `3F000` if the schema does not exist, `42501` if it cannot hold user objects.
    pub fn place(&self, name: &Name, path: &[String]) -> Result<(ObjectId, String)> {
        let schema = match &name.schema {
            Some(schema) => self.schema(schema).ok_or_else(|| {
                SqlError::new(state::INVALID_SCHEMA_NAME, format!("schema \"{schema}\" does not exist"))
            })?,
            None => path.iter().find_map(|schema| self.schema(schema)).ok_or_else(|| {
                SqlError::new(state::INVALID_SCHEMA_NAME, "no schema has been selected to create in")
            })?,
        };
        if schema == TEMPORARY {
            return Err(SqlError::unsupported("this kind of temporary object"));
        }
        if matches!(schema, PG_CATALOG | INFORMATION_SCHEMA | TIMESCALEDB_INFORMATION) {
            let schema = self.schema_name(schema);
            let message = format!("permission denied for schema {schema}");
            return Err(SqlError::new(state::INSUFFICIENT_PRIVILEGE, message));
        }
        Ok((schema, name.name.clone()))
    }
}
