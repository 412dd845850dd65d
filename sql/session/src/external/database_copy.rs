//! Copies the catalog of one database under a new name. Every object gets a new OID. Rows contain none, so they are copied as they are.

use super::CatalogSnapshot;
use super::access_copy::AccessCopy;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{
    Dependency, Dependent, FIRST_ID, Index, OBJECT_ID_END, Object, ObjectId, PUBLIC, ReplicaIdentity, Schema,
    Table, Trigger, TypeKind, TypeReference, UserType,
};
use trandb_sql_exec::kv::catalog::{corrupt, key_of};
use trandb_sql_exec::sequences;
use trandb_sql_planner::bind::function_ids;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::truncated;
use trandb_sql_types::types::Modifier;

/// Follows the OID of a sequence in the text of a default.
const REGCLASS: &str = "::regclass";

/// The catalog entries of a copied database.
#[derive(Debug, Default)]
pub struct DatabaseCopy {
    /// The keys and values to write to the catalog's keyspace.
    pub entries: Vec<(Bytes, Bytes)>,
    /// The old and the new name of each keyspace.
    pub keyspaces: Vec<(String, String)>,
    /// The new OID for each old one.
    pub ids: BTreeMap<ObjectId, ObjectId>,
    first: ObjectId,
}

impl CatalogSnapshot {
    /// Copies a database into `target`. `entries` are those that this snapshot was parsed from. The new OIDs follow the value `counter` of
    /// [`OID_COUNTER`](super::OID_COUNTER); their number does not depend on it.
    ///
    /// # Errors
    /// `3D000` if there is no such database, `22023` for an invalid name.
    pub fn copy_database(
        &self,
        entries: &BTreeMap<Bytes, Bytes>,
        (name, new_name): (&str, &str),
        target: &Self,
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
        let first = u32::try_from(counter).ok().filter(|counter| *counter < OBJECT_ID_END / 2);
        let first = first.ok_or_else(|| {
            SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, "no OIDs are left for new objects")
        })?;
        let mut copy = DatabaseCopy { first: FIRST_ID + first + 1, ..DatabaseCopy::default() };

        let mut objects: Vec<Object> =
            catalog.objects().filter(|object| !object.is_temporary()).cloned().collect();
        if catalog.database.is_none() && catalog.object(PUBLIC).is_none() {
            objects.push(Object::Schema(Arc::new(Schema {
                id: PUBLIC,
                name: "public".to_owned(),
                ..Schema::default()
            })));
        }
        // Text refers to relations by number, and must find them numbered.
        let indexes = catalog.tables().flat_map(|table| table.all_indexes()).map(|index| index.id);
        objects.iter().map(Object::id).chain(indexes).for_each(|mut id| copy.map(&mut id));
        let mut access = AccessCopy::new(&catalog, &target.0);
        for object in &mut objects {
            access.object(object.id(), &mut copy);
            match object {
                Object::Sequence(sequence) => copy.copy_counters(sequence.id, entries),
                Object::Table(table) => {
                    let roles = Arc::make_mut(table)
                        .security
                        .policies
                        .iter_mut()
                        .flat_map(|policy| &mut policy.roles);
                    roles.for_each(|role| *role = access.role(*role, &mut copy));
                }
                _ => {}
            }
            copy.renumber(object, new_name);
        }
        objects.extend(access.finish(catalog.find_database(name)?, &mut copy));
        for object in objects {
            copy.entries.push((key_of(object.id()), object.encode().map_err(corrupt)?.into()));
        }
        Ok(copy)
    }
}

impl DatabaseCopy {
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
        let next = self.first + self.ids.len() as ObjectId;
        *self.ids.entry(old).or_insert(next)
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

    fn map_expression(&self, text: &mut String) {
        let parts = text.split_inclusive(REGCLASS).map(|part| {
            let before = part.strip_suffix(REGCLASS).unwrap_or_default();
            let head = before.trim_end_matches(|character: char| character.is_ascii_digit());
            match before[head.len()..].parse().ok().and_then(|id| self.ids.get(&id)) {
                Some(id) => format!("{head}{id}{REGCLASS}"),
                None => part.to_owned(),
            }
        });
        *text = function_ids::renumbered(&parts.collect::<String>(), |id| self.ids.get(&id).copied());
    }

    fn map_dependencies(&mut self, dependencies: Option<&mut Vec<Dependency>>) {
        for Dependency { dependent, object, .. } in dependencies.into_iter().flatten() {
            self.map(object);
            if let Dependent::Check(id) | Dependent::Trigger(id) | Dependent::Policy(id) = dependent {
                self.map(id);
            }
        }
    }

    fn renumber(&mut self, object: &mut Object, database: &str) {
        object.definitions_mut().into_iter().for_each(|(_, text)| self.map_expression(text));
        match object {
            Object::Access(_) => {}
            Object::Schema(schema) => {
                let schema = Arc::make_mut(schema);
                self.map_schema(&mut schema.id);
                schema.database = Some(database.to_owned());
            }
            Object::Table(table) => self.renumber_table(Arc::make_mut(table)),
            Object::View(view) => {
                let view = Arc::make_mut(view);
                self.map_schema(&mut view.schema);
                view.columns.iter_mut().for_each(|(_, ty, modifier)| self.map_type(ty, modifier));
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
        types.into_iter().for_each(|ty| self.map_type(&mut ty.type_id, &mut ty.modifier.0));
    }

    fn renumber_table(&mut self, table: &mut Table) {
        let related = table.parents.iter_mut().chain(&mut table.of_type).chain(&mut table.clustered_on);
        let policies = table.security.policies.iter_mut().map(|policy| &mut policy.id);
        related.chain(policies).chain(&mut table.disabled_foreign_keys).for_each(|id| self.map(id));
        if let ReplicaIdentity::Index(id) = &mut table.replica_identity {
            self.map(id);
        }
        self.map_triggers(&mut table.triggers);
        self.map(&mut table.id);
        self.map_schema(&mut table.schema);
        self.map_dependencies(table.dependencies.as_mut());
        for column in &mut table.columns {
            self.map_type(&mut column.type_id, &mut column.modifier);
        }
        for index in std::iter::once(&mut table.rows).chain(&mut table.indexes) {
            self.renumber_index(index);
        }
        for check in &mut table.checks {
            self.map(&mut check.id);
        }
        for key in &mut table.foreign_keys {
            self.map(&mut key.id);
            self.map(&mut key.to);
            key.parent.iter_mut().for_each(|id| self.map(id));
        }
        table.comments.iter_mut().for_each(|(about, _)| self.map(about));
        table.pause_retention();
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

    fn renumber_index(&mut self, index: &mut Index) {
        self.map(&mut index.id);
        index.parent.iter_mut().for_each(|id| self.map(id));
        self.renumber_keyspace(&mut index.keyspace);
    }

    /// A keyspace is named `sql-TABLE.NUMBER`, where both are OIDs.
    fn renumber_keyspace(&mut self, keyspace: &mut Arc<str>) {
        let old = keyspace.to_string();
        let numbers: Vec<String> =
            old.trim_start_matches("sql-").split('.').map(|id| self.map_text_id(id)).collect();
        *keyspace = format!("sql-{}", numbers.join(".")).into();
        self.keyspaces.push((old, keyspace.to_string()));
    }
}
