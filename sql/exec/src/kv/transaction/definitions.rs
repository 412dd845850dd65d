//! Enforces that no statement reads a snapshot or a locked row with a definition that was not in force for it.
//!
//! Table locks keep most changes away from a running statement. Every other change is announced before it commits. So a read needs no
//! further request while the node's catalog is that of the statement, and has no announcement.

use super::SqlTransaction;
use crate::kv::catalog::{load, read_version};
use crate::locks::{Changes, changed_definition};
use std::sync::Arc;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::definitions::{AccessData, Catalog, ObjectId};
use trandb_sql_catalog::privileges::{Authority, User};
use trandb_sql_catalog::store::{Begin, CATALOG, ReadAt, ReadMode, ReadScope};
use trandb_sql_types::error::{Result, SqlError, SqlReason, state};
use trandb_sql_types::parse::ast::LockMode;

/// The definitions that a statement was planned with.
#[derive(Clone)]
pub struct Definitions {
    /// The committed catalog.
    pub catalog: Arc<Catalog>,
    /// The cluster's users.
    users: Arc<Authority>,
    /// The relations and routines that the statement uses.
    objects: Arc<[ObjectId]>,
    fits_snapshot: bool,
    /// The definitions fit the latest rows up to this version of the catalog.
    fits_version: i64,
}

impl Definitions {
    #[inline]
    pub fn new(catalog: Arc<Catalog>, users: Arc<Authority>, objects: Arc<[ObjectId]>) -> Self {
        Self { fits_version: catalog.version, catalog, users, objects, fits_snapshot: false }
    }

    /// Fails if a role has lost a membership or an attribute before a later snapshot.
    fn require_roles(&self, now: &Catalog, users: &Authority) -> Result<()> {
        let then = &*self.catalog;
        let has_lost_role = |(name, old): (&String, &User)| {
            users.roles().users.get(name).is_some_and(|new| !old.roles.is_subset(&new.roles))
        };
        let is_altered = |id: ObjectId| match (then.access_data(id), now.access_data(id)) {
            (Some(AccessData::Role(old)), Some(AccessData::Role(new))) => old != new,
            _ => false,
        };
        if now.version > then.version
            && (then.changed_ids(now).into_iter().any(is_altered)
                || !std::ptr::eq(&*self.users, users) && self.users.roles().users.iter().any(has_lost_role))
        {
            let message = "could not serialize access due to a concurrent change of roles";
            return Err(
                SqlError::new(state::SERIALIZATION_FAILURE, message).because(SqlReason::OutdatedDefinition)
            );
        }
        Ok(())
    }

    fn require_in_force(&self, now: &Catalog, is_snapshot: bool) -> Result<()> {
        let then = &*self.catalog;
        if now.version <= then.version {
            return Ok(());
        }
        // A change that has revoked the statement's lock can commit at any moment.
        let is_revoked = |id: &ObjectId| now.revocations_since(then, (*id, LockMode::AccessShare), 0) > 0;
        let revoked = self.objects.iter().copied().filter(|_| !is_snapshot).find(is_revoked);
        match revoked.or_else(|| Changes::between(then, now).outdated(&self.objects, is_snapshot)) {
            Some(id) => Err(changed_definition(id, then).because(SqlReason::OutdatedDefinition)),
            None => Ok(()),
        }
    }
}

impl SqlTransaction {
    /// Follows every read of a keyspace, and every lock that returns a row.
    pub(super) async fn check_read(&mut self, keyspace: &str, mode: ReadMode) -> Result<()> {
        if keyspace == CATALOG || self.destinations.is_private(keyspace) {
            return Ok(());
        }
        self.check_definitions(mode).await
    }

    /// Whether [`Self::check_definitions`] passes without a request.
    #[inline]
    pub(super) fn are_definitions_current(&self, mode: ReadMode) -> bool {
        let (Some(own), Some(resources)) = (&self.views.current.definitions, &self.destinations.resources)
        else {
            return true;
        };
        let is_snapshot = mode.is_at_snapshot() || self.has_single_snapshot();
        let version = if is_snapshot { own.catalog.version } else { own.fits_version };
        is_snapshot && own.fits_snapshot
            || resources.is_current(version)
            || is_planted(Planted::DefinitionsUnchecked)
    }

    /// Checks the statement's definitions against rows that were just read in this mode.
    ///
    /// # Errors
    /// `40001` with [`SqlReason::OutdatedDefinition`].
    pub async fn check_definitions(&mut self, mode: ReadMode) -> Result<()> {
        let is_snapshot = mode.is_at_snapshot() || self.has_single_snapshot();
        let (Some(own), Some(resources), false) = (
            &self.views.current.definitions,
            &self.destinations.resources,
            self.are_definitions_current(mode),
        ) else {
            return Ok(());
        };
        let (mut own, resources) = (own.clone(), resources.clone());
        if is_snapshot {
            let now = Box::pin(self.catalog_of_snapshot(&own.catalog)).await?;
            own.require_in_force(&now, true)?;
            own.require_roles(&now, &resources.database().authority())?;
            own.fits_snapshot = true;
        } else if let now = resources.current_catalog().await?
            && now.version > own.fits_version
        {
            own.require_in_force(&now, false)?;
            own.fits_version = now.version;
        }
        self.views.current.definitions = Some(own);
        Ok(())
    }

    /// The catalog at the statement's snapshot, or `planned` if that is no older.
    async fn catalog_of_snapshot(&mut self, planned: &Arc<Catalog>) -> Result<Arc<Catalog>> {
        if let Some(known) = &self.views.current.snapshot_catalog {
            return Ok(known.clone());
        }
        let at = self.statement_snapshot().await?;
        let mut catalog = planned.clone();
        if let Some(resources) = &self.destinations.resources
            && !resources.was_current_at(planned.version, at)
        {
            let (at, read_scope) = (Some(ReadAt::Snapshot(at)), Some(ReadScope::More));
            let mut store = resources
                .database()
                .begin(Begin { read_only: true, read_scope, at, ..Begin::default() })
                .await?;
            let loaded = async {
                if read_version(&mut store).await? > planned.version {
                    catalog = Arc::new(load(&mut store, planned).await?);
                }
                Ok(())
            };
            let loaded: Result<()> = loaded.await;
            store.abort().await;
            loaded?;
        }
        Ok(self.views.current.snapshot_catalog.insert(catalog).clone())
    }
}
