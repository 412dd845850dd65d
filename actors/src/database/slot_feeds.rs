//! The feeds of replication slots. Only SQL can reach them.

use super::Database;
use crate::access::Admission;
use crate::feeds::ChangeFeeds;
use crate::system::SystemClient;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_backend::{RequestContext, SlotFeeds, VersionPage};
use trandb_cluster::feed::FeedPosition;
use trandb_cluster::jobs::{JobCommand, SlotCommand, SlotOwner};
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::settings::FEEDS;
use trandb_cluster::system::SystemState;
use trandb_cluster::timeline::TAGGED_GRANT_MAX;
use trandb_cluster::{EncodedKey, Error, KeyspaceId, Timestamp};

impl SlotFeeds for Database {
    fn change_slot(
        &self,
        (name, owner, command): (String, SlotOwner, SlotCommand),
        context: RequestContext,
    ) -> BoxFuture<'_, Result<Arc<SystemState>, Error>> {
        Box::pin(async move {
            SystemClient::of(&self.kv).change_jobs(JobCommand::Slot(name, owner, command), &context).await
        })
    }

    fn slot_state(&self, context: RequestContext) -> BoxFuture<'_, Result<Arc<SystemState>, Error>> {
        Box::pin(async move { SystemClient::of(&self.kv).change_jobs(JobCommand::Tick, &context).await })
    }

    fn local_slot_state(&self) -> Arc<SystemState> {
        self.kv.context.system()
    }

    fn check_position(&self, at: Timestamp, context: RequestContext) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move { SystemClient::of(&self.kv).check_cursor(at, &context).await })
    }

    fn held_keyspace<'a>(
        &'a self,
        name: &'a str,
        at: Timestamp,
        context: RequestContext,
    ) -> BoxFuture<'a, Result<KeyspaceId, Error>> {
        Box::pin(async move { ChangeFeeds::of(&self.kv).held_keyspace(name, at, &context).await })
    }

    fn schema_change_in(
        &self,
        (since, upto): (Timestamp, Timestamp),
        context: RequestContext,
    ) -> BoxFuture<'_, Result<Option<Timestamp>, Error>> {
        Box::pin(async move {
            Admission::of(&self.kv).allow_session(&context)?;
            if !self.kv.context.system().layout.settings.is_on(FEEDS) {
                return Err(Error::denied(format!(
                    "change feeds are turned off by the setting {}",
                    FEEDS.name
                )));
            }
            self.kv.check_readable(self.kv.keyspace(Some(SQL_CATALOG))?, since)?;
            ChangeFeeds::of(&self.kv).next_schema_change(since, upto, &context).await
        })
    }

    fn row_versions<'a>(
        &'a self,
        tables: &'a [KeyspaceId],
        times: (Timestamp, Timestamp),
        context: RequestContext,
    ) -> BoxFuture<'a, Result<VersionPage<FeedPosition>, Error>> {
        let tables: BTreeSet<KeyspaceId> = tables.iter().copied().collect();
        Box::pin(async move { ChangeFeeds::of(&self.kv).read_row_versions(tables, times, &context).await })
    }

    fn change_records<'a>(
        &'a self,
        tables: Option<&'a [KeyspaceId]>,
        times: (FeedPosition, Timestamp),
        context: RequestContext,
    ) -> BoxFuture<'a, Result<VersionPage<FeedPosition>, Error>> {
        Box::pin(async move { ChangeFeeds::of(&self.kv).read_change_records(tables, times, &context).await })
    }

    fn skip_timestamps(&self, count: u64, context: RequestContext) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            // A full grant also skips the rest of its millisecond.
            let size = count.min(TAGGED_GRANT_MAX);
            let first = self.kv.timestamps(size, &context).await?;
            let mut last = first;
            while last.plus(size) < first.plus(count) {
                last = self.kv.timestamps(size, &context).await?;
            }
            Ok(())
        })
    }

    fn versions_at(
        &self,
        range: (EncodedKey, EncodedKey),
        at: Timestamp,
        is_snapshot: bool,
        context: RequestContext,
    ) -> BoxFuture<'_, Result<VersionPage<Option<EncodedKey>>, Error>> {
        let since = (!is_snapshot).then(|| Timestamp(at.0 - 1));
        Box::pin(
            async move { ChangeFeeds::of(&self.kv).read_versions_at(range, (since, at), &context).await },
        )
    }

    fn values_at<'a>(
        &'a self,
        keys: &'a [(EncodedKey, Timestamp)],
        context: RequestContext,
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>, Error>> {
        Box::pin(async move { ChangeFeeds::of(&self.kv).values_at(keys, &context).await })
    }
}
