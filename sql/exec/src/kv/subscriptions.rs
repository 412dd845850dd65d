//! The progress of subscriptions. It has keys of its own in the catalog's keyspace, which commit together with the applied rows.

use super::catalog::corrupt;
use super::jobs::read_committed;
use super::{Database, SqlTransaction};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;
use trandb_sql_catalog::definitions::subscriptions::Subscription;
use trandb_sql_catalog::definitions::{Catalog, ObjectId};
use trandb_sql_catalog::store::{CATALOG, Lock, LockMode};
use trandb_sql_types::error::Result;

/// The kind of a subscription's job.
pub const JOB_KIND: &str = "subscription";

/// The first byte of a stored [`Progress`].
const FORMAT: u8 = 1;

const KEYS_PER_REQUEST: usize = 1024;

/// The range with the keys of all subscriptions.
pub const PROGRESS_KEYS: Range<Bytes> =
    Bytes::from_static(b"subscription/")..Bytes::from_static(b"subscription0");

/// Asks another server for the OIDs and slots of its database's subscriptions.
pub const SUBSCRIBED_SLOTS: &str = "SELECT s.oid, subslotname FROM pg_catalog.pg_subscription s \
    JOIN pg_catalog.pg_database d ON d.oid = subdbid WHERE datname = pg_catalog.current_database()";

/// The origin of the transactions that the subscription with this OID applies.
pub fn origin_name(subscription: impl std::fmt::Display) -> String {
    format!("pg_{subscription}")
}

pub fn progress_key(subscription: ObjectId) -> Bytes {
    format!("subscription/{subscription}").into()
}

/// The key of the LSN at which a table was copied. Its value is big-endian.
pub fn copy_key(subscription: ObjectId, table: ObjectId) -> Bytes {
    format!("subscription/{subscription}/{table}").into()
}

/// The log of a publisher, within which LSNs can be compared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// The publisher's system identifier.
    pub system: String,
    pub number: u32,
}

/// A transaction of the publisher, by its commit LSN and time. The default says that there was none.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedCommit {
    pub lsn: u64,
    pub time: i64,
}

impl AppliedCommit {
    /// Stands for the unknown transactions before a position. They were sent by another slot, or for other publications.
    pub fn unknown_before(lsn: u64) -> Self {
        Self { lsn, time: 0 }
    }

    pub fn is_unknown(self) -> bool {
        self.time == 0
    }

    /// TranDB's commit times are whole milliseconds, and PostgreSQL keeps the time of a transaction that it applies.
    pub fn may_be_of_trandb(self) -> bool {
        !self.is_unknown() && self.time % 1000 == 0
    }
}

/// A commit time of this database that has arrived from the publisher. That may be a coincidence, so the subscription passes it on again
/// and counts its returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RingProbe {
    pub time: i64,
    /// The commits of the worker that have included a transaction with that time.
    pub arrivals: u32,
    /// The position after the last of them, and when it was made.
    pub lsn: u64,
    pub arrived_at: i64,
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
    /// The log that `lsn` belongs to. This field and the following ones are absent below cluster version 12.
    #[serde(default)]
    pub timeline: Option<Timeline>,
    /// The slot has sent no other transaction between this one and `lsn`. None if that is unknown.
    #[serde(default)]
    pub last_commit: Option<AppliedCommit>,
    /// It has found a gap, and waits for an operator.
    #[serde(default)]
    pub is_stopped: bool,
    /// The position at which it disables itself.
    #[serde(default)]
    pub disable_at_lsn: Option<u64>,
    /// When the publisher was started, as of the last connection.
    #[serde(default)]
    pub publisher_started: Option<String>,
    /// The commit LSN of the last transaction that was refused because it came from this database.
    #[serde(default)]
    pub returned_lsn: u64,
    #[serde(default)]
    pub probe: Option<RingProbe>,
}

impl Progress {
    /// Whether it has reached [`Self::disable_at_lsn`].
    pub fn is_due_to_disable(&self) -> bool {
        self.disable_at_lsn.is_some_and(|lsn| lsn <= self.lsn)
    }

    pub fn decode(value: &[u8]) -> Result<Self> {
        match value {
            [FORMAT, record @ ..] => rmp_serde::from_slice(record).map_err(corrupt),
            _ => Err(corrupt("the progress of a subscription has an unknown format")),
        }
    }

    /// Locks it and returns its newest value, which the commit validates. None if the subscription does not exist.
    pub fn lock(store: &mut SqlTransaction, id: ObjectId) -> BoxFuture<'_, Result<Option<Self>>> {
        Box::pin(async move {
            let mut values =
                store.lock(&CATALOG.into(), &[progress_key(id)], Lock::Any(LockMode::Exclusive)).await?;
            values.pop().flatten().as_deref().map(Self::decode).transpose()
        })
    }

    pub fn write<'f>(&'f self, store: &'f mut SqlTransaction, id: ObjectId) -> BoxFuture<'f, Result<()>> {
        Box::pin(async move {
            let mut value = vec![FORMAT];
            rmp_serde::encode::write_named(&mut value, self).map_err(corrupt)?;
            store.write(&CATALOG.into(), progress_key(id), Some(value.into())).await
        })
    }

    /// Its latest committed value.
    pub async fn read(database: &dyn Database, id: ObjectId) -> Result<Self> {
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
        for tables in tables.chunks(KEYS_PER_REQUEST) {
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
