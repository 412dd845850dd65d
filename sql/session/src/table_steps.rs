//! The steps of a schema change that are transactions of their own, before or after the client's.

use super::Session;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_catalog::catalog::{Catalog, Object, ObjectId, Resource, Table};
use trandb_sql_catalog::store::{Begin, CATALOG, Isolation, Lock, LockMode};
use trandb_sql_exec::kv::KvTransaction;
use trandb_sql_exec::kv::catalog::{VERSION, bump_version, lock_key, write_object};
use trandb_sql_types::error::{Result, SqlError, state};

/// How long a step waits for a lock before it looks for a cancellation. So a cancelled statement can usually still clean up.
const LOCK_WAIT: Duration = Duration::from_secs(1);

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

    /// Locks the table before the version, as every schema change does.
    async fn next_version(
        &self,
        store: &mut dyn KvTransaction,
        table: ObjectId,
        may_give_up: bool,
    ) -> Result<i64> {
        for key in [lock_key(&Resource::Object(table)), Bytes::from_static(VERSION)] {
            let (keys, lock) = ([key], Lock::Any(LockMode::Exclusive));
            while store.try_lock(&CATALOG.into(), &keys, lock, LOCK_WAIT).await?.is_none() {
                let wanted = self.go_on().await;
                if may_give_up {
                    wanted?;
                }
            }
        }
        bump_version(store).await
    }

    /// If another change of the catalog comes first, the step begins again.
    pub(super) async fn take_step(
        &self,
        id: ObjectId,
        change: &(dyn Fn(&Catalog) -> Option<Object> + Send + Sync),
        may_give_up: bool,
    ) -> Result<()> {
        let database = &self.shared.database;
        loop {
            let catalog = self.shared.catalog(true).await?;
            let Some(object) = change(&catalog) else { return Ok(()) };
            let mut store =
                database.begin(Begin { isolation: Isolation::RepeatableRead, ..Begin::default() }).await?;
            let written = match self.next_version(&mut *store, id, may_give_up).await {
                Ok(version) if version != catalog.version + 1 => {
                    Err(SqlError::new(state::SERIALIZATION_FAILURE, "the catalog has changed"))
                }
                Ok(version) => write_object(&mut *store, id, Some(&object)).await.map(|()| version),
                Err(error) => Err(error),
            };
            let done = match written {
                Ok(version) => store.commit().await.map(|()| version),
                Err(error) => {
                    store.abort().await;
                    Err(error)
                }
            };
            match done {
                Ok(version) => {
                    let mut newer = (*catalog).clone();
                    newer.put(object);
                    newer.version = version;
                    self.shared.changed(Arc::new(newer));
                    return Ok(());
                }
                Err(error) if error.is_retryable() || error.is_open() => {}
                Err(error) => return Err(error),
            }
        }
    }
}
