//! Replication slots, and the history that they hold. A position is a timestamp of the cluster, and a keyspace is given by its number.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::ops::Range;
use std::sync::Arc;
use trandb_sql_types::error::Result;

/// The only output plugin.
pub const PLUGIN: &str = "pgoutput";

/// How far the consumer of a slot is.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// It needs no transaction up to this position.
    pub confirmed: u64,
    /// It was sent no transaction after this position and up to `confirmed`.
    pub restart: u64,
    /// The LSNs that were sent, written, flushed and applied, while the slot is streamed.
    pub stream: Option<[u64; 4]>,
    pub transactions: u64,
    pub bytes: u64,
    /// The last transaction that a PostgreSQL subscriber has confirmed.
    pub recorded: Option<u64>,
    /// An operator has advanced it since, which accepts any gap.
    pub is_advanced: bool,
    /// A PostgreSQL subscriber has streamed it.
    pub has_subscriber: bool,
}

impl Progress {
    /// Moves it forward. No transaction after `last_sent` was sent.
    pub fn confirm(&mut self, position: u64, last_sent: u64) {
        self.confirmed = self.confirmed.max(position);
        self.restart = self.restart.max(last_sent.min(self.confirmed));
    }
}

#[derive(Debug, Clone)]
pub struct Slot {
    pub name: String,
    /// The key of its database's record.
    pub database: u32,
    pub is_temporary: bool,
    pub active_pid: Option<i32>,
    /// Its history is no longer held.
    pub is_lost: bool,
    pub progress: Progress,
}

/// Whether PostgreSQL has named a slot for the initial copy of a table.
pub fn is_table_copy(slot: &str) -> bool {
    let is_number = |text: &str| text.parse::<u64>().is_ok();
    matches!(slot.split('_').collect::<Vec<_>>()[..], ["pg", subscription, "sync", table, system] if [subscription, table, system].into_iter().all(is_number))
}

/// The last transactions that the consumers of a database have confirmed, also through slots that were dropped.
#[derive(Debug, Default, Clone, Copy)]
pub struct Consumed {
    pub by_any: u64,
    /// By a PostgreSQL subscriber that is not connected, and whose subscription may be gone.
    pub by_absent_subscriber: u64,
}

#[derive(Debug)]
pub struct NewSlot {
    pub database: u32,
    pub is_temporary: bool,
    /// The slot whose position it starts at. None starts now.
    pub copy_of: Option<String>,
}

/// A slot that a session uses. Its progress is stored in the background, and dropping it releases the slot.
pub trait OwnedSlot: Send + Sync {
    /// With the latest progress.
    fn slot(&self) -> Slot;
    /// Fails once the slot has been invalidated, or taken by another session.
    fn set_progress(&self, progress: Progress) -> Result<()>;
    /// Stores the progress now.
    fn save(&self) -> BoxFuture<'_, Result<()>>;
    /// Releases the slot now. A temporary one is dropped.
    fn release(&self) -> BoxFuture<'_, Result<()>>;
}

/// A key at a position.
#[derive(Debug, Clone)]
pub struct KeyAt {
    pub keyspace: u32,
    pub key: Bytes,
    pub at: u64,
}

/// A write. A delete has no value.
pub type Version = (KeyAt, Option<Bytes>);

/// Versions, and where the next page starts.
pub type Versions<Next> = (Vec<Version>, Option<Next>);

/// How far the change log has been read.
#[derive(Debug, Clone)]
pub struct LogPosition {
    pub at: u64,
    /// The last key that was read of the transaction at `at`; none if all were.
    pub key: Option<Bytes>,
}

impl LogPosition {
    pub fn after(at: u64) -> Self {
        Self { at, key: None }
    }
}

/// A stored value of the [change log](trandb_sql_catalog::change_log).
#[derive(Debug, Clone)]
pub struct LogValue {
    pub at: u64,
    /// The keyspace of its row, if it has one.
    pub keyspace: Option<u32>,
    pub value: Bytes,
}

/// The reads include dropped keyspaces. No method checks privileges.
pub trait Replication: Send + Sync {
    /// The slots of all databases, by name.
    fn slots(&self) -> BoxFuture<'_, Result<Vec<Slot>>>;
    /// Whether a PostgreSQL subscriber is copying a table of the database, as far as this node knows.
    fn has_table_copies(&self, database: u32) -> bool;
    fn consumed(&self, database: u32) -> BoxFuture<'_, Result<Consumed>>;
    /// Gives a session an existing slot, or a new one.
    fn acquire_slot<'a>(
        &'a self,
        name: &'a str,
        pid: i32,
        new: Option<NewSlot>,
    ) -> BoxFuture<'a, Result<Arc<dyn OwnedSlot>>>;
    /// Fails with `55006` if the slot is active.
    fn drop_slot<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>>;
    /// Records that no PostgreSQL subscriber will return to a dropped slot of this name.
    fn unsubscribe<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>>;

    /// A position after all commits so far.
    fn position(&self) -> BoxFuture<'_, Result<u64>>;
    /// Fails unless this cluster's history has produced a position.
    fn check_position(&self, at: u64) -> BoxFuture<'_, Result<()>>;
    /// The time of a position, in microseconds since 2000.
    fn time_of(&self, at: u64) -> i64;
    /// The positions of a time's millisecond: those after the first, up to the second.
    fn positions_at(&self, time: i64) -> (u64, u64);
    /// A position after which no commit relies on a catalog from before `at`.
    fn after_catalog_leases(&self, at: u64) -> u64;

    fn keyspace_at<'a>(&'a self, name: &'a str, at: u64) -> BoxFuture<'a, Result<u32>>;
    /// The first commit that changed the catalog after `since` and up to `upto`.
    fn next_schema_change(&self, since: u64, upto: u64) -> BoxFuture<'_, Result<Option<u64>>>;
    /// The first values of the change log for the rows of these tables or of all, and those without a row. The page ends within a
    /// transaction only if it has no other.
    fn change_log<'a>(
        &'a self,
        tables: Option<&'a [u32]>,
        from: LogPosition,
        upto: u64,
    ) -> BoxFuture<'a, Result<(Vec<LogValue>, LogPosition)>>;
    /// The first writes of rows in that interval, in commit order, and the position up to which they are complete. There is none if
    /// the first transaction exceeds a page.
    fn row_versions<'a>(
        &'a self,
        tables: &'a [u32],
        since: u64,
        upto: u64,
    ) -> BoxFuture<'a, Result<Versions<u64>>>;
    /// The first keys of a range that were written at a position, or with `is_snapshot` that existed then.
    fn versions_at(
        &self,
        keyspace: u32,
        keys: Range<Bytes>,
        at: u64,
        is_snapshot: bool,
    ) -> BoxFuture<'_, Result<Versions<Bytes>>>;
    /// The values of the first keys, at least one.
    fn values_at<'a>(&'a self, keys: &'a [KeyAt]) -> BoxFuture<'a, Result<Vec<Option<Bytes>>>>;
}
