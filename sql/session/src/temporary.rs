//! Temporary tables and views. Only their session knows them. Their rows are not replicated, and do not count in the commit of a transaction.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use trandb_memory::{Account, Charge, Exhausted, Kind};
use trandb_sql_catalog::definitions::{AtCommit, Catalog, Object, ObjectId, Semantics, TEMPORARY};
use trandb_sql_exec::kv::TemporaryRows;
use trandb_sql_types::data_types::{PinnedTypes, TypeOwner};
use trandb_sql_types::error::{SqlError, state};

/// A definition takes about so many times its encoded size in memory.
const DEFINITION_COPIES: usize = 2;

/// See the [module](self).
pub(crate) struct Temporary {
    objects: Vec<Object>,
    /// The row type of each object, and the types of its columns, which another session may drop.
    types: BTreeMap<ObjectId, (Option<TypeOwner>, PinnedTypes)>,
    /// The size of each definition, and their charge.
    sizes: BTreeMap<ObjectId, usize>,
    charge: Charge,
    /// The number of changes to these objects, which invalidates cached plans.
    changes: u64,
    /// The cached result of [`Self::with`].
    known: Mutex<Option<Arc<Catalog>>>,
    /// The meaning of the functions that have computed the tables' indexes and generated columns, if they may depend on it.
    semantics: Option<Semantics>,
    pub(crate) rows: TemporaryRows,
}

impl Temporary {
    pub(crate) fn new(account: &Account) -> Self {
        let (objects, types, sizes, changes, known) = Default::default();
        Self {
            objects,
            types,
            sizes,
            charge: account.charge(Kind::TemporaryTable),
            changes,
            known,
            semantics: None,
            rows: TemporaryRows::new(account),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.objects.is_empty()
    }

    /// Checks that the session has memory for a further definition.
    pub(crate) fn check_memory(&self) -> Result<(), Exhausted> {
        if self.is_empty() { Ok(()) } else { self.charge.check(self.sizes.values().sum::<usize>() + 1) }
    }

    /// Fails if the database has got a correction since the tables' values were computed.
    pub(crate) fn check_semantics(&self, catalog: &Catalog) -> Result<(), SqlError> {
        if self.semantics.is_none_or(|computed| computed == catalog.semantics()) {
            return Ok(());
        }
        let message = "a temporary table depends on results of functions that an upgrade has corrected";
        Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
            .hint("Run DISCARD TEMP, or connect again."))
    }

    /// Whether a catalog has exactly these objects.
    pub(crate) fn are_all_in(&self, catalog: &Catalog) -> bool {
        catalog.temporary == if self.objects.is_empty() { 0 } else { self.changes }
    }

    /// Returns a catalog extended by these tables.
    pub(crate) fn with(&self, catalog: Arc<Catalog>) -> Arc<Catalog> {
        if self.objects.is_empty() {
            return catalog;
        }
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        match &*known {
            Some(known)
                if (known.version, known.temporary) == (catalog.version, self.changes)
                    && known.has_implied_corrections() == catalog.has_implied_corrections() =>
            {
                known.clone()
            }
            _ => {
                let mut both = (*catalog).clone();
                both.temporary = self.changes;
                self.objects.iter().for_each(|object| both.put(object.clone()));
                known.insert(Arc::new(both)).clone()
            }
        }
    }

    /// Takes over the temporary objects of a committed catalog. Returns the catalog without them.
    pub(crate) fn keep(&mut self, catalog: Arc<Catalog>) -> Arc<Catalog> {
        let found: Vec<Object> = catalog.in_schema(TEMPORARY).cloned().collect();
        if found.is_empty() && self.objects.is_empty() {
            return catalog;
        }
        let types_of = |object: &Object| {
            let columns = object.as_table().into_iter().flat_map(|table| &table.columns);
            let pinned = PinnedTypes::of(columns.filter_map(|column| column.user_type));
            (object.id(), (object.defined_types().first().copied().map(TypeOwner::new), pinned))
        };
        self.types = found.iter().map(types_of).collect();
        self.semantics =
            catalog.has_temporary_dependents().then(|| self.semantics.unwrap_or_else(|| catalog.semantics()));

        let mut others = (*catalog).clone();
        found.iter().for_each(|object| others.remove(object.id()));
        others.temporary = 0;
        let before: BTreeMap<ObjectId, &Object> =
            self.objects.iter().map(|object| (object.id(), object)).collect();
        let size_of = |object: &Object| match self.sizes.get(&object.id()) {
            Some(bytes) if before.get(&object.id()) == Some(&object) => *bytes,
            _ => DEFINITION_COPIES * serde_json::to_vec(object).map_or(0, |encoded| encoded.len()),
        };
        self.sizes = found.iter().map(|object| (object.id(), size_of(object))).collect();
        self.charge.set(self.sizes.values().sum());
        self.objects = found;
        self.changes += 1;
        Arc::new(others)
    }

    /// Applies the `ON COMMIT` actions of the tables.
    pub(crate) fn committed(&mut self) {
        if self.objects.is_empty() {
            return;
        }
        let mut gone: Vec<ObjectId> = Vec::new();
        for object in &self.objects {
            if let Object::Table(table) = object
                && table.at_commit != AtCommit::Keep
            {
                let keyspaces =
                    std::iter::once(&table.rows).chain(&table.indexes).map(|index| &index.keyspace);
                keyspaces.for_each(|keyspace| self.rows.clear(keyspace));
                gone.extend((table.at_commit == AtCommit::Drop).then_some(table.id));
            }
        }
        // Each round drops the dependents of the objects that the previous one dropped.
        let mut found = 0;
        while found < gone.len() {
            found = gone.len();
            self.changes += 1;
            self.objects.retain(|object| {
                let goes = match object {
                    Object::Sequence(sequence) => {
                        sequence.owner.is_some_and(|(owner, _)| gone.contains(&owner))
                    }
                    Object::View(view) => view.needs.iter().any(|id| gone.contains(id)),
                    Object::Table(table) if table.parents.iter().any(|id| gone.contains(id)) => {
                        std::iter::once(&table.rows)
                            .chain(&table.indexes)
                            .for_each(|index| self.rows.clear(&index.keyspace));
                        true
                    }
                    Object::Access(record) => gone.contains(&record.subject()),
                    other => gone.contains(&other.id()),
                };
                if goes && !gone.contains(&object.id()) {
                    gone.push(object.id());
                }
                !goes
            });
            self.types.retain(|id, _| !gone.contains(id));
            self.sizes.retain(|id, _| !gone.contains(id));
            self.charge.set(self.sizes.values().sum());
        }
    }

    /// Discards the rows of a table that was dropped or truncated.
    pub(crate) fn clear(&self, keyspace: &str) {
        self.rows.clear(keyspace);
    }
}
