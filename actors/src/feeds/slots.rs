//! The feed of a replication slot: the rows of many tables in one commit order, including those of dropped keyspaces.

use super::{CONCURRENT_PARTITIONS, ChangeFeeds};
use crate::kv::{PAGE_BYTES, history_is_gone, value_of};
use crate::system::SystemClient;
use bytes::Bytes;
use futures_util::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use tokio::time::timeout_at;
use trandb_backend::{CATALOG_VERSION, RequestContext, VersionPage};
use trandb_cluster::change_records::all_records;
use trandb_cluster::feed::{FeedPosition, Window};
use trandb_cluster::history::{HistoryPage, HistoryScan, KeyVersion, ScanPosition};
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::system::SystemState;
use trandb_cluster::wire::KeyOp;
use trandb_cluster::{EncodedKey, Error, ErrorCode, KeyspaceId, PartitionId, Timestamp};

/// The size of a page in commit order. A larger transaction is read in key order.
const WINDOW_BYTES: usize = 4 << 20;

/// Keys of dropped keyspaces that are read at once, each by a history scan.
const CONCURRENT_SCANS: usize = 16;

/// The end of a table's rows and legacy records (`trandb_sql::legacy_record`). Its large values follow.
const RECORDS_END: &[u8] = &[u8::MAX, 1];

type KeyRange = (EncodedKey, EncodedKey);

fn rows_of(table: KeyspaceId) -> KeyRange {
    (EncodedKey::from_parts(table, b""), EncodedKey::from_parts(table, RECORDS_END))
}

fn dropped_among(tables: &BTreeSet<KeyspaceId>, state: &SystemState) -> BTreeSet<KeyspaceId> {
    tables.iter().copied().filter(|id| !state.keyspaces.contains_value(*id)).collect()
}

impl ChangeFeeds<'_> {
    fn held_partitions(self, (start, end): &KeyRange) -> Result<Vec<PartitionId>, Error> {
        let routes = self.context.routes.borrow();
        if routes.table.is_forgotten(start.keyspace()) {
            return Err(history_is_gone());
        }
        Ok(routes.table.map().partitions_in(start, end))
    }

    /// One scan for the live tables of each partition. A dropped table gets its own, because only such a scan fails after a purge.
    fn table_scans(
        self,
        tables: &BTreeSet<KeyspaceId>,
        dropped: &BTreeSet<KeyspaceId>,
    ) -> Result<Vec<(PartitionId, KeyRange)>, Error> {
        let mut scans = BTreeMap::new();
        for &table in tables {
            let range = rows_of(table);
            for partition in self.held_partitions(&range)? {
                scans.entry((partition, dropped.get(&table))).or_insert_with(|| range.clone()).1 =
                    range.1.clone();
            }
        }
        Ok(scans.into_iter().map(|((partition, _), range)| (partition, range)).collect())
    }

    /// The first of the wanted versions that some scans find, in commit order.
    async fn read_window(
        self,
        scans: &[(PartitionId, KeyRange)],
        is_wanted: &(dyn Fn(&KeyVersion) -> bool + Sync),
        (from, upto): (FeedPosition, Timestamp),
        context: &RequestContext,
    ) -> Result<VersionPage<FeedPosition>, Error> {
        let pass = timeout_at(context.deadline, self.context.feeds.passes.acquire()).await;
        let _pass = pass.map_err(|_| Error::overloaded("too many change feeds are being read"))?;

        let window = Mutex::new(Window::new(from, upto, WINDOW_BYTES));
        for scans in scans.chunks(CONCURRENT_PARTITIONS) {
            let fills: Vec<_> = scans
                .iter()
                .map(|(partition, range)| self.fill(&window, *partition, range, is_wanted, context))
                .collect();
            try_join_all(fills).await?;
        }
        let mut window = window.into_inner().unwrap_or_else(PoisonError::into_inner);
        Ok((window.take_page(WINDOW_BYTES), window.start().clone()))
    }

    pub(crate) async fn read_row_versions(
        self,
        tables: BTreeSet<KeyspaceId>,
        (since, upto): (Timestamp, Timestamp),
        context: &RequestContext,
    ) -> Result<VersionPage<FeedPosition>, Error> {
        let dropped = dropped_among(&tables, &self.context.system());
        let is_row = |version: &KeyVersion| {
            tables.contains(&version.key.keyspace()) && version.key.user_bytes()[..] < *RECORDS_END
        };
        let (scans, times) = (self.table_scans(&tables, &dropped)?, (FeedPosition::after(since), upto));
        let page = self.read_window(&scans, &is_row, times, context).await?;
        if dropped != dropped_among(&tables, &*SystemClient::of(self.kv).current_state(context).await?) {
            return Err(Error::unavailable("a table was dropped while its changes were read"));
        }
        Ok(page)
    }

    pub(crate) async fn read_change_records(
        self,
        tables: Option<&[KeyspaceId]>,
        times: (FeedPosition, Timestamp),
        context: &RequestContext,
    ) -> Result<VersionPage<FeedPosition>, Error> {
        let version = EncodedKey::from_parts(self.kv.keyspace(Some(SQL_CATALOG))?, CATALOG_VERSION);
        // One map for all: a relocation between two could hide a table's records from both.
        let routes = self.context.routing_table();
        let Some(tables) = tables else {
            let scans = Vec::from_iter(routes.map().spans().map(|(partition, _)| (partition, all_records())));
            return self.read_window(&scans, &|_| true, times, context).await;
        };
        if tables.iter().any(|table| routes.is_forgotten(*table)) {
            return Err(history_is_gone());
        }
        let of_tables = tables.iter().flat_map(|table| routes.map().partitions_of(*table));
        let partitions = BTreeSet::from_iter(of_tables.chain(routes.partition_of(&version)));
        let scans = Vec::from_iter(partitions.into_iter().map(|partition| (partition, all_records())));

        let homes = BTreeSet::from_iter(tables.iter().copied().chain([version.keyspace()]));
        let is_wanted = |version: &KeyVersion| homes.contains(&version.key.home().keyspace());
        self.read_window(&scans, &is_wanted, times, context).await
    }

    pub(crate) async fn read_versions_at(
        self,
        range: KeyRange,
        (since, upto): (Option<Timestamp>, Timestamp),
        context: &RequestContext,
    ) -> Result<VersionPage<Option<EncodedKey>>, Error> {
        let partitions = self.held_partitions(&range)?;
        let start = ScanPosition::at(range.0.clone());
        let mut scan = HistoryScan { start, end: range.1, since, upto, bytes_max: PAGE_BYTES };
        loop {
            let mut page = HistoryPage::default();
            for partitions in partitions.chunks(CONCURRENT_PARTITIONS) {
                let reads: Vec<_> =
                    partitions.iter().map(|id| self.kv.history_page(*id, &scan, context)).collect();
                let mut pages = try_join_all(reads).await?;
                pages.push(page);
                page = HistoryPage::merge(pages, &scan);
            }

            let next = match (page.next, page.versions.last()) {
                (None, _) => None,
                (Some(next), Some(last)) => Some(next.key.max(last.key.successor())),
                (Some(next), None) if next.key > range.0 => Some(next.key),
                // The page has ended among the versions of its first key.
                (Some(next), None) => {
                    scan.start = next;
                    continue;
                }
            };
            return Ok((page.versions, next));
        }
    }

    /// The values of the first keys at their timestamps, at least one.
    async fn past_values(
        self,
        mut keys: &[(EncodedKey, Timestamp)],
        context: &RequestContext,
    ) -> Result<Vec<Option<Bytes>>, Error> {
        loop {
            let gets: Vec<KeyOp> =
                keys.iter().map(|(key, at)| KeyOp::Get { key: key.clone(), at: Some(*at) }).collect();
            let replies = self.kv.execute_settled(gets, context).await.into_iter();
            let values = replies.map(|reply| Ok(value_of(Some(reply))?.map(|found| found.value)));
            match values.collect::<Result<Vec<_>, Error>>() {
                Err(error) if error.code == ErrorCode::TooLarge && keys.len() > 1 => keys = &keys[..1],
                values => return values,
            }
        }
    }

    /// The same by history scans, which a dropped keyspace still answers.
    async fn held_values(
        self,
        keys: &[(EncodedKey, Timestamp)],
        context: &RequestContext,
    ) -> Result<Vec<Option<Bytes>>, Error> {
        let reads: Vec<_> = keys
            .iter()
            .take(CONCURRENT_SCANS)
            .map(|(key, at)| self.read_versions_at((key.clone(), key.successor()), (None, *at), context))
            .collect();
        let pages = try_join_all(reads).await?;
        Ok(pages.into_iter().map(|(mut versions, _)| versions.pop()?.value).collect())
    }

    /// The keyspace of a name, which may have been dropped since `at`.
    pub(crate) async fn held_keyspace(
        self,
        name: &str,
        at: Timestamp,
        context: &RequestContext,
    ) -> Result<KeyspaceId, Error> {
        let mut state = self.context.system();
        if state.held_keyspace(name).is_none() {
            state = SystemClient::of(self.kv).current_state(context).await?;
        }
        let id = state.held_keyspace(name).ok_or_else(history_is_gone)?;

        // An older map would send the keyspace's scans to partitions that do not have it.
        let mut routes = self.context.routes.subscribe();
        let is_routed = async { routes.wait_for(|routes| routes.table.epoch() >= state.epoch).await.is_ok() };
        if timeout_at(context.deadline, is_routed).await != Ok(true) {
            return Err(Error::unavailable("the partition map is behind the system group"));
        }
        self.kv.check_readable(id, at).map(|()| id)
    }

    /// The values of the first keys at their timestamps, also in dropped keyspaces.
    pub(crate) async fn values_at(
        self,
        keys: &[(EncodedKey, Timestamp)],
        context: &RequestContext,
    ) -> Result<Vec<Option<Bytes>>, Error> {
        let state = self.context.system();
        let live = keys.iter().take_while(|(key, _)| state.keyspaces.contains_value(key.keyspace())).count();
        if live > 0 {
            match self.past_values(&keys[..live], context).await {
                // A keyspace is closed before it is dropped.
                Err(error) if error.code == ErrorCode::NotFound => {}
                values => return values,
            }
        }
        self.held_values(keys, context).await
    }
}
