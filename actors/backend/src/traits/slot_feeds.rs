//! Replication slots, and the history that they hold.

use crate::request::RequestContext;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::jobs::{SlotCommand, SlotOwner};
use trandb_cluster::system::SystemState;
use trandb_cluster::{EncodedKey, Error, KeyspaceId, Timestamp};

/// Versions in commit order or in key order, and where the next page starts.
pub type VersionPage<Next> = (Vec<KeyVersion>, Next);

/// Replication slots, and the history that they hold. Only SQL gets this interface, and checks privileges itself.
///
/// The reads include dropped keyspaces. They fail with `conflict` or `not_found` if the history is gone.
pub trait SlotFeeds: Send + Sync {
    /// Changes a slot, and returns a state that includes the change. A refusal is `condition_failed`.
    fn change_slot(
        &self,
        change: (String, SlotOwner, SlotCommand),
        context: RequestContext,
    ) -> BoxFuture<'_, Result<Arc<SystemState>, Error>>;

    /// A state that includes all earlier changes of slots.
    fn slot_state(&self, context: RequestContext) -> BoxFuture<'_, Result<Arc<SystemState>, Error>>;

    /// This node's state, which may lack the latest changes.
    fn local_slot_state(&self) -> Arc<SystemState>;

    /// Fails with `invalid` unless this cluster's history has produced a past timestamp.
    fn check_position(&self, at: Timestamp, context: RequestContext) -> BoxFuture<'_, Result<(), Error>>;

    /// The keyspace that had this name at a timestamp.
    fn held_keyspace<'a>(
        &'a self,
        name: &'a str,
        at: Timestamp,
        context: RequestContext,
    ) -> BoxFuture<'a, Result<KeyspaceId, Error>>;

    /// The first commit that changed the SQL catalog after one timestamp and up to another.
    fn schema_change_in(
        &self,
        times: (Timestamp, Timestamp),
        context: RequestContext,
    ) -> BoxFuture<'_, Result<Option<Timestamp>, Error>>;

    /// The first versions of the tables' rows after one timestamp and up to another, in commit order and without large values.
    /// The page ends within a transaction only if it has no other.
    fn row_versions<'a>(
        &'a self,
        tables: &'a [KeyspaceId],
        times: (Timestamp, Timestamp),
        context: RequestContext,
    ) -> BoxFuture<'a, Result<VersionPage<FeedPosition>, Error>>;

    /// The first [change records](trandb_cluster::change_records) of these tables and of the catalog, or else all, from a position up to a timestamp.
    /// The page ends within a transaction only if it has no other.
    fn change_records<'a>(
        &'a self,
        tables: Option<&'a [KeyspaceId]>,
        times: (FeedPosition, Timestamp),
        context: RequestContext,
    ) -> BoxFuture<'a, Result<VersionPage<FeedPosition>, Error>>;

    /// Makes all later timestamps exceed all earlier ones by more than `count`.
    fn skip_timestamps(&self, count: u64, context: RequestContext) -> BoxFuture<'_, Result<(), Error>>;

    /// The first keys in a range of one keyspace: those that were written at a timestamp, or with `is_snapshot` all that existed then.
    fn versions_at(
        &self,
        range: (EncodedKey, EncodedKey),
        at: Timestamp,
        is_snapshot: bool,
        context: RequestContext,
    ) -> BoxFuture<'_, Result<VersionPage<Option<EncodedKey>>, Error>>;

    /// The values of the first keys at their timestamps, at least one.
    fn values_at<'a>(
        &'a self,
        keys: &'a [(EncodedKey, Timestamp)],
        context: RequestContext,
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>, Error>>;
}
