//! Copies the catalog of one database under a new name. Every object gets a new OID, in the order of the old ones.

use super::CatalogSnapshot;
use super::access_copy::{AccessCopy, CopiedRole};
use super::value_copy::stores_oids;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{
    Catalog, Dependency, Dependent, FIRST_ID, Index, OBJECT_ID_END, Object, ObjectId, PUBLIC,
    ReplicaIdentity, RoleId, Schema, Table, Trigger, TypeKind, TypeReference, UserType,
};
use trandb_sql_catalog::privileges::Roles;
use trandb_sql_catalog::store::KeyspaceName;
use trandb_sql_exec::kv::catalog::{corrupt, key_of};
use trandb_sql_exec::sequences;
use trandb_sql_records::encode_object;
use trandb_sql_types::data_types::Modifier;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::truncated;

/// The catalog entries of a copied database.
#[derive(Debug, Default)]
pub struct DatabaseCopy {
    /// The keys and values to write to the catalog's keyspace.
    pub entries: Vec<(Bytes, Bytes)>,
    /// The old and the new name of each keyspace that is to be loaded.
    pub keyspaces: Vec<(String, String)>,
    /// The old and new names of keyspaces that start empty, as their rows contain OIDs and are rewritten.
    pub rewritten: Vec<(String, String)>,
    /// For those with rows or batches among them, the temporary keyspace that is loaded instead.
    pub loaded_as: BTreeMap<KeyspaceName, KeyspaceName>,
    /// The new OID for each old one, except those of roles.
    pub ids: BTreeMap<ObjectId, ObjectId>,
    /// The roles that its records refer to.
    pub roles: Vec<CopiedRole>,
    /// The number of new OIDs.
    pub oids: u32,
    pub(crate) name: String,
    pub(crate) objects: Vec<Object>,
    pub(super) role_values: BTreeMap<RoleId, RoleId>,
    first: ObjectId,
    /// The copy is made from a template, not from a backup.
    is_clone: bool,
}

impl CatalogSnapshot {
    /// Copies a database into `target`. `entries` are those that this snapshot was parsed from, and `roles` those of both clusters. The new
    /// OIDs follow the value `counter` of [`OID_COUNTER`](super::OID_COUNTER); their number does not depend on it.
    ///
    /// # Errors
    /// `3D000` if there is no such database, `22023` for an invalid name.
    pub fn copy_database(
        &self,
        entries: &BTreeMap<Bytes, Bytes>,
        (name, new_name): (&str, &str),
        target: &Self,
        roles: [&Roles; 2],
        counter: i64,
    ) -> Result<DatabaseCopy> {
        let catalog = self.database(name).ok_or_else(|| {
            SqlError::new(
                state::INVALID_CATALOG_NAME,
                format!("the backup has no database \"{name}\" at that time"),
            )
        })?;
        if new_name.is_empty() || new_name.contains('\0') || truncated(new_name) != new_name {
            return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, "a database name has 1 to 63 bytes"));
        }
        let mut copy = DatabaseCopy::new(&catalog, entries, new_name, (&target.0, roles), counter, None)?;
        for object in &copy.objects {
            copy.entries.push((key_of(object.id()), encode_object(object).map_err(corrupt)?.into()));
        }
        Ok(copy)
    }
}

impl DatabaseCopy {
    /// Copies the current database of a catalog. A clone has a key already: the OID of its schema `public`.
    pub(crate) fn new(
        catalog: &Catalog,
        entries: &BTreeMap<Bytes, Bytes>,
        name: &str,
        (target, roles): (&Catalog, [&Roles; 2]),
        counter: i64,
        clone_key: Option<ObjectId>,
    ) -> Result<Self> {
        let first = u32::try_from(counter).ok().filter(|counter| *counter < OBJECT_ID_END / 2);
        let first = first.ok_or_else(|| {
            SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, "no OIDs are left for new objects")
        })?;

        let key = catalog.placement_id();
        let numbered = |old_ids: Vec<ObjectId>| {
            let mut copy = Self {
                first: FIRST_ID + first + 1,
                name: name.to_owned(),
                ids: clone_key.map(|new| (key, new)).into_iter().collect(),
                is_clone: clone_key.is_some(),
                ..Self::default()
            };
            old_ids.into_iter().for_each(|id| _ = copy.new_id(id));
            copy.fill(catalog, entries, AccessCopy::new((catalog, roles[0]), (target, roles[1]), key), key);
            copy
        };
        // The first pass finds the old OIDs. Keeping their order keeps ranges and partition bounds valid.
        Ok(numbered(numbered(Vec::new()).ids.into_keys().collect()))
    }

    fn fill(
        &mut self,
        catalog: &Catalog,
        entries: &BTreeMap<Bytes, Bytes>,
        mut access: AccessCopy<'_>,
        key: ObjectId,
    ) {
        let mut objects: Vec<Object> =
            catalog.objects().filter(|object| !object.is_temporary()).cloned().collect();
        if catalog.database.is_none() && catalog.object(PUBLIC).is_none() {
            objects.push(Object::Schema(Arc::new(Schema {
                id: PUBLIC,
                name: "public".to_owned(),
                ..Schema::default()
            })));
        }
        for object in &mut objects {
            access.object(object.id(), self);
            match object {
                Object::Sequence(sequence) => self.copy_counters(sequence.id, entries),
                Object::Table(table) => {
                    let table = Arc::make_mut(table);
                    access.policies(&mut table.security.policies, self);
                    for object in &mut table.statistics_objects {
                        object.owner = access.role(object.owner, self);
                    }
                    table.prune_dependencies();
                }
                _ => {}
            }
        }
        access.database(key, self);
        if let Some(mut store) = catalog.large_objects().cloned() {
            access.all_roles(self);
            self.renumber_keyspace(&mut store.metadata);
            self.renumber_keyspace(&mut store.pages);
            self.plan_rewrite(&store.metadata_table());
            objects.push(store.into_record(self.new_id(key)));
        }
        let records = access.finish(self);

        objects.iter_mut().for_each(|object| self.renumber(object, catalog));
        objects.extend(records);
        self.objects = objects;
    }

    /// Replaces an OID, unless it is built in. One that is derived from another, as for a row type, keeps its highest bits.
    pub(super) fn map(&mut self, id: &mut ObjectId) {
        let old = *id % OBJECT_ID_END;
        if old >= FIRST_ID {
            *id = *id - old + self.new_id(old);
        }
    }

    pub(super) fn map_schema(&mut self, id: &mut ObjectId) {
        if *id == PUBLIC { *id = self.new_id(*id) } else { self.map(id) }
    }

    /// The modifier of a domain is its OID.
    fn map_type(&mut self, id: &mut ObjectId, modifier: &mut i32) {
        self.map(id);
        if let Some(mut domain) = Modifier(*modifier).domain() {
            self.map(&mut domain);
            *modifier = Modifier::of_domain(domain).0;
        }
    }

    fn map_triggers(&mut self, triggers: &mut [Trigger]) {
        for Trigger { id, function, referenced, parent, .. } in triggers {
            [id, function].into_iter().chain(referenced).chain(parent).for_each(|id| self.map(id));
        }
    }

    pub(super) fn new_id(&mut self, old: ObjectId) -> ObjectId {
        let id = self.ids.get(&old).copied().unwrap_or_else(|| self.unused_id());
        self.ids.insert(old, id);
        id
    }

    pub(super) fn unused_id(&mut self) -> ObjectId {
        self.oids += 1;
        self.first + self.oids - 1
    }

    /// The keys of a sequence's counters contain its OID and theirs.
    fn copy_counters(&mut self, sequence: ObjectId, entries: &BTreeMap<Bytes, Bytes>) {
        let (old, new) = (sequences::key_of(sequence), sequences::key_of(self.new_id(sequence)));
        for (key, value) in entries.range(old.clone()..).take_while(|(key, _)| key.starts_with(&old)) {
            let rest = String::from_utf8_lossy(&key[old.len()..]);
            let parts: Vec<String> = rest.split('/').map(|part| self.map_text_id(part)).collect();
            self.entries.push(([&new[..], parts.join("/").as_bytes()].concat().into(), value.clone()));
        }
    }

    /// Maps a text that is an OID, and returns any other as it is.
    fn map_text_id(&mut self, text: &str) -> String {
        let Ok(mut id) = text.parse() else { return text.to_owned() };
        self.map(&mut id);
        id.to_string()
    }

    fn map_dependencies(&mut self, dependencies: Option<&mut Vec<Dependency>>) {
        for Dependency { dependent, object, .. } in dependencies.into_iter().flatten() {
            self.map(object);
            if let Dependent::Check(id)
            | Dependent::Publication(id)
            | Dependent::Trigger(id)
            | Dependent::Policy(id)
            | Dependent::Statistics(id) = dependent
            {
                self.map(id);
            }
        }
    }

    fn renumber(&mut self, object: &mut Object, catalog: &Catalog) {
        object.definitions_mut().into_iter().for_each(|(_, text)| self.map_definition(text, catalog));
        match object {
            Object::Access(_) => {}
            Object::Schema(schema) => {
                let schema = Arc::make_mut(schema);
                self.map_schema(&mut schema.id);
                schema.database = Some(self.name.clone());
            }
            Object::Table(table) => {
                let table = Arc::make_mut(table);
                self.map_table_values(table, catalog);
                self.renumber_table(table);
                if stores_oids(table) {
                    self.plan_rewrite(table);
                }
            }
            Object::View(view) => {
                let view = Arc::make_mut(view);
                self.map_schema(&mut view.schema);
                view.columns.iter_mut().for_each(|(_, ty, modifier)| self.map_type(ty, modifier));
                view.collations.iter_mut().for_each(|(_, id)| self.map(id));
                self.map_triggers(&mut view.triggers);
                view.needs.iter_mut().chain([&mut view.id]).for_each(|id| self.map(id));
                self.map_dependencies(view.dependencies.as_mut());
            }
            Object::Sequence(sequence) => {
                let sequence = Arc::make_mut(sequence);
                self.map_schema(&mut sequence.schema);
                let owner = sequence.owner.as_mut().map(|(table, _)| table);
                let ids = [&mut sequence.id, &mut sequence.changed, &mut sequence.counter];
                ids.into_iter().chain(owner).for_each(|id| self.map(id));
            }
            Object::Collation(collation) => {
                let collation = Arc::make_mut(collation);
                self.map_schema(&mut collation.schema);
                self.map(&mut collation.id);
            }
            Object::Type(definition) => self.renumber_type(Arc::make_mut(definition)),
            Object::Function(routine) => {
                let routine = Arc::make_mut(routine);
                self.map_schema(&mut routine.schema);
                self.map_dependencies(Some(&mut routine.dependencies));
                routine.ids_mut().for_each(|id| self.map(id));
            }
        }
    }

    fn renumber_type(&mut self, definition: &mut UserType) {
        self.map_schema(&mut definition.schema);
        self.map_dependencies(Some(&mut definition.dependencies));
        let (ids, types): (Vec<&mut ObjectId>, Vec<&mut TypeReference>) = match &mut definition.kind {
            TypeKind::Enum => (Vec::new(), Vec::new()),
            TypeKind::Domain(domain) => {
                (domain.checks.iter_mut().map(|check| &mut check.id).collect(), vec![&mut domain.base])
            }
            TypeKind::Composite { relation, attributes } => {
                (vec![relation], attributes.iter_mut().flatten().map(|(_, ty)| ty).collect())
            }
            TypeKind::Range { subtype, multirange, .. } => {
                self.map_schema(&mut multirange.schema);
                (vec![&mut multirange.id, &mut multirange.array_id], vec![subtype])
            }
        };
        ids.into_iter().chain([&mut definition.id, &mut definition.array_id]).for_each(|id| self.map(id));
        for ty in types {
            self.map_type(&mut ty.type_id, &mut ty.modifier.0);
            ty.collation.iter_mut().for_each(|id| self.map(id));
        }
    }

    fn renumber_table(&mut self, table: &mut Table) {
        let related = table.parents.iter_mut().chain(&mut table.of_type).chain(&mut table.clustered_on);
        let policies = table.security.policies.iter_mut().map(|policy| &mut policy.id);
        related.chain(policies).chain(&mut table.disabled_foreign_keys).for_each(|id| self.map(id));
        if let ReplicaIdentity::Index(id) = &mut table.replica_identity {
            self.map(id);
        }
        for membership in &mut table.publications {
            self.map(&mut membership.id);
            self.map(&mut membership.publication);
        }
        self.map_triggers(&mut table.triggers);
        self.map(&mut table.id);
        self.map_schema(&mut table.schema);
        self.map_dependencies(table.dependencies.as_mut());
        for column in &mut table.columns {
            self.map_type(&mut column.type_id, &mut column.modifier);
            column.collation.iter_mut().for_each(|id| self.map(id));
        }
        for index in std::iter::once(&mut table.rows).chain(&mut table.indexes) {
            self.renumber_index(index);
        }
        for object in &mut table.statistics_objects {
            self.map(&mut object.id);
            self.map_schema(&mut object.schema);
        }
        if let Some(statistics) = &mut table.statistics {
            Arc::make_mut(statistics).extended.iter_mut().for_each(|data| self.map(&mut data.object));
        }
        for check in &mut table.checks {
            self.map(&mut check.id);
        }
        for key in &mut table.foreign_keys {
            self.map(&mut key.id);
            self.map(&mut key.to);
            key.parent.iter_mut().for_each(|id| self.map(id));
        }
        table.hidden.iter_mut().flat_map(|hidden| &mut hidden.objects).for_each(|id| self.map(id));
        table.comments.iter_mut().for_each(|(about, _)| self.map(about));
        if self.is_clone {
            table.is_ingested = true;
        } else {
            table.pause_retention();
        }
        if let Some(compression) = table.compression_mut() {
            self.renumber_keyspace(&mut compression.keyspace);
        }
        if let Some(continuous) = &mut table.continuous {
            self.map(&mut continuous.source);
            self.renumber_keyspace(&mut continuous.log);
        }
        if let Some(held) = &mut table.holds {
            held.needs.iter_mut().for_each(|id| self.map(id));
        }
    }

    /// Lets the keyspaces of a table start empty. Its rows and batches are loaded into temporary ones.
    fn plan_rewrite(&mut self, table: &Table) {
        let indexes = std::iter::once(&table.rows).chain(&table.indexes);
        for keyspace in indexes.map(|index| &index.keyspace).chain(table.batch_keyspace()) {
            let Some(at) = self.keyspaces.iter().rposition(|(_, new)| **new == **keyspace) else { continue };
            let (old, new) = self.keyspaces.remove(at);
            if table.indexes.iter().all(|index| index.keyspace != *keyspace) {
                let loaded = format!("sql-{}.{}", table.id, self.unused_id());
                self.loaded_as.insert(keyspace.clone(), loaded.as_str().into());
                self.keyspaces.push((old.clone(), loaded));
            }
            self.rewritten.push((old, new));
        }
    }

    fn renumber_index(&mut self, index: &mut Index) {
        self.map(&mut index.id);
        index.columns.iter_mut().flat_map(|key| &mut key.collation).for_each(|id| self.map(id));
        index.parent.iter_mut().for_each(|id| self.map(id));
        self.renumber_keyspace(&mut index.keyspace);
    }

    /// A keyspace is named `sql-TABLE.NUMBER`, where both are OIDs.
    fn renumber_keyspace(&mut self, keyspace: &mut KeyspaceName) {
        let old = keyspace.to_string();
        let numbers: Vec<String> =
            old.trim_start_matches("sql-").split('.').map(|id| self.map_text_id(id)).collect();
        *keyspace = format!("sql-{}", numbers.join(".")).into();
        self.keyspaces.push((old, keyspace.to_string()));
    }
}
