//! The steps of a schema change that are transactions of their own, before or after the client's.

use super::Session;
use super::catalog_changes::concurrent_change;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_catalog::catalog::{Catalog, Object, ObjectId, Resource, Table};
use trandb_sql_catalog::store::{Begin, CATALOG, Isolation, Lock, LockMode};
use trandb_sql_exec::kv::KvTransaction;
use trandb_sql_exec::kv::catalog::{VERSION, bump_version, lock_key, write_object};
use trandb_sql_exec::kv::catalog_log::log_change;
use trandb_sql_types::error::{Result, SqlError};

/// How long a step waits for a lock before it looks for a cancellation. So a cancelled statement can usually still clean up.
const LOCK_WAIT: Duration = Duration::from_secs(1);

/// A waiter loses its place in the queue when its wait ends, so the waits for the catalog's version grow up to this.
const VERSION_WAIT_MAX: Duration = Duration::from_secs(8);

impl Session {
    /// Changes a table's definition.
    ///
    /// # Errors
    /// `57014` if the statement is cancelled while another transaction is changing the table.
    pub(super) async fn change_table(
        &self,
        id: ObjectId,
        change: impl Fn(&mut Table) + Send + Sync,
    ) -> Result<()> {
        self.change_record(id, |catalog| self.changed_table(catalog, id, &change)).await
    }

    /// The same for a change that no other session would make up for. It cannot be cancelled.
    pub(super) async fn repair_table(
        &self,
        id: ObjectId,
        change: impl Fn(&mut Table) + Send + Sync,
    ) -> Result<()> {
        self.take_step(id, &|catalog| self.changed_table(catalog, id, &change), false).await
    }

    /// Stores the record that `change` returns for the newest catalog, if any.
    pub(super) async fn change_record(
        &self,
        id: ObjectId,
        change: impl Fn(&Catalog) -> Option<Object> + Send + Sync,
    ) -> Result<()> {
        self.take_step(id, &change, true).await
    }

    fn changed_table(&self, catalog: &Catalog, id: ObjectId, change: &impl Fn(&mut Table)) -> Option<Object> {
        let mut table = Table::clone(catalog.table(id)?);
        change(&mut table);
        table.prune_dependencies();
        if !self.shared.database.is_upgraded() {
            table.dependencies = None;
        }
        Some(Object::Table(Arc::new(table)))
    }

    /// Locks the table before the version, as every schema change does. Returns the catalog, which no other transaction can then change.
    async fn lock_for_step(
        &self,
        store: &mut dyn KvTransaction,
        table: ObjectId,
        may_give_up: bool,
    ) -> Result<Arc<Catalog>> {
        let (keyspace, lock) = (CATALOG.into(), Lock::Any(LockMode::Exclusive));
        let table_key = lock_key(&Resource::Object(table));
        for (key, wait_max) in [(table_key, LOCK_WAIT), (Bytes::from_static(VERSION), VERSION_WAIT_MAX)] {
            let (keys, mut wait) = ([key], LOCK_WAIT);
            while store.try_lock(&keyspace, &keys, lock, wait).await?.is_none() {
                let wanted = self.go_on().await;
                if may_give_up {
                    wanted?;
                }
                wait = wait_max.min(2 * wait);
            }
        }
        self.catalog_before_bump(store).await
    }

    /// Begins the transaction of a step. At this level, its lock on the version succeeds after other schema changes.
    pub(super) async fn begin_step(&self) -> Result<Box<dyn KvTransaction>> {
        let begin = Begin { isolation: Isolation::ReadCommitted, ..Begin::default() };
        let mut store = self.shared.database.begin(begin).await?;
        match store.begin_statement().await {
            Ok(()) => Ok(store),
            Err(error) => {
                store.abort().await;
                Err(error)
            }
        }
    }

    /// Writes the next version, and returns the catalog that it follows.
    ///
    /// # Errors
    /// `40001` if the lock on the version was lost.
    pub(super) async fn catalog_before_bump(&self, store: &mut dyn KvTransaction) -> Result<Arc<Catalog>> {
        let version = bump_version(store).await? - 1;
        let mut catalog = self.shared.copy().catalog.clone();
        if catalog.version != version {
            catalog = self.shared.catalog(true).await?;
        }
        if catalog.version == version { Ok(catalog) } else { Err(concurrent_change()) }
    }

    /// The change is computed while the step holds the lock on the version, so other schema changes cannot starve it.
    pub(super) async fn take_step(
        &self,
        id: ObjectId,
        change: &(dyn Fn(&Catalog) -> Option<Object> + Send + Sync),
        may_give_up: bool,
    ) -> Result<()> {
        loop {
            if change(&*self.shared.catalog(true).await?).is_none() {
                return Ok(());
            }
            let mut store = self.begin_step().await?;
            let written = async {
                let catalog = self.lock_for_step(&mut *store, id, may_give_up).await?;
                let Some(object) = change(&catalog) else { return Ok(None) };
                write_object(&mut *store, id, Some(&object)).await?;
                let tagged = log_change(&mut *store, &*self.shared.database, &catalog, vec![id]).await?;
                Ok::<_, SqlError>(Some((catalog, object, tagged)))
            }
            .await;
            let done = match written {
                Ok(Some(_)) => store.commit().await.and(written),
                _ => {
                    store.abort().await;
                    written
                }
            };
            match done {
                Ok(None) => return Ok(()),
                Ok(Some((catalog, object, tagged))) => {
                    let mut newer = (*catalog).clone();
                    newer.put(object);
                    (newer.version, newer.tagged) = (catalog.version + 1, tagged);
                    self.shared.changed(Arc::new(newer));
                    return Ok(());
                }
                Err(error) if error.is_retryable() || error.is_open() => {}
                Err(error) => return Err(error),
            }
        }
    }
}
