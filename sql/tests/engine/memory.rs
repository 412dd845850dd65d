//! A database in memory for tests: transactions see one moment, and the second of two that write the same key is refused.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use trandb_sql::catalog::Object;
use trandb_sql::encoding::{LARGE_VALUES, Loaded};
use trandb_sql::kv::{
    AccessControl, BatchInFlight, CatalogEpoch, CatalogInvalidation, ClusterSessions, Counters, Feature,
    GuardedAdd, Keyspaces, KvTransaction, Publishers, Resources, Runtime, Scratch, Transactions,
    VersionGates,
};
use trandb_sql::privileges::{Authority, RoleChange, Roles};
use trandb_sql::pushdown::{
    Answers, Count, Found, Fragment, PackedPage, Run, rows_from_bytes, rows_to_bytes,
};
use trandb_sql::store::{
    Activity, Amendment, Begin, KeyspaceHome, Lease, Lock, Notification, PackedPuts, Page, Placement, Put,
    Range, Reading, Values, WeakLock,
};
use trandb_sql::value::Value;
use trandb_sql::{Result, SqlError, state};
use trandb_sql_catalog::stored::{row_key, row_value};

type Key = (Arc<str>, Bytes);

/// Nodes that have a part of each table, as far as fragments are told.
const NODES: usize = 3;

const PARENTS_PER_PAGE: usize = 150;

/// The results of fragments, as other nodes would return them.
struct Brought(Vec<(Bytes, Count)>);

impl Answers for Brought {
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Found>>> {
        let next = self.0.pop().map(|(rows, count)| Ok(Found { rows: rows_from_bytes(&rows)?, count }));
        ready(next.transpose())
    }
}

#[derive(Default)]
struct State {
    values: Arc<BTreeMap<Key, Bytes>>,
    changed: BTreeMap<Key, u64>,
    numbers: BTreeMap<Bytes, i64>,
    counters_id: u32,
    version: u64,
    /// Every session is a superuser, as in a cluster without users.
    roles: Roles,
    authority: Option<Arc<Authority>>,
    /// Runs during the next commit of a session, whose lease then expires.
    during_commit: Option<Box<dyn FnOnce() + Send>>,
}

/// See the module.
#[derive(Clone)]
pub(crate) struct Memory {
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
    version: u32,
}

impl Default for Memory {
    fn default() -> Self {
        trandb_sql::register_extensions();
        Self {
            state: Arc::default(),
            time: Arc::default(),
            drawn: Arc::default(),
            fragments: Arc::default(),
            large_accesses: Arc::default(),
            catalog_scans: Arc::default(),
            version: 12,
        }
    }
}

impl Memory {
    /// Rewrites the catalog's records as an earlier release would have written them. Only new nodes see that.
    pub(crate) fn age_records(&self, age: impl Fn(Object) -> Object) {
        let mut state = self.state();
        for record in Arc::make_mut(&mut state.values).values_mut() {
            if let Ok(object) = Object::decode(record) {
                *record = age(object).encode().expect("was decoded").into();
            }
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
    #[allow(dead_code, reason = "only some test programs use it")]
    pub(crate) fn put_old_row(&self, table: &str, values: &[Value]) {
        let named =
            |record: &Bytes| Object::decode(record).ok()?.as_table().filter(|own| own.name == table).cloned();
        let table = self.catalog_entries().values().find_map(named).expect("the table exists");
        let (key, row) = (row_key(&table, values), row_value(&table, values, &[]).expect("can be stored"));
        Arc::make_mut(&mut self.state().values).insert((table.rows.keyspace.clone(), key), row);
    }

    /// Deletes the catalog's log of changes, which release 1595379 did not write.
    #[allow(dead_code, reason = "only some test programs use it")]
    pub(crate) fn forget_catalog_log(&self) {
        Arc::make_mut(&mut self.state().values).retain(|(_, key), _| !key.starts_with(b"change/"));
    }

    /// The object records of the catalog, as a backup has them.
    #[allow(dead_code, reason = "only some test programs use it")]
    pub(crate) fn catalog_entries(&self) -> BTreeMap<Bytes, Bytes> {
        let values = self.state().values.clone();
        let is_record = |(keyspace, key): &Key| {
            &**keyspace == trandb_sql::store::CATALOG && key.starts_with(trandb_sql::kv::catalog::OBJECTS)
        };
        values
            .iter()
            .filter(|(key, _)| is_record(key))
            .map(|((_, key), record)| (key.clone(), record.clone()))
            .collect()
    }

    /// Replaces all counters with those of a cluster that has not used its sequences, as a standby's resync may.
    pub(crate) fn replace_counters(&self) {
        let mut state = self.state();
        state.numbers.retain(|key, _| !key.starts_with(b"sequence/"));
        state.counters_id += 1;
    }

    /// The same data in a cluster of version 11.
    #[allow(dead_code, reason = "only some test programs use it")]
    pub(crate) fn at_version_11(&self) -> Self {
        Self { version: 11, ..self.clone() }
    }

    fn count_write(&self, key: &[u8]) {
        self.large_accesses[1].fetch_add(key.starts_with(LARGE_VALUES).into(), Ordering::Relaxed);
    }

    /// The number of values that are stored out of line.
    pub(crate) fn large_values(&self) -> usize {
        self.state().values.keys().filter(|(_, key)| key.starts_with(LARGE_VALUES)).count()
    }

    /// The number of stored records that contain this text.
    #[allow(dead_code, reason = "only some test programs use it")]
    pub(crate) fn records_with(&self, text: &str) -> usize {
        self.state().values.values().filter(|value| String::from_utf8_lossy(value).contains(text)).count()
    }

    /// Delays the next commit of a session until `action` has run.
    #[allow(dead_code, reason = "only some test programs use it")]
    pub(crate) fn during_next_commit(&self, action: impl FnOnce() + Send + 'static) {
        self.state().during_commit = Some(Box::new(action));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("nobody panics with it")
    }
}

struct Txn {
    memory: Memory,
    begin: Begin,
    snapshot: Arc<BTreeMap<Key, Bytes>>,
    /// The snapshots of the other nesting levels, and those of cursors.
    levels: BTreeMap<usize, Arc<BTreeMap<Key, Bytes>>>,
    level: usize,
    saved: BTreeMap<usize, Arc<BTreeMap<Key, Bytes>>>,
    since: u64,
    written: BTreeMap<Key, Option<Bytes>>,
    checked: BTreeSet<Key>,
    /// The version at which each key was locked, from which on it must not change.
    locked: BTreeMap<Key, u64>,
    savepoints: Vec<BTreeMap<Key, Option<Bytes>>>,
    lease: Option<Lease>,
}

impl Txn {
    fn page(&self, range: &Range, limit: usize) -> Page {
        let mut entries = self.entries(range, limit + 1, false);
        let next = entries.get(limit).map(|(key, _)| key.clone());
        entries.truncate(limit);
        Page { entries, next }
    }

    /// A page with the large values that a fragment needs.
    fn with_values(
        &self,
        run: &mut Run,
        page: Page,
        keyspace: &Arc<str>,
        has_parents: bool,
    ) -> Result<PackedPage> {
        let page = PackedPage::from(page);
        let Some(incomplete) = run.incomplete(&page, has_parents)? else { return Ok(page) };
        let keys = incomplete.pointers.iter().map(|pointer| pointer.key.clone());
        let loaded: Loaded =
            keys.filter_map(|key| Some((key.clone(), self.read(&(keyspace.clone(), key))?))).collect();
        incomplete.complete(&loaded)
    }

    fn read(&self, key: &Key) -> Option<Bytes> {
        self.memory.large_accesses[0].fetch_add(key.1.starts_with(LARGE_VALUES).into(), Ordering::Relaxed);
        self.written.get(key).cloned().unwrap_or_else(|| self.snapshot.get(key).cloned())
    }

    /// The first or the last entries of a range.
    fn entries(&self, range: &Range, limit: usize, is_reverse: bool) -> Vec<(Bytes, Bytes)> {
        let start = (range.keyspace.clone(), range.start.clone());
        let end = match &range.stored_end() {
            Some(end) => (range.keyspace.clone(), end.clone()).max(start.clone()),
            None => (format!("{}\0", range.keyspace).into(), Bytes::new()),
        };
        let committed = self.snapshot.range(&start..&end).filter(|(key, _)| !self.written.contains_key(key));
        let own = self.written.range(&start..&end).filter_map(|(key, value)| Some((key, value.as_ref()?)));
        let mut all: Vec<_> = match is_reverse {
            true => committed.rev().take(limit).chain(own.rev().take(limit)).collect(),
            false => committed.take(limit).chain(own.take(limit)).collect(),
        };
        all.sort_by(|left, right| if is_reverse { right.0.cmp(left.0) } else { left.0.cmp(right.0) });
        all.into_iter().take(limit).map(|(key, value)| (key.1.clone(), value.clone())).collect()
    }
}

fn ready<T: Send + 'static>(value: T) -> BoxFuture<'static, T> {
    Box::pin(async move { value })
}

impl KvTransaction for Txn {
    fn begin_statement(&mut self) -> BoxFuture<'_, Result<()>> {
        self.levels.retain(|level, _| *level < self.level);
        if !self.begin.isolation.has_single_snapshot() {
            self.snapshot = self.memory.state().values.clone();
        }
        ready(Ok(()))
    }

    fn has_single_snapshot(&self) -> bool {
        self.begin.isolation.has_single_snapshot()
    }

    fn get<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        key: Bytes,
        how: Reading,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        let key = (keyspace.clone(), key);
        if matches!(how, Reading::Current | Reading::Checked) {
            self.checked.insert(key.clone());
        }
        ready(Ok(self.read(&key)))
    }

    fn try_lock<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: &'a [Bytes],
        _: Lock,
        _: Duration,
    ) -> BoxFuture<'a, Result<Option<Values>>> {
        let newest = |key: &Bytes| {
            let key = (keyspace.clone(), key.clone());
            self.locked.entry(key.clone()).or_insert(self.memory.state().version);
            self.written.get(&key).cloned().unwrap_or_else(|| self.memory.state().values.get(&key).cloned())
        };
        ready(Ok(Some(keys.iter().map(newest).collect())))
    }

    fn amend(&mut self, amendment: Amendment) -> BoxFuture<'_, Result<()>> {
        match amendment {
            Amendment::Savepoints(count) => self.savepoints.resize(count, self.written.clone()),
            Amendment::RollBack => self.written = self.savepoints.last().expect("there is one").clone(),
            Amendment::Discard(keyspace) => self.written.retain(|key, _| key.0 != keyspace),
            Amendment::Snapshot(level) => {
                self.levels.insert(std::mem::replace(&mut self.level, level), self.snapshot.clone());
                self.snapshot = self.levels.remove(&level).unwrap_or_else(|| self.snapshot.clone());
            }
            Amendment::SaveSnapshot(slot) => _ = self.saved.insert(slot, self.snapshot.clone()),
            Amendment::RestoreSnapshot(slot) => self.snapshot = self.saved[&slot].clone(),
            Amendment::Create(_)
            | Amendment::Observe(_)
            | Amendment::ReadLatest(_)
            | Amendment::ExpectBulk
            | Amendment::DoubleLimits
            | Amendment::ForbidReferences(..)
            | Amendment::Guard(..)
            | Amendment::ForbidWrites { .. } => {}
        }
        ready(Ok(()))
    }

    fn written(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        let keys =
            self.written.keys().filter(|key| key.0 == range.keyspace && !key.1.starts_with(LARGE_VALUES));
        ready(Ok(Page { entries: keys.map(|key| (key.1.clone(), Bytes::new())).collect(), next: None }))
    }

    fn scan(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        self.memory
            .catalog_scans
            .fetch_add((*range.keyspace == *trandb_sql::store::CATALOG).into(), Ordering::Relaxed);
        // Small pages, so that what goes on after one is tested as well.
        ready(Ok(self.page(&range, range.limit.min(7))))
    }

    fn scan_reverse(&mut self, range: Range) -> BoxFuture<'_, Result<Page>> {
        let limit = range.limit.min(7);
        let mut entries = self.entries(&range, limit + 1, true);
        let next = entries.get(limit).map(|_| entries[limit - 1].0.clone());
        entries.truncate(limit);
        ready(Ok(Page { entries, next }))
    }

    /// Every fourth fragment is refused. A refused aggregate is followed by its scan's fragment, so alternating would refuse all aggregates.
    fn send(
        &mut self,
        range: Range,
        fragment: Arc<Fragment>,
    ) -> BoxFuture<'_, Result<Option<Box<dyn Answers>>>> {
        if self.memory.fragments.fetch_add(1, Ordering::Relaxed) % 4 == 3 {
            return ready(Ok(None));
        }
        let entries = self.entries(&range, usize::MAX, false);
        let run = |node: usize| {
            let fragment = Fragment::from_bytes(&fragment.to_bytes()?)?;
            let mut run = Run::new(Arc::new(fragment));
            let share = entries.len().div_ceil(NODES);
            let first_key = |node: usize| entries.get(node * share).map(|(key, _)| key.clone());
            let (mut own, mut rows) =
                (entries.chunks(share.max(1)).nth(node).unwrap_or_default(), Vec::new());
            let end = first_key(node + 1).or_else(|| range.end.clone());
            let mut unread = if node == 0 { Some(range.start.clone()) } else { first_key(node) };
            while let Some(start) = unread {
                let page = Page { entries: own.to_vec(), next: None };
                let page = self.with_values(&mut run, page, &range.keyspace, false)?;
                let scanned = Range { start, end: end.clone(), limit: PARENTS_PER_PAGE, ..range.clone() };
                let parents = match run.parents_of(&page, &scanned) {
                    Some(range) => {
                        self.with_values(&mut run, self.page(&range, range.limit), &range.keyspace, true)?
                    }
                    None => PackedPage::default(),
                };
                let (found, next) = run.take(&page, &parents)?;
                rows.extend(found);
                own = &own
                    [next.as_ref().map_or(own.len(), |next| own.partition_point(|(key, _)| key < next))..];
                unread = next;
            }
            rows.extend(run.groups());
            Ok((rows_to_bytes(&rows), run.count()))
        };
        let brought: Result<Vec<_>> = (0..NODES).rev().map(run).collect();
        ready(brought.map(|brought| Some(Box::new(Brought(brought)) as Box<dyn Answers>)))
    }

    fn get_all<'a>(
        &'a mut self,
        keyspace: &'a Arc<str>,
        keys: Vec<Bytes>,
        how: Reading,
    ) -> BoxFuture<'a, Result<Vec<Option<Bytes>>>> {
        Box::pin(async move {
            let mut values = Vec::new();
            for key in keys {
                values.push(self.get(keyspace, key, how).await?);
            }
            Ok(values)
        })
    }

    fn write_all(&mut self, puts: Vec<Put>) -> BoxFuture<'_, Result<usize>> {
        let count = puts.len();
        for (done, put) in puts.into_iter().enumerate() {
            let key = (put.keyspace, put.key);
            if put.is_new {
                self.checked.insert(key.clone());
                if self.read(&key).is_some() {
                    return ready(Ok(done));
                }
            }
            if put.value.is_some() {
                self.memory.count_write(&key.1);
            }
            self.written.insert(key, put.value);
        }
        ready(Ok(count))
    }

    fn set_lease(&mut self, lease: Lease) {
        self.lease = Some(lease);
    }

    fn commit(mut self: Box<Self>) -> BoxFuture<'static, Result<()>> {
        let delayed =
            self.lease.take().and_then(|lease| Some((lease, self.memory.state().during_commit.take()?)));
        if let Some((lease, action)) = delayed {
            let thread = std::thread::Builder::new().stack_size(trandb_sql::STACK_BYTES);
            std::thread::scope(|scope| thread.spawn_scoped(scope, action).expect("starts").join())
                .expect("passes");
            return Box::pin(async move {
                (lease.renew)()
                    .await?
                    .ok_or_else(|| SqlError::new(state::SERIALIZATION_FAILURE, "the lease has expired"))?;
                self.commit().await
            });
        }
        self.snapshot = Arc::default();
        let mut state = self.memory.state();
        let since =
            |key: &Key| self.locked.get(key).filter(|_| !self.checked.contains(key)).unwrap_or(&self.since);
        let is_stale = |key: &Key| state.changed.get(key).is_some_and(|at| at > since(key));
        if self.begin.isolation.has_single_snapshot()
            && self.written.keys().chain(&self.checked).chain(self.locked.keys()).any(is_stale)
        {
            return ready(Err(SqlError::new(state::SERIALIZATION_FAILURE, "could not serialize access")));
        }
        state.version += 1;
        let version = state.version;
        for (key, value) in &self.written {
            state.changed.insert(key.clone(), version);
            match value {
                Some(value) => drop(Arc::make_mut(&mut state.values).insert(key.clone(), value.clone())),
                None => drop(Arc::make_mut(&mut state.values).remove(key)),
            }
        }
        drop(state);
        ready(Ok(()))
    }

    fn abort(self: Box<Self>) -> BoxFuture<'static, ()> {
        ready(())
    }
}

/// What is kept elsewhere stands in a list.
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
    fn begin(&self, begin: Begin) -> BoxFuture<'static, Result<Box<dyn KvTransaction>>> {
        let (snapshot, since) = {
            let state = self.state();
            (state.values.clone(), state.version)
        };
        let txn = Txn {
            memory: self.clone(),
            begin,
            snapshot,
            levels: BTreeMap::new(),
            level: 0,
            saved: BTreeMap::new(),
            since,
            written: BTreeMap::new(),
            checked: BTreeSet::new(),
            locked: BTreeMap::new(),
            savepoints: Vec::new(),
            lease: None,
        };
        ready(Ok(Box::new(txn) as Box<dyn KvTransaction>))
    }

    fn can_ingest(&self) -> bool {
        true
    }

    fn ingest(&self, puts: Vec<Put>) -> BoxFuture<'_, Result<usize>> {
        let mut state = self.state();
        let (values, mut first_refused) = (Arc::make_mut(&mut state.values), puts.len());
        for (place, Put { keyspace, key, value, is_new }) in puts.into_iter().enumerate() {
            if value.is_some() {
                self.count_write(&key);
            }
            match ((keyspace, key), value) {
                (key, _) if is_new && values.contains_key(&key) => first_refused = first_refused.min(place),
                (key, Some(value)) => drop(values.insert(key, value)),
                (key, None) => drop(values.remove(&key)),
            }
        }
        ready(Ok(first_refused))
    }

    fn can_ingest_sorted(&self) -> bool {
        true
    }

    fn ingest_sorted(&self, keyspace: &str, puts: PackedPuts) -> BatchInFlight {
        assert!(puts.iter().map(|(_, put)| put.key).is_sorted_by(|one, other| one < other));
        let (mut state, keyspace) = (self.state(), Arc::<str>::from(keyspace));
        let (values, mut has_duplicates) = (Arc::make_mut(&mut state.values), false);
        for (_, put) in puts.iter() {
            self.count_write(put.key);
            let key = (keyspace.clone(), Bytes::copy_from_slice(put.key));
            match put.is_new && values.contains_key(&key) {
                true => has_duplicates = true,
                false => drop(values.insert(key, Bytes::copy_from_slice(put.value))),
            }
        }
        Box::pin(std::future::ready(Ok(has_duplicates)))
    }
}

impl Keyspaces for Memory {
    fn create_keyspace(&self, _: &str, _: Placement, _: KeyspaceHome<'_>) -> BoxFuture<'static, Result<()>> {
        ready(Ok(()))
    }

    fn drop_keyspace(&self, name: &str) -> BoxFuture<'static, Result<()>> {
        Arc::make_mut(&mut self.state().values).retain(|(keyspace, _), _| **keyspace != *name);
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
        ready(Ok(self.state().version))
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
    fn has_feature(&self, feature: Feature) -> bool {
        self.version >= feature.since()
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

    fn change_role(&self, change: RoleChange) -> BoxFuture<'static, Result<()>> {
        let mut state = self.state();
        state.roles.apply(change);
        state.authority = None;
        ready(Ok(()))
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
