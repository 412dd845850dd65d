//! Concurrent schema changes.
//!
//! A transaction changes its own copy of the catalog, and locks the objects and names in its [`Footprint`]. Before each statement, it
//! applies its changes to the newest committed catalog. At commit it locks the catalog's version, does so once more, and writes the records.
//!
//! The locks only make conflicting changes wait. They can be lost with a leader, so correctness rests on comparing footprints.

use crate::access::roles::prepare_role_changes;
use crate::errors::{concurrent_change, without_transaction};
use crate::{Open, Session};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Footprint, Resource, TEMPORARY};
use trandb_sql_catalog::store::{CATALOG, Lock, LockMode};
use trandb_sql_exec::kv::catalog::{bump_version, key_of, lock_key, lock_version, write_object};
use trandb_sql_exec::kv::catalog_log::log_change;
use trandb_sql_types::error::Result;

/// The number of locks per request.
const LOCKS_PER_REQUEST: usize = 1024;

impl Open {
    /// Locks resources, except those that an earlier schema change has locked. Returns whether it has requested a lock.
    pub(crate) async fn lock_resources(
        &mut self,
        resources: &BTreeSet<Resource>,
        mode: LockMode,
    ) -> Result<bool> {
        let is_locked = |resource: &Resource| {
            matches!(resource, Resource::Object(id) if self.changed.contains(id))
                || matches!(mode, LockMode::Share) && self.ddl.share_locked.contains(resource)
        };
        let keys: Vec<Bytes> =
            resources.iter().filter(|resource| !is_locked(resource)).map(lock_key).collect();
        for keys in keys.chunks(LOCKS_PER_REQUEST) {
            self.store.lock(&CATALOG.into(), keys, Lock::Any(mode)).await?;
        }
        Ok(!keys.is_empty())
    }
}

impl Session {
    /// Applies the transaction's changes to a committed catalog, if that is newer than their base.
    ///
    /// # Errors
    /// `40001` if they conflict with those of others. Those of [`Self::follow`].
    pub(crate) async fn rebase(&mut self, committed: &Arc<Catalog>) -> Result<()> {
        let Some(open) = self.open.as_mut().filter(|open| open.written_by.version < committed.version) else {
            return Ok(());
        };
        if open.changes_schema() && self.shared.database.compares_footprints() {
            let own = Footprint::of(&open.written_by, &open.catalog, &open.changed);
            if own.conflicts_with(&Footprint::between(&open.written_by, committed)) {
                return Err(concurrent_change());
            }
        }

        let mut merged = Catalog::clone(committed);
        committed.in_schema(TEMPORARY).for_each(|object| merged.remove(object.id()));
        let mut merged = merged.with_temporary_of(&open.catalog);
        // A name may have moved from one object to another.
        open.changed.iter().for_each(|id| merged.remove(*id));
        open.changed
            .iter()
            .filter_map(|id| open.catalog.object(*id))
            .for_each(|object| merged.put(object.clone()));
        if !merged.merge_corrections(&open.changed, &open.written_by, committed) {
            return Err(concurrent_change());
        }
        // It may have computed values with the other meaning of a function.
        if open.changes_schema() && open.catalog.semantics() != merged.semantics() {
            return Err(concurrent_change());
        }
        open.require_complete_log(committed, &merged)?;
        merged.version += i64::from(open.changes_schema());
        self.follow(committed)?;
        self.transaction().catalog = Arc::new(merged);
        Ok(())
    }

    /// Lets a transaction with a catalog of its own see the changes that others have committed.
    pub(crate) async fn follow_other_changes(&mut self) -> Result<()> {
        if self.open.as_ref().is_some_and(|open| open.has_new_catalog && open.begin.at.is_none()) {
            let committed = self.committed_catalog(false).await?;
            Box::pin(self.rebase(&committed)).await?;
        }
        Ok(())
    }

    /// Locks the catalog's version until the transaction ends, and applies the changes to that version.
    pub(crate) async fn lock_catalog(&mut self) -> Result<()> {
        let open = self.open.as_mut().ok_or_else(without_transaction)?;
        let version = lock_version(&mut open.store).await?;
        if version == open.written_by.version {
            return Ok(());
        }
        let committed = self.committed_catalog(true).await?;
        if committed.version != version {
            return Err(concurrent_change());
        }
        self.rebase(&committed).await
    }

    /// Writes the changed records and the next version. The version is locked.
    pub(super) async fn write_catalog(&mut self) -> Result<()> {
        let open = self.open.as_mut().ok_or_else(without_transaction)?;
        prepare_role_changes(open, &self.shared).await?;
        if bump_version(&mut open.store).await? != open.catalog.version {
            return Err(concurrent_change());
        }
        let recorded = Arc::make_mut(&mut open.catalog).record_corrections();
        let mut restricted =
            Arc::make_mut(&mut open.catalog).remove_restricted_values(&open.written_by, &open.changed);
        restricted.retain(|id| !open.changed.contains(id));
        let changed = Vec::from_iter(open.changed.iter().copied().chain(recorded).chain(restricted));
        // A record may be newer than the snapshot, and only a locked key may then be written.
        if open.store.has_single_snapshot() {
            for keys in Vec::from_iter(changed.iter().copied().map(key_of)).chunks(LOCKS_PER_REQUEST) {
                open.store.lock(&CATALOG.into(), keys, Lock::Any(LockMode::Exclusive)).await?;
            }
        }
        for &id in &changed {
            let object = open.catalog.object(id).cloned();
            if object.is_some() || open.written_by.object(id).is_some() {
                write_object(&mut open.store, id, object.as_ref()).await?;
            }
        }
        let tagged = log_change(&mut open.store, &*self.shared.database, &open.written_by, changed).await?;
        Arc::make_mut(&mut open.catalog).tagged = tagged;
        Ok(())
    }
}
