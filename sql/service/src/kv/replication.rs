//! Replication slots, and the reads of logical decoding.

use super::slot_lease::{LeasedSlot, START_OVER, slot_named};
use super::store::{REQUEST_MAX, Source};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::ops::Range;
use std::sync::Arc;
use trandb_backend::RequestContext;
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::history::KeyVersion;
use trandb_cluster::jobs::{Jobs, SlotCommand, SlotOwner};
use trandb_cluster::{EncodedKey, Error, ErrorCode, KeyspaceId, Timestamp};
use trandb_sql::kv::Transactions;
use trandb_sql::kv::replication::{
    Consumed, KeyAt, LogPosition, LogValue, NewSlot, OwnedSlot, Replication, Slot, Version, Versions,
    is_table_copy,
};
use trandb_sql::kv::translated;
use trandb_sql::kv::{Runtime, repeat_if_unknown};
use trandb_sql::store::CATALOG;
use trandb_sql::store::TO_2000;
use trandb_sql::{Result, SqlError, state};

fn unreadable(reason: &str) -> SqlError {
    let message = format!("cannot read the changes of the replication slot: {reason}");
    SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message).hint(START_OVER)
}

fn converted(versions: Vec<KeyVersion>) -> Vec<Version> {
    let convert = |KeyVersion { key, timestamp, value, .. }| {
        (KeyAt { keyspace: key.keyspace().0, key: key.user_key(), at: timestamp.0 }, value)
    };
    versions.into_iter().map(convert).collect()
}

impl Source {
    async fn read_slots<T: Default>(&self, select: impl FnOnce(&Jobs) -> T) -> Result<T> {
        // A backend without history has none.
        let Ok(feeds) = self.slot_feeds() else { return Ok(T::default()) };
        let read = || async {
            self.with_retries(REQUEST_MAX, |context| feeds.slot_state(context)).await.map_err(translated)
        };
        Ok(select(&repeat_if_unknown(read).await?.jobs))
    }

    async fn read_history<T, A: Future<Output = Result<T, Error>>>(
        &self,
        read: impl Fn(RequestContext) -> A,
    ) -> Result<T> {
        self.with_retries(REQUEST_MAX, read).await.map_err(|error| match error.code {
            ErrorCode::Conflict | ErrorCode::NotFound | ErrorCode::Invalid => unreadable(&error.message),
            _ => translated(error),
        })
    }
}

impl Replication for Source {
    fn slots(&self) -> BoxFuture<'_, Result<Vec<Slot>>> {
        Box::pin(async move {
            let list =
                |jobs: &Jobs| jobs.slots.by_name.keys().filter_map(|name| slot_named(name, jobs)).collect();
            self.read_slots(list).await
        })
    }

    fn has_table_copies(&self, database: u32) -> bool {
        let Ok(state) = self.slot_feeds().map(|feeds| feeds.local_slot_state()) else { return false };
        let mut own = state.jobs.slots.by_name.iter().filter(|(_, slot)| slot.database == database);
        own.any(|(name, slot)| slot.active_owner(state.jobs.now).is_some() && is_table_copy(name))
    }

    fn consumed(&self, database: u32) -> BoxFuture<'_, Result<Consumed>> {
        Box::pin(async move {
            let all = self.read_slots(|jobs| jobs.slots.consumed(database, jobs.now)).await?;
            Ok(Consumed { by_any: all.by_any.0, by_absent_subscriber: all.by_absent_subscriber.0 })
        })
    }

    fn acquire_slot<'a>(
        &'a self,
        name: &'a str,
        pid: i32,
        new: Option<NewSlot>,
    ) -> BoxFuture<'a, Result<Arc<dyn OwnedSlot>>> {
        Box::pin(async move {
            let owner = SlotOwner { pid, token: self.random() };
            let command = match new {
                Some(NewSlot { database, is_temporary, copy_of }) => {
                    SlotCommand::Create { database, is_temporary, copy_of }
                }
                None => SlotCommand::Acquire,
            };
            let state = self.change_slot(name, owner, command).await?;
            let slot = slot_named(name, &state.jobs).ok_or_else(|| unreadable("it was dropped"))?;
            Ok(Arc::new(LeasedSlot::new(self.clone(), owner, slot)) as Arc<dyn OwnedSlot>)
        })
    }

    fn drop_slot<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        let owner = SlotOwner { pid: 0, token: self.random() };
        Box::pin(async move { self.change_slot(name, owner, SlotCommand::Drop).await.map(drop) })
    }

    fn unsubscribe<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        let owner = SlotOwner { pid: 0, token: self.random() };
        Box::pin(async move { self.change_slot(name, owner, SlotCommand::Unsubscribe).await.map(drop) })
    }

    fn position(&self) -> BoxFuture<'_, Result<u64>> {
        Box::pin(async move { Ok(self.fresh_timestamp().await?.0) })
    }

    fn check_position(&self, at: u64) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            if at > self.position().await? {
                return Err(SqlError::new(
                    state::INVALID_PARAMETER_VALUE,
                    "the requested LSN is ahead of the current one",
                ));
            }
            let feeds = self.slot_feeds()?;
            self.read_history(|context| feeds.check_position(Timestamp(at), context)).await
        })
    }

    fn time_of(&self, at: u64) -> i64 {
        Timestamp(at).millis() as i64 * 1000 - TO_2000
    }

    fn positions_at(&self, time: i64) -> (u64, u64) {
        let first = Timestamp::from_millis(time.saturating_add(TO_2000).max(0) as u64 / 1000);
        (first.0.saturating_sub(1), first.plus_millis(1).0.saturating_sub(1))
    }

    fn after_catalog_leases(&self, at: u64) -> u64 {
        Timestamp(at).plus_millis(trandb_backend::CATALOG_LEASE_MS + trandb_backend::COPY_AGE_MS_MAX).0
    }

    fn keyspace_at<'a>(&'a self, name: &'a str, at: u64) -> BoxFuture<'a, Result<u32>> {
        Box::pin(async move {
            let feeds = self.slot_feeds()?;
            Ok(self.read_history(|context| feeds.held_keyspace(name, Timestamp(at), context)).await?.0)
        })
    }

    fn next_schema_change(&self, since: u64, upto: u64) -> BoxFuture<'_, Result<Option<u64>>> {
        let times = (Timestamp(since), Timestamp(upto));
        Box::pin(async move {
            let feeds = self.slot_feeds()?;
            Ok(self.read_history(|context| feeds.schema_change_in(times, context)).await?.map(|at| at.0))
        })
    }

    fn change_log<'a>(
        &'a self,
        tables: Option<&'a [u32]>,
        from: LogPosition,
        upto: u64,
    ) -> BoxFuture<'a, Result<(Vec<LogValue>, LogPosition)>> {
        let tables = tables.map(|tables| Vec::from_iter(tables.iter().copied().map(KeyspaceId)));
        let key = from.key.map(|key| EncodedKey::from_parts(KeyspaceId::CHANGES, &key));
        let times = (FeedPosition { at: Timestamp(from.at), key }, Timestamp(upto));
        Box::pin(async move {
            let (feeds, catalog) =
                (self.slot_feeds()?, self.backend.keyspace(Some(CATALOG)).map_err(translated)?);
            let (versions, end) = self
                .read_history(|context| feeds.change_records(tables.as_deref(), times.clone(), context))
                .await?;
            let value = |KeyVersion { key, timestamp, value, .. }| {
                let keyspace = Some(key.home().keyspace()).filter(|home| *home != catalog).map(|home| home.0);
                LogValue { at: timestamp.0, keyspace, value: value.unwrap_or_default() }
            };
            let end = LogPosition { at: end.at.0, key: end.key.map(|key| key.user_key()) };
            Ok((versions.into_iter().map(value).collect(), end))
        })
    }

    fn row_versions<'a>(
        &'a self,
        tables: &'a [u32],
        since: u64,
        upto: u64,
    ) -> BoxFuture<'a, Result<Versions<u64>>> {
        let tables: Vec<KeyspaceId> = tables.iter().copied().map(KeyspaceId).collect();
        let times = (Timestamp(since), Timestamp(upto));
        Box::pin(async move {
            let feeds = self.slot_feeds()?;
            let (versions, end) =
                self.read_history(|context| feeds.row_versions(&tables, times, context)).await?;
            Ok((converted(versions), end.key.is_none().then_some(end.at.0)))
        })
    }

    fn versions_at(
        &self,
        keyspace: u32,
        keys: Range<Bytes>,
        at: u64,
        is_snapshot: bool,
    ) -> BoxFuture<'_, Result<Versions<Bytes>>> {
        let encoded = |key: Bytes| EncodedKey::from_parts(KeyspaceId(keyspace), &key);
        let range = (encoded(keys.start), encoded(keys.end));
        Box::pin(async move {
            let feeds = self.slot_feeds()?;
            let (versions, next) = self
                .read_history(|context| feeds.versions_at(range.clone(), Timestamp(at), is_snapshot, context))
                .await?;
            Ok((converted(versions), next.map(|key| key.user_key())))
        })
    }

    fn values_at<'a>(&'a self, keys: &'a [KeyAt]) -> BoxFuture<'a, Result<Vec<Option<Bytes>>>> {
        let encoded =
            |key: &KeyAt| (EncodedKey::from_parts(KeyspaceId(key.keyspace), &key.key), Timestamp(key.at));
        let keys: Vec<_> = keys.iter().map(encoded).collect();
        Box::pin(async move {
            let feeds = self.slot_feeds()?;
            self.read_history(|context| feeds.values_at(&keys, context)).await
        })
    }
}
