//! Catalog steps: changes of the catalog that commit in transactions of their own, beside the client's.

use crate::errors::{check_cancelled, concurrent_change};
use crate::{Session, Shared};
use bytes::Bytes;
use futures_util::future::{Either, select};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use trandb_sql_catalog::definitions::{Catalog, Object, ObjectId, Resource, Table};
use trandb_sql_catalog::store::{Begin, CATALOG, Isolation, Lock, LockMode, TransactionList};
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_exec::kv::catalog::{VERSION, bump_version, lock_key, write_object};
use trandb_sql_exec::kv::catalog_log::log_change;
use trandb_sql_types::error::{Result, SqlError, state};

/// How long a step waits for a lock before it looks for a cancellation.
const LOCK_WAIT: Duration = Duration::from_secs(1);

/// A waiter loses its place in the queue when its wait ends, so the waits for the catalog's version grow up to this.
const VERSION_WAIT_MAX: Duration = Duration::from_secs(8);

/// The attempts of a step with [`RetryPolicy::Brief`].
const BRIEF_ATTEMPTS: usize = 4;

/// How often a waiting schema change checks for cancellation, in microseconds.
const CANCEL_CHECK_MICROS: u64 = 200_000;

/// Records to store, or to remove.
pub(crate) type Records = Vec<(ObjectId, Option<Object>)>;

/// How long a step tries.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetryPolicy {
    UntilCancelled,
    /// For a few seconds, even if the statement is cancelled. It is for cleaning up, which others do if it fails.
    Brief,
}

/// The lock that every change of an object's record takes.
pub(super) fn record_lock(id: ObjectId) -> Option<(Bytes, LockMode)> {
    Some((lock_key(&Resource::Object(id)), LockMode::Exclusive))
}

/// The parts of a session that a step needs.
#[derive(Clone, Copy)]
pub struct CatalogSteps<'a> {
    pub shared: &'a Shared,
    is_cancelled: &'a AtomicBool,
    /// The transactions that wait with the session's, for the detection of deadlocks.
    pub siblings: &'a TransactionList,
    /// The session builds the hidden objects of another session's statement.
    is_builder: bool,
}

impl<'a> CatalogSteps<'a> {
    pub fn of(session: &'a Session) -> Self {
        Self {
            shared: &session.shared,
            is_cancelled: &session.is_cancelled,
            siblings: session.building_for.as_ref().unwrap_or(&session.locks.transactions),
            is_builder: session.building_for.is_some(),
        }
    }

    pub fn check_cancelled(self) -> Result<()> {
        check_cancelled(self.is_cancelled)
    }

    /// Changes a table's definition.
    ///
    /// # Errors
    /// `57014` if the statement is cancelled while another transaction is changing the table.
    pub(super) async fn change_table(
        self,
        id: ObjectId,
        change: impl Fn(&mut Table) + Send + Sync,
    ) -> Result<()> {
        self.change_record(id, |catalog| {
            let mut table = Table::clone(catalog.table(id)?);
            change(&mut table);
            Some(table_record(table))
        })
        .await
    }

    /// Stores the record that `change` returns for the newest catalog, if any.
    pub(crate) async fn change_record(
        self,
        id: ObjectId,
        change: impl Fn(&Catalog) -> Option<Object> + Send + Sync,
    ) -> Result<()> {
        if change(&*self.shared.catalog(true).await?).is_none() {
            return Ok(());
        }
        // The statement that a builder works for has locked the table.
        let lock = record_lock(id).filter(|_| !self.is_builder);
        let records = |catalog: &Catalog| Vec::from_iter(change(catalog).map(|object| (id, Some(object))));
        self.take_step(lock, &records, RetryPolicy::UntilCancelled).await
    }

    /// Locks a key before the version, as every schema change does. Returns the catalog, which no other transaction can then change.
    async fn lock_for_step(
        self,
        store: &mut SqlTransaction,
        lock: Option<(Bytes, LockMode)>,
        retry: RetryPolicy,
    ) -> Result<Arc<Catalog>> {
        let version = ((Bytes::from_static(VERSION), LockMode::Exclusive), VERSION_WAIT_MAX);
        for ((key, mode), wait_max) in lock.map(|lock| (lock, LOCK_WAIT)).into_iter().chain([version]) {
            let (keys, mut wait) = ([key], LOCK_WAIT);
            while store.try_lock(&CATALOG.into(), &keys, Lock::Any(mode), wait).await?.is_none() {
                match retry {
                    RetryPolicy::UntilCancelled => self.check_cancelled()?,
                    RetryPolicy::Brief if wait < wait_max => {}
                    RetryPolicy::Brief => {
                        return Err(SqlError::new(state::LOCK_NOT_AVAILABLE, "the catalog is locked"));
                    }
                }
                wait = wait_max.min(2 * wait);
            }
        }
        self.catalog_before_bump(store).await
    }

    /// Begins the transaction of a step. At this level, its lock on the version succeeds after other schema changes.
    pub async fn begin_step(self) -> Result<Box<SqlTransaction>> {
        let begin = Begin { isolation: Isolation::ReadCommitted, ..Begin::default() };
        self.shared.database.begin(begin).await
    }

    /// Writes the next version, and returns the catalog that it follows.
    ///
    /// # Errors
    /// `40001` if the lock on the version was lost.
    pub async fn catalog_before_bump(self, store: &mut SqlTransaction) -> Result<Arc<Catalog>> {
        let version = bump_version(store).await? - 1;
        let mut catalog = self.shared.copy().catalog.clone();
        if catalog.version != version {
            catalog = self.shared.catalog(true).await?;
        }
        if catalog.version == version { Ok(catalog) } else { Err(concurrent_change()) }
    }

    /// The change is computed while the step holds the lock on the version, so other schema changes cannot starve it.
    /// It is computed again after a conflict or an unknown outcome.
    pub(super) async fn take_step(
        self,
        lock: Option<(Bytes, LockMode)>,
        change: &(dyn Fn(&Catalog) -> Records + Send + Sync),
        retry: RetryPolicy,
    ) -> Result<()> {
        for attempt in 1.. {
            match self.try_step(lock.clone(), change, retry).await {
                Err(error) if is_transient(&error) => match retry {
                    RetryPolicy::UntilCancelled => self.check_cancelled()?,
                    RetryPolicy::Brief if attempt < BRIEF_ATTEMPTS => {}
                    RetryPolicy::Brief => return Err(concurrent_change()),
                },
                result => return result,
            }
        }
        Ok(())
    }

    async fn try_step(
        self,
        lock: Option<(Bytes, LockMode)>,
        change: &(dyn Fn(&Catalog) -> Records + Send + Sync),
        retry: RetryPolicy,
    ) -> Result<()> {
        let mut store = self.begin_step().await?;
        store.join_session(self.siblings);
        let written = async {
            let catalog = self.lock_for_step(&mut store, lock, retry).await?;
            let records = change(&catalog);
            if records.is_empty() {
                return Ok(None);
            }
            let (mut newer, mut ids) = (Catalog::clone(&catalog), Vec::new());
            for (id, object) in records {
                ids.push(id);
                match object {
                    Some(object) => newer.put(object),
                    None => newer.remove(id),
                }
            }
            ids.extend(newer.record_corrections());
            for &id in &ids {
                write_object(&mut store, id, newer.object(id)).await?;
            }
            let tagged = log_change(&mut store, &*self.shared.database, &catalog, ids).await?;
            (newer.version, newer.tagged) = (catalog.version + 1, tagged);
            Ok::<_, SqlError>(Some(newer))
        }
        .await;
        match written {
            Ok(Some(newer)) => {
                store.leave_session();
                store.commit().await.map(|()| self.shared.changed(Arc::new(newer)))
            }
            other => {
                store.abort().await;
                other.map(drop)
            }
        }
    }

    /// Waits until no transaction can commit by an older catalog any more.
    ///
    /// # Errors
    /// `57014` if the statement is cancelled.
    pub async fn wait_for_commits(self) -> Result<()> {
        let database = &self.shared.database;
        let mut commits = database.wait_for_commits();
        while let Either::Right(_) = select(&mut commits, database.sleep(CANCEL_CHECK_MICROS)).await {
            self.check_cancelled()?;
        }
        Ok(())
    }
}

pub(super) fn table_record(mut table: Table) -> Object {
    table.prune_dependencies();
    Object::Table(Arc::new(table))
}

/// Whether a step or a builder repeats its transaction. It does not after a deadlock, which can involve only its own statement's locks.
pub(crate) fn is_transient(error: &SqlError) -> bool {
    error.state() == state::SERIALIZATION_FAILURE || error.is_open()
}
