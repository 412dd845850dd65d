//! Commits and aborts.

use super::KvTransaction;
use crate::database::forwarded::logged_result;
use crate::database::reference::open_windows;
use crate::database::{Database, lost_locks, lsn, translated};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use std::sync::{Arc, OnceLock};
use trandb_api::txn::{CATALOG_LEASE_MS, CatalogLease, CommitOptions};
use trandb_api::{ErrorCode, Timestamp};
use trandb_sql_catalog::definitions::{ObjectId, RoleChange};
use trandb_sql_catalog::store::{Isolation, Lease, Mutation, is_reference};
use trandb_sql_types::error::{Result, SqlError, state};

fn lease_end(verified_at: u64) -> Timestamp {
    Timestamp(verified_at).plus_millis(CATALOG_LEASE_MS)
}

/// Extends the time in which a commit may be decided.
type Extend = Arc<dyn Fn() -> BoxFuture<'static, Result<Timestamp>> + Send + Sync>;

/// When a commit must be decided, and how that is postponed.
struct Deadline {
    end: Timestamp,
    extend: Extend,
}

impl Deadline {
    fn of_catalog(lease: Lease) -> Self {
        let extend = move || (lease.renew)().map(|at| at.map(lease_end)).boxed();
        Self { end: lease_end(lease.verified_at), extend: Arc::new(extend) }
    }

    /// The earlier of a deadline and the end of the write windows of some reference tables, which it opens.
    async fn within_windows(
        other: Option<Self>,
        database: Arc<dyn Database>,
        tables: Vec<ObjectId>,
    ) -> Result<Option<Self>> {
        let Some(end) = open_windows(&*database, &tables).await? else { return Ok(other) };
        let end = other.as_ref().map_or(end, |other| other.end.min(end));
        let shared = Arc::new((other, database, tables));
        let extend = move || {
            let shared = shared.clone();
            async move {
                let (other, database, tables) = &*shared;
                let own = open_windows(&**database, tables).await?.unwrap_or(end);
                match other {
                    Some(other) => Ok(own.min((other.extend)().await?)),
                    None => Ok(own),
                }
            }
            .boxed()
        };
        Ok(Some(Self { end, extend: Arc::new(extend) }))
    }

    /// A lease for the coordinator. If it cannot be renewed, `refusal` gets the reason.
    fn into_lease(self, refusal: Arc<OnceLock<SqlError>>) -> CatalogLease {
        let renew = move || {
            let refusal = refusal.clone();
            (self.extend)().map(move |end| end.map_err(|error| refusal.set(error)).ok()).boxed()
        };
        CatalogLease { end: self.end, renew: Box::new(renew) }
    }
}

impl KvTransaction {
    /// Limits the time in which the commit may be decided.
    pub(crate) fn set_lease(&mut self, lease: Lease) {
        self.lease = Some(lease);
    }

    /// Commits a single write, if the transaction consists of nothing else. Returns false if a key that must be new exists,
    /// and None if the write needs a regular transaction.
    pub(crate) async fn write_autocommit(&mut self, mutation: &Mutation) -> Result<Option<bool>> {
        // A write outside of a transaction has no ID, so the origin of a forwarded statement could not ask for its outcome.
        if self.coordinator.is_some()
            || self.query.is_some()
            || self.begin.read_only
            || self.database.is_forwarded()
            || is_reference(&mutation.keyspace)
        {
            return Ok(None);
        }
        // Only a commit validates the session's advisory and table locks.
        if !self.siblings().is_empty() || mutation.record.is_some() {
            return Ok(None);
        }
        let before = self.lease.as_ref().map(|lease| lease_end(lease.verified_at));
        self.database.write_one(mutation.clone(), before).await
    }

    /// Fails with `40001` if this node knows that the transaction's locks were revoked.
    pub(crate) async fn check_locks(&self) -> Result<()> {
        if self.has_locked && !self.holds_locks(false).await? { Err(lost_locks()) } else { Ok(()) }
    }

    /// Fails with `40001` if this node knows that the commit of a write would fail its validation.
    pub(crate) async fn validate_early(&mut self) -> Result<()> {
        match &mut self.coordinator {
            Some(coordinator) => coordinator.validate_early().await.map_err(translated),
            None => Ok(()),
        }
    }

    /// Checks changes of roles, and makes them depend on the commit. Call it at most once.
    pub(crate) async fn prepare_roles(
        &mut self,
        changes: Vec<RoleChange>,
        catalog_version: i64,
    ) -> Result<()> {
        let txn = self.coordinator().await?.id();
        self.changes_roles = true;
        self.database.change_roles(changes, Some((txn, catalog_version))).await
    }

    /// Makes all writes durable and visible, together.
    pub(crate) async fn commit(&mut self) -> Result<()> {
        let Some(coordinator) = &self.coordinator else { return Ok(()) };
        // Without writes, its keys need validation only if it has relied on their values.
        let relies_on_values = self.has_locked && self.begin.isolation == Isolation::Serializable
            || coordinator.has_reused_values()
            || coordinator.has_predecessors();
        if !self.has_written && !relies_on_values {
            let holds = if self.has_locked { self.holds_locks(true).await } else { Ok(true) };
            self.abort().await;
            return if holds? { Ok(()) } else { Err(lost_locks()) };
        }
        let deadline = match self.prepare_commit().await {
            Ok(deadline) => deadline,
            Err(error) => {
                self.abort().await;
                return Err(error);
            }
        };
        let result = self.commit_coordinator(deadline).await;
        self.leave_session();
        result
    }

    async fn prepare_commit(&mut self) -> Result<Option<Deadline>> {
        let (mut deadline, references) =
            (self.lease.take().map(Deadline::of_catalog), std::mem::take(&mut self.written_references));
        if !references.is_empty() {
            deadline =
                Box::pin(Deadline::within_windows(deadline, self.database.clone(), references)).await?;
        }
        if let count @ 1.. = lsn::timestamps_to_skip(self.logged) {
            self.database.skip_timestamps(count).await?;
        }
        Ok(deadline)
    }

    async fn commit_coordinator(&mut self, deadline: Option<Deadline>) -> Result<()> {
        let Some(mut coordinator) = self.coordinator.take() else { return Ok(()) };
        let result = match self.database.is_forwarded() {
            false => None,
            true if !self.has_written => Some(Bytes::new()),
            true => logged_result(self.forwarded.as_deref())?,
        };
        let refusal = deadline.is_some().then(|| Arc::new(OnceLock::new()));
        let lease = deadline.zip(refusal.clone()).map(|(deadline, refusal)| deadline.into_lease(refusal));
        let options =
            CommitOptions { result, siblings: self.siblings(), lease, changes_roles: self.changes_roles };
        coordinator.commit(options).await.map_err(|error| match error.code {
            ErrorCode::Unavailable => SqlError::new(state::STATEMENT_COMPLETION_UNKNOWN, error.message),
            ErrorCode::Conflict if let Some(refusal) = refusal.as_ref().and_then(|refusal| refusal.get()) => {
                refusal.clone()
            }
            _ => translated(error),
        })
    }

    /// Rolls the transaction back.
    pub async fn abort(&mut self) {
        if let Some(mut coordinator) = self.coordinator.take() {
            coordinator.abort().await;
        }
        self.leave_session();
    }
}
