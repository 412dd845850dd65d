//! The progress of subscriptions. It has keys of its own in the catalog's keyspace, which commit together with the applied rows.

use super::catalog::corrupt;
use super::jobs::read_committed;
use super::{Database, KvTransaction};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use trandb_sql_catalog::catalog::subscriptions::Subscription;
use trandb_sql_catalog::catalog::{Catalog, ObjectId};
use trandb_sql_catalog::store::{CATALOG, Lock, LockMode};
use trandb_sql_types::error::Result;

/// The kind of a subscription's job.
pub const JOB_KIND: &str = "subscription";

/// The first byte of a stored [`Progress`].
const FORMAT: u8 = 1;

const KEYS_AT_ONCE: usize = 1024;

pub fn progress_key(subscription: ObjectId) -> Bytes {
    format!("subscription/{subscription}").into()
}

/// The key of the LSN at which a table was copied. Its value is big-endian.
pub fn copy_key(subscription: ObjectId, table: ObjectId) -> Bytes {
    format!("subscription/{subscription}/{table}").into()
}

/// The position and the statistics of a subscription.
#[derive(Debug, Default, Clone, Serialize, Deserialize)]
pub struct Progress {
    /// Each new worker and each change of the subscription increments it. A worker commits only in its own epoch.
    pub epoch: u64,
    /// All transactions whose commit LSN is lower have been applied.
    pub lsn: u64,
    /// The slot has been used before, so it must not be ahead of `lsn`.
    pub has_used_slot: bool,
    /// The commit LSN at which applying has last failed. Transactions up to it are not grouped.
    pub failed_lsn: u64,
    /// The process ID of the last worker.
    pub pid: i32,
    /// The table whose initial copy is running.
    pub copying: Option<ObjectId>,
    /// When the last processed message was sent, and when it was received.
    pub message_times: Option<(i64, i64)>,
    pub apply_errors: i64,
    pub sync_errors: i64,
    pub last_error: Option<String>,
}

impl Progress {
    fn decode(value: &[u8]) -> Result<Self> {
        match value {
            [FORMAT, record @ ..] => rmp_serde::from_slice(record).map_err(corrupt),
            _ => Err(corrupt("the progress of a subscription has an unknown format")),
        }
    }

    /// Locks it and returns its newest value, which the commit validates. None if the subscription does not exist.
    pub fn lock(store: &mut dyn KvTransaction, id: ObjectId) -> BoxFuture<'_, Result<Option<Self>>> {
        Box::pin(async move {
            let mut values =
                store.lock(&CATALOG.into(), &[progress_key(id)], Lock::Any(LockMode::Exclusive)).await?;
            values.pop().flatten().as_deref().map(Self::decode).transpose()
        })
    }

    pub fn write<'f>(&'f self, store: &'f mut dyn KvTransaction, id: ObjectId) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            let mut value = vec![FORMAT];
            rmp_serde::encode::write_named(&mut value, self).map_err(corrupt)?;
            store.write(&CATALOG.into(), progress_key(id), Some(value.into())).await
        })
    }

    /// Its latest committed value.
    pub(crate) async fn read(database: &dyn Database, id: ObjectId) -> Result<Self> {
        let value = read_committed(database, vec![progress_key(id)]).await?.pop().flatten();
        value.as_deref().map_or_else(|| Ok(Self::default()), Self::decode)
    }
}

/// The commit LSN from which on changes apply to each subscribed table. None until its initial copy has committed.
pub type StartPositions = BTreeMap<ObjectId, Option<u64>>;

pub fn start_positions<'f>(
    database: &'f dyn Database,
    subscription: &'f Subscription,
    catalog: &'f Catalog,
) -> BoxFuture<'f, Result<StartPositions>> {
    Box::pin(async move {
        let tables: Vec<ObjectId> =
            subscription.tables.keys().copied().filter(|id| catalog.table(*id).is_some()).collect();
        let mut positions = StartPositions::new();
        for tables in tables.chunks(KEYS_AT_ONCE) {
            let keys: Vec<Bytes> = tables.iter().map(|table| copy_key(subscription.id, *table)).collect();
            for (table, value) in tables.iter().zip(read_committed(database, keys).await?) {
                let copied = value.as_deref().map(<[u8; 8]>::try_from).transpose().map_err(corrupt)?;
                positions.insert(
                    *table,
                    if subscription.tables[table] { copied.map(u64::from_be_bytes) } else { Some(0) },
                );
            }
        }
        Ok(positions)
    })
}
