//! The weak table locks of one transaction, and the check that no schema change has passed them.

use super::Changes;
use foldhash::fast::FixedState;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, OBJECT_ID_END, Object, ObjectId};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::LockMode;

/// The room for locked tables that a session keeps between transactions.
pub(super) const KEPT_TABLES_MAX: usize = 16;

/// The weak modes, by their discriminants.
const MODES: [LockMode; 3] = [LockMode::AccessShare, LockMode::RowShare, LockMode::RowExclusive];

/// The name of an object for a message, or else its OID.
pub fn name_of(id: ObjectId, catalog: &Catalog) -> String {
    catalog.object(id).and_then(Object::qualified_name).map_or_else(|| id.to_string(), |(_, name)| name)
}

/// The error for a table lock that another transaction has passed.
pub fn lost_table_lock(table: ObjectId, catalog: &Catalog) -> SqlError {
    let message =
        format!("could not serialize access: the lock on table \"{}\" was lost", name_of(table, catalog));
    SqlError::new(state::SERIALIZATION_FAILURE, message)
        .detail("The transaction's node was unreachable when another transaction locked the table.")
}

/// The error for a definition that has changed while a transaction used it.
pub fn changed_definition(id: ObjectId, catalog: &Catalog) -> SqlError {
    let name = name_of(id, catalog);
    let message = format!("could not serialize access due to a concurrent schema change of \"{name}\"");
    SqlError::new(state::SERIALIZATION_FAILURE, message)
}

/// See the [module](self).
#[derive(Default, Clone)]
pub struct WeakLocks {
    /// For each table and mode, the version of the catalog at which the lock was taken. Nothing may depend on its order.
    held: HashMap<ObjectId, [Option<i64>; MODES.len()], FixedState>,
    /// The committed catalog up to which all of them are known to have held.
    catalog: Option<Arc<Catalog>>,
    /// One was taken below cluster version 13, where the steps of an online change wait for no writer.
    pub predates_waits: bool,
    /// Set if the commit validates reads: the tables whose locks a rollback to a savepoint has released.
    validated: Option<BTreeSet<ObjectId>>,
}

impl WeakLocks {
    pub fn is_empty(&self) -> bool {
        self.catalog.is_none()
    }

    /// Whether it has a lock in this mode or a stronger one.
    #[inline]
    pub fn has(&self, table: ObjectId, mode: LockMode) -> bool {
        self.held.get(&table).is_some_and(|versions| versions.iter().skip(mode as usize).any(Option::is_some))
    }

    /// Adds a lock. The others must have followed this catalog.
    pub(super) fn add(&mut self, lock: (ObjectId, LockMode), catalog: &Arc<Catalog>) {
        self.held.entry(lock.0).or_default()[lock.1 as usize] = Some(catalog.version);
        self.catalog.get_or_insert_with(|| catalog.clone());
    }

    pub(super) fn remove(&mut self, lock: (ObjectId, LockMode)) {
        self.held.entry(lock.0).and_modify(|versions| versions[lock.1 as usize] = None);
        self.validated.iter_mut().for_each(|released| _ = released.insert(lock.0));
    }

    #[inline]
    pub(super) fn clear(&mut self) {
        let Self { held, catalog, predates_waits, validated } = self;
        held.clear();
        held.shrink_to(KEPT_TABLES_MAX);
        (*catalog, *predates_waits, *validated) = Default::default();
    }

    /// Sets whether the transaction is serializable and may write.
    pub fn validate_reads(&mut self, is_set: bool) {
        self.validated = is_set.then(|| self.validated.take().unwrap_or_default());
    }

    /// Whether the commit validates reads of a table.
    pub fn validates(&self, table: ObjectId) -> bool {
        let has_read = |released: &BTreeSet<ObjectId>| {
            released.contains(&table) || self.has(table, LockMode::AccessShare)
        };
        self.validated.as_ref().is_some_and(has_read)
    }

    /// Checks the changes up to a later committed catalog. The transaction itself has revoked the weak locks on the tables `revoked`.
    ///
    /// # Errors
    /// `40001` if a lock was revoked, or if a relation has changed without waiting for it.
    pub fn follow(&mut self, now: &Arc<Catalog>, revoked: &BTreeSet<ObjectId>) -> Result<()> {
        let Some(then) = self.catalog.as_deref().filter(|then| then.version < now.version) else {
            return Ok(());
        };
        for table in then.changed_ids(now).into_iter().map(|id| id % OBJECT_ID_END) {
            let mut locks = MODES.into_iter().zip(self.held.get(&table).copied().unwrap_or_default());
            let own = u32::from(revoked.contains(&table));
            if locks.any(|(mode, version)| {
                version.is_some_and(|version| now.revocations_since(then, (table, mode), version) > own)
            }) {
                return Err(lost_table_lock(table, then));
            }
        }

        let mut changes = Changes::between(then, now);
        if self.predates_waits {
            changes.add_hidden_steps(now);
        }
        // The ranges that a commit validates lack the rows of a new partition, and the writes that skip a dropped index.
        let is_passed = |&(table, mode): &(ObjectId, LockMode)| {
            self.has(table, mode) || mode == LockMode::AccessShare && self.validates(table)
        };
        let grown = changes.grown.iter().copied().filter(|table| self.validates(*table));
        if let Some(table) = changes.conflicts().filter(is_passed).map(|(table, _)| table).chain(grown).next()
        {
            return Err(changed_definition(table, then));
        }
        self.catalog = Some(now.clone());
        Ok(())
    }
}
