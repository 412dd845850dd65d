//! The database of these tests: the production coordinator on partitions in memory, with a deterministic clock.

use super::harness::now;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use trandb_api::txn::{BeginOptions, CommitOptions, Isolation, ScanKind, Transaction};
use trandb_api::{Timestamp, TxnId};
use trandb_coordinator::memory::{Access, MemoryCluster};
use trandb_sql::catalog::Object;
use trandb_sql::encoding::{LARGE_VALUES, Loaded};
use trandb_sql::kv::{
    AccessControl, BatchInFlight, CatalogEpoch, CatalogInvalidation, ClusterSessions, Counters, Database,
    Feature, GuardedAdd, Keyspaces, Publishers, Resources, Runtime, Scratch, SnapshotReader, Transactions,
    VersionGates, translated,
};
use trandb_sql::privileges::{Authority, RoleChange, Roles};
use trandb_sql::pushdown::{
    Count, Found, Fragment, FragmentResults, PackedPage, PageSource, Progress, Run, rows_from_bytes,
    rows_to_bytes,
};
use trandb_sql::store::{
    Activity, CATALOG, KeyspaceHome, KeyspaceName, Mutation, Notification, PackedPuts, Page, Placement,
    Range, ReadMode, ReadScope, Snapshot, Values, WeakLock, stored_range,
};
use trandb_sql::value::Value;
use trandb_sql::{Result, SqlError};
use trandb_sql_catalog::stored::{row_key, row_value};
use trandb_sql_records::{decode_object, encode_object};

/// Small pages, so that what goes on after one is tested as well.
const PAGE_ENTRIES_MAX: usize = 7;

/// Nodes that have a part of each table, as far as fragments are told.
const NODES: usize = 3;

const PARENTS_PER_PAGE: usize = 150;

/// The results of fragments, as other nodes would return them.
struct Brought(Vec<(Bytes, Count)>);

impl FragmentResults for Brought {
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Found>>> {
        let next = self.0.pop().map(|(rows, count)| Ok(Found { rows: rows_from_bytes(&rows)?, count }));
        ready(next.transpose())
    }
}

#[derive(Default)]
struct State {
    numbers: BTreeMap<Bytes, i64>,
    counters_id: u32,
    /// Every session is a superuser, as in a cluster without users.
    roles: Roles,
    authority: Option<Arc<Authority>>,
}

/// See the module.
#[derive(Clone)]
pub(crate) struct Memory {
    cluster: MemoryCluster,
    state: Arc<Mutex<State>>,
    time: Arc<AtomicU64>,
    /// The number of random numbers so far.
    drawn: Arc<AtomicU64>,
    /// Fragments that it was given.
    pub(crate) fragments: Arc<AtomicU64>,
    /// The reads and the writes of large values so far.
    pub(crate) large_accesses: Arc<[AtomicU64; 2]>,
    /// The pages of the catalog that were scanned.
    pub(crate) catalog_scans: Arc<AtomicU64>,
}

impl Default for Memory {
    fn default() -> Self {
        trandb_sql::register_extensions();
        let memory = Self {
            cluster: MemoryCluster::default(),
            state: Arc::default(),
            time: Arc::default(),
            drawn: Arc::default(),
            fragments: Arc::default(),
            large_accesses: Arc::default(),
            catalog_scans: Arc::default(),
        };
        let (large, scans) = (memory.large_accesses.clone(), memory.catalog_scans.clone());
        memory.cluster.limit_pages(PAGE_ENTRIES_MAX);
        memory.cluster.on_access(move |access, keyspace, key| {
            let (counter, counts) = match access {
                Access::Get => (&large[0], key.starts_with(LARGE_VALUES)),
                Access::Put => (&large[1], key.starts_with(LARGE_VALUES)),
                Access::Scan => (&*scans, keyspace == CATALOG),
            };
            counter.fetch_add(counts.into(), Ordering::Relaxed);
        });
        memory
    }
}

impl Memory {
    /// Rewrites the catalog's records as an earlier release would have written them. Only new nodes see that.
    pub(crate) fn age_records(&self, age: impl Fn(Object) -> Object) {
        for (key, record) in self.catalog_entries() {
            let object = decode_object(&record).expect("is an object");
            self.put(CATALOG, key, Some(encode_object(&age(object)).expect("was decoded").into()));
        }
    }

    /// Makes all tables look as if a release with other sort keys had written them.
    pub(crate) fn age_collations(&self) {
        self.age_records(|mut object| {
            if let Object::Table(table) = &mut object
                && table.collation_version.is_some()
            {
                Arc::make_mut(table).collation_version = Some("1.0".to_owned());
            }
            object
        });
    }

    /// Stores a row as release 1595379 did: without a version, and with its large values inline.
    pub(crate) fn put_old_row(&self, table: &str, values: &[Value]) {
        let named =
            |record: &Bytes| decode_object(record).ok()?.as_table().filter(|own| own.name == table).cloned();
        let table = self.catalog_entries().values().find_map(named).expect("the table exists");
        let (key, row) = (row_key(&table, values), row_value(&table, values, &[]).expect("can be stored"));
        self.put(&table.rows.keyspace, key, Some(row));
    }

    /// Deletes the catalog's log of changes, which release 1595379 did not write.
    pub(crate) fn forget_catalog_log(&self) {
        for (key, _) in self.entries(CATALOG, None).into_iter().filter(|(key, _)| key.starts_with(b"change/"))
        {
            self.put(CATALOG, key, None);
        }
    }

    /// The object records of the catalog, as a backup has them.
    pub(crate) fn catalog_entries(&self) -> BTreeMap<Bytes, Bytes> {
        self.entries(CATALOG, None)
            .into_iter()
            .filter(|(key, _)| key.starts_with(trandb_sql::kv::catalog::OBJECTS))
            .collect()
    }

    /// Replaces all counters with those of a cluster that has not used its sequences, as a standby's resync may.
    pub(crate) fn replace_counters(&self) {
        let mut state = self.state();
        state.numbers.retain(|key, _| !key.starts_with(b"sequence/"));
        state.counters_id += 1;
    }

    fn transaction(&self, read_only: bool, at: Option<Timestamp>) -> Box<dyn Transaction> {
        let (isolation, is_cancelled) = (Isolation::Snapshot, || false);
        self.cluster.begin(&BeginOptions {
            id: None,
            isolation,
            read_only,
            at,
            is_lock_holder: false,
            account: None,
            is_cancelled,
        })
    }

    /// Commits each write whose condition holds. Returns the position of the first other one, or their number.
    fn write(&self, mutations: &[Mutation]) -> Result<usize> {
        let (mut transaction, mut first_refused, mut done) =
            (self.transaction(false, None), mutations.len(), 0);
        while done < mutations.len() {
            done += now(transaction.write(&mutations[done..])).map_err(translated)?;
            (first_refused, done) = (first_refused.min(done), done + 1);
        }
        now(transaction.commit(CommitOptions::default())).map_err(translated)?;
        Ok(first_refused)
    }

    fn put(&self, keyspace: &str, key: Bytes, value: Option<Bytes>) {
        self.write(&[Mutation::new(keyspace.into(), key, value, false)]).expect("commits");
    }

    /// The entries of a keyspace, with its large values.
    fn entries(&self, keyspace: &str, at: Option<Timestamp>) -> Vec<(Bytes, Bytes)> {
        let all = Range {
            keyspace: keyspace.into(),
            start: Bytes::new(),
            end: None,
            limit: usize::MAX,
            read_mode: ReadMode::Snapshot,
        };
        match self.keyspace_id(&keyspace.into()) {
            Some(_) => Reader { memory: self.clone(), at }.stored_page(all).entries,
            None => Vec::new(),
        }
    }

    fn all_entries(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        self.cluster.keyspaces().into_iter().flat_map(|keyspace| self.entries(&keyspace, None))
    }

    /// The number of values that are stored out of line.
    pub(crate) fn large_values(&self) -> usize {
        self.all_entries().filter(|(key, _)| key.starts_with(LARGE_VALUES)).count()
    }

    /// The number of stored records that contain this text.
    pub(crate) fn records_with(&self, text: &str) -> usize {
        self.all_entries().filter(|(_, value)| String::from_utf8_lossy(value).contains(text)).count()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nobody panics with it")
    }
}

struct Reader {
    memory: Memory,
    at: Option<Timestamp>,
}

impl Reader {
    fn timestamp(&mut self) -> Timestamp {
        *self.at.get_or_insert_with(|| self.memory.cluster.tick())
    }

    fn transaction(&self) -> Box<dyn Transaction> {
        self.memory.transaction(true, self.at)
    }

    /// The first entries of a range, up to its limit, from as many of the cluster's pages as it takes.
    fn stored_page(&self, range: Range) -> Page {
        let (mut transaction, mut page) =
            (self.transaction(), Page { entries: Vec::new(), next: Some(range.start.clone()) });
        while let Some(start) = page.next.clone().filter(|_| page.entries.len() < range.limit) {
            let limit = PAGE_ENTRIES_MAX.min(range.limit - page.entries.len());
            let (part, _) =
                now(transaction.scan(&Range { start, limit, ..range.clone() }, ScanKind::Forward))
                    .expect("is read");
            page.entries.extend(part.entries);
            page.next = part.next;
        }
        page
    }

    fn page(&self, range: &Range, limit: usize) -> Page {
        self.stored_page(stored_range(Range { limit, ..range.clone() }))
    }
}

/// The pages of a fragment. Those of joined tables are short.
struct Pages<'a> {
    reader: &'a Reader,
    is_first: bool,
}

impl PageSource for Pages<'_> {
    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<PackedPage>> {
        let is_scan = std::mem::take(&mut self.is_first);
        ready(Ok(self.reader.page(&range, if is_scan { usize::MAX } else { range.limit }).into()))
    }

    fn get_all(&mut self, keyspace: KeyspaceName, keys: Vec<Bytes>) -> BoxFuture<'_, Result<Loaded>> {
        let values =
            now(self.reader.transaction().read(&keyspace, &keys, ReadMode::Snapshot)).map_err(translated);
        ready(
            values.map(|all| {
                keys.into_iter().zip(all).filter_map(|(key, value)| Some((key, value?))).collect()
            }),
        )
    }
}

impl SnapshotReader for Reader {
    fn read_at(&self) -> Option<Timestamp> {
        self.at
    }

    fn snapshot(&mut self) -> BoxFuture<'_, Result<Timestamp>> {
        ready(Ok(self.timestamp()))
    }

    fn get<'a>(&'a mut self, keyspace: &'a str, key: &'a Bytes) -> BoxFuture<'a, Result<Option<Bytes>>> {
        Box::pin(async move { Ok(self.get_all(keyspace, std::slice::from_ref(key)).await?.pop().flatten()) })
    }

    fn get_all<'a>(&'a mut self, keyspace: &'a str, keys: &'a [Bytes]) -> BoxFuture<'a, Result<Values>> {
        self.timestamp();
        ready(now(self.transaction().read(&keyspace.into(), keys, ReadMode::Snapshot)).map_err(translated))
    }

    fn scan(&mut self, range: Range, is_reverse: bool) -> BoxFuture<'_, Result<Page>> {
        self.timestamp();
        let kind = if is_reverse { ScanKind::Reverse } else { ScanKind::Forward };
        ready(
            now(self.transaction().scan(&stored_range(range), kind))
                .map(|(page, _)| page)
                .map_err(translated),
        )
    }

    fn scan_all(&mut self, ranges: Vec<Range>) -> BoxFuture<'_, Result<Vec<Page>>> {
        ready(ranges.into_iter().map(|range| now(self.scan(range, false))).collect())
    }

    /// Every fourth fragment is refused. A refused aggregate is followed by its scan's fragment, so alternating would refuse all aggregates.
    fn push_down(
        &mut self,
        range: Range,
        fragment: Arc<Fragment>,
    ) -> BoxFuture<'_, Result<Option<Box<dyn FragmentResults>>>> {
        if self.memory.fragments.fetch_add(1, Ordering::Relaxed) % 4 == 3 {
            return ready(Ok(None));
        }
        self.timestamp();
        let entries = self.page(&range, usize::MAX).entries;
        let run = |node: usize| {
            let fragment = Fragment::from_bytes(&fragment.to_bytes()?)?;
            let mut run = Run::new(Arc::new(fragment));
            let share = entries.len().div_ceil(NODES);
            let first_key = |node: usize| entries.get(node * share).map(|(key, _)| key.clone());
            let mut rows = Vec::new();
            let end = first_key(node + 1).or_else(|| range.end.clone());
            let mut unread = if node == 0 { Some(range.start.clone()) } else { first_key(node) };
            while let Some(start) = unread {
                let scanned = Range { start, end: end.clone(), limit: PARENTS_PER_PAGE, ..range.clone() };
                let mut pages = Pages { reader: self, is_first: true };
                let Progress { rows: found, next, .. } = now(run.step(scanned, &mut pages))?;
                rows.extend(found);
                unread = next;
            }
            rows.extend(run.groups());
            Ok((rows_to_bytes(&rows), run.count()))
        };
        let brought: Result<Vec<_>> = (0..NODES).rev().map(run).collect();
        ready(brought.map(|brought| Some(Box::new(Brought(brought)) as Box<dyn FragmentResults>)))
    }
}

fn ready<T: Send + 'static>(value: T) -> BoxFuture<'static, T> {
    Box::pin(async move { value })
}

/// Spilled blocks, in a list.
#[derive(Default)]
struct Elsewhere(Vec<Vec<u8>>);

impl Scratch for Elsewhere {
    fn keep(&mut self, bytes: Vec<u8>) -> BoxFuture<'_, Result<usize>> {
        self.0.push(bytes);
        ready(Ok(self.0.len() - 1))
    }

    fn read(&mut self, number: usize) -> BoxFuture<'_, Result<Vec<u8>>> {
        ready(Ok(self.0[number].clone()))
    }
}

impl Transactions for Memory {
    fn to_shared(&self) -> Arc<dyn Database> {
        Arc::new(self.clone())
    }

    fn begin_transaction(&self, options: BeginOptions) -> BoxFuture<'_, Result<Box<dyn Transaction>>> {
        ready(Ok(self.cluster.begin(&options)))
    }

    fn reader(&self, _: ReadScope, at: Option<Timestamp>) -> Result<Box<dyn SnapshotReader>> {
        Ok(Box::new(Reader { memory: self.clone(), at }))
    }

    fn write_one(&self, _: Mutation, _: Option<Timestamp>) -> BoxFuture<'_, Result<Option<bool>>> {
        ready(Ok(None))
    }

    fn fresh_timestamp(&self) -> BoxFuture<'_, Result<Timestamp>> {
        ready(Ok(self.cluster.tick()))
    }

    fn skip_timestamps(&self, count: u64) -> BoxFuture<'_, Result<()>> {
        (0..count).for_each(|_| _ = self.cluster.tick());
        ready(Ok(()))
    }

    fn needs_leases(&self) -> bool {
        true
    }

    fn ingest(&self, mutations: Vec<Mutation>) -> BoxFuture<'_, Result<usize>> {
        ready(self.write(&mutations))
    }

    fn ingest_sorted(&self, keyspace: &str, puts: PackedPuts) -> BatchInFlight {
        assert!(puts.iter().map(|(_, put)| put.key).is_sorted_by(|one, other| one < other));
        let copy = Bytes::copy_from_slice;
        let mutations = Vec::from_iter(puts.iter().map(|(_, put)| {
            Mutation::new(keyspace.into(), copy(put.key), Some(copy(put.value)), put.is_new)
        }));
        Box::pin(std::future::ready(self.write(&mutations).map(|written| written < mutations.len())))
    }

    /// This implementation misses a key that was written with its old value.
    fn changed_keys<'a>(
        &'a self,
        keyspace: &'a str,
        start: Bytes,
        since: Snapshot,
    ) -> BoxFuture<'a, Result<Page>> {
        let [then, now] =
            [Some(Timestamp(since.0)), None].map(|at| BTreeSet::from_iter(self.entries(keyspace, at)));
        let keys = BTreeSet::from_iter(then.symmetric_difference(&now).map(|(key, _)| key.clone()));
        let keys = keys.into_iter().filter(|key| *key >= start && !key.starts_with(LARGE_VALUES));
        ready(Ok(Page { entries: keys.map(|key| (key, Bytes::new())).collect(), next: None }))
    }
}

impl Keyspaces for Memory {
    fn keyspace_id(&self, name: &KeyspaceName) -> Option<u32> {
        self.cluster.keyspace_id(name).map(|id| id.0)
    }

    fn create_catalog(&self) -> BoxFuture<'_, Result<()>> {
        self.cluster.create_keyspace(CATALOG);
        ready(Ok(()))
    }

    fn create_keyspace(
        &self,
        name: &str,
        _: Placement,
        _: KeyspaceHome<'_>,
    ) -> BoxFuture<'static, Result<()>> {
        self.cluster.create_keyspace(name);
        ready(Ok(()))
    }

    fn drop_keyspace(&self, name: &str) -> BoxFuture<'static, Result<()>> {
        self.cluster.drop_keyspace(name);
        ready(Ok(()))
    }
}

impl Counters for Memory {
    fn counters_id(&self) -> Option<u32> {
        Some(self.state().counters_id)
    }

    fn add(&self, key: Bytes, by: i64) -> BoxFuture<'static, Result<i64>> {
        let mut state = self.state();
        let number = state.numbers.entry(key).or_default();
        *number += by;
        ready(Ok(*number))
    }

    fn set(&self, key: Bytes, to: i64) -> BoxFuture<'static, Result<()>> {
        self.state().numbers.insert(key, to);
        ready(Ok(()))
    }

    fn add_guarded(&self, add: GuardedAdd) -> BoxFuture<'static, Option<i64>> {
        let numbers = &mut self.state().numbers;
        let [counter, guard] = [&add.key, &add.guard.0].map(|key| numbers.get(key).copied().unwrap_or(0));
        let sum = add.sum(counter, guard);
        numbers.extend(sum.map(|sum| (add.key, sum)));
        Box::pin(std::future::ready(sum))
    }
}

impl CatalogInvalidation for Memory {
    fn catalog_epoch(&self) -> CatalogEpoch {
        let at_ms = self.now().unsigned_abs() / 1000;
        // Each call invalidates the copies, since nodes of a test do not reach each other.
        CatalogEpoch { invalidations: at_ms, at_ms, until_ms: at_ms + 500 }
    }

    fn recent_timestamp(&self) -> BoxFuture<'_, Result<u64>> {
        ready(Ok(self.cluster.tick().0))
    }

    fn wait_for_nodes(&self) -> BoxFuture<'static, ()> {
        ready(())
    }

    fn begin_commit(&self) -> Box<dyn Send> {
        Box::new(())
    }

    fn wait_for_commits(&self) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }
}

impl VersionGates for Memory {
    fn has_feature(&self, _feature: Feature) -> bool {
        true
    }
}

impl AccessControl for Memory {
    fn authority(&self) -> Arc<Authority> {
        let State { roles, authority, .. } = &mut *self.state();
        let derive = || {
            let roles = roles.clone();
            Arc::new(Authority::unrestricted(move || roles))
        };
        authority.get_or_insert_with(derive).clone()
    }

    /// This implementation does not wait for the commit: the tests on real nodes cover that.
    fn change_roles(&self, changes: Vec<RoleChange>, _: Option<(TxnId, i64)>) -> BoxFuture<'_, Result<()>> {
        let mut state = self.state();
        changes.into_iter().for_each(|change| state.roles.apply(change));
        state.authority = None;
        ready(Ok(()))
    }

    fn await_roles(&self, _catalog_version: i64) -> BoxFuture<'_, Result<()>> {
        ready(Ok(()))
    }

    fn check_audit(&self) -> Result<()> {
        Ok(())
    }

    fn audit(&self, _statement: &str, _refusal: Option<&SqlError>) {}
}

impl ClusterSessions for Memory {
    fn sessions_and_jobs(&self, _: Option<WeakLock>) -> BoxFuture<'_, (Vec<Activity>, bool)> {
        Box::pin(std::future::ready((Vec::new(), true)))
    }

    fn notify(&self, _: Vec<Notification>) -> BoxFuture<'static, Result<()>> {
        ready(Ok(()))
    }
}

impl Resources for Memory {
    fn scratch(&self) -> Option<Box<dyn Scratch>> {
        Some(Box::new(Elsewhere::default()))
    }
}

impl Publishers for Memory {}

impl Runtime for Memory {
    fn sleep(&self, micros: u64) -> BoxFuture<'static, ()> {
        self.time.fetch_add(micros.div_ceil(1_000_000), Ordering::Relaxed);
        // It yields once, so that a loop of sleeps does not starve the work beside it.
        let mut has_yielded = false;
        Box::pin(std::future::poll_fn(move |context| {
            context.waker().wake_by_ref();
            if std::mem::replace(&mut has_yielded, true) {
                std::task::Poll::Ready(())
            } else {
                std::task::Poll::Pending
            }
        }))
    }

    /// A second later each time, from 2024-01-01 on.
    fn now(&self) -> i64 {
        757_382_400_000_000 + self.time.fetch_add(1, Ordering::Relaxed) as i64 * 1_000_000
    }

    fn random(&self) -> u64 {
        // An odd factor makes the numbers distinct.
        self.drawn.fetch_add(1, Ordering::Relaxed).wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(7)
    }
}
