//! A cluster of two partitions in memory, with the production operations and commit protocol.
//!
//! It grants every lock at once. Locks can be lost at any time, so isolation must not depend on them. No future of it ever waits.

mod transaction;

use crate::local::{LocalStorage, Route};
use crate::{KeyRange, Storage};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use trandb_api::KeyspaceName;
use trandb_api::txn::VisitValue;
use trandb_cluster::command::{Applied, Command};
use trandb_cluster::keyspace::{KeyKind, Placement};
use trandb_cluster::partition::PartitionState;
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::commit::{Effect, RETRY_MAX};
use trandb_cluster::txn::{
    Bounds, Commit, Coordinator, Grant, Isolation, KeyLock, KeyLockRequest, KeyOutcome, LockMode, LockReply,
    LockedValue, SeenRows, SpillPage, SpillRead, TxnEntry, TxnStep, WhenBusy,
};
use trandb_cluster::wire::{Entry, KeyOp, PackedEntries, Page, RangeScan, Versioned};
use trandb_cluster::{EncodedKey, Error, KeyspaceId, NodeId, PartitionId, Timestamp, TxnId};

/// See the [module](self). Clones share the data.
#[derive(Clone)]
pub struct MemoryCluster(Arc<Mutex<State>>);

type AccessHook = Box<dyn Fn(Access, &str, &[u8]) + Send>;

/// The kind of access to a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// It was read.
    Get,
    /// A scan has begun at it.
    Scan,
    /// A value was written to it.
    Put,
}

struct State {
    now: Timestamp,
    partitions: [PartitionState; 2],
    keyspaces: BTreeMap<String, KeyspaceId>,
    last_keyspace: u32,
    page_entries_max: usize,
    on_access: Option<AccessHook>,
    /// The operations that were attempted without a future.
    attempts: u64,
}

fn home(key: &EncodedKey) -> usize {
    usize::from(key.as_bytes().last().expect("keys are not empty") % 2)
}

impl State {
    fn tick(&mut self) -> Timestamp {
        self.now = self.now.plus(1);
        self.now
    }

    fn get(&self, key: &EncodedKey, at: Timestamp) -> Option<Versioned> {
        self.partitions[home(key)].get(key, at).expect("all versions are in memory")
    }

    fn latest(&self, key: &EncodedKey) -> Option<Versioned> {
        self.get(key, self.now)
    }

    fn report(&self, access: Access, key: &EncodedKey) {
        if let Some(hook) = &self.on_access
            && let Some((name, _)) = self.keyspaces.iter().find(|(_, id)| **id == key.keyspace())
        {
            hook(access, name, key.user_bytes());
        }
    }

    /// Runs the whole commit. Returns its timestamp.
    fn commit(&mut self, core: &Coordinator) -> Result<Timestamp, Error> {
        let plan =
            core.plan(|key| Some(PartitionId(home(key) as u32)), |_, _| [0, 1].map(PartitionId).into());
        let Some(mut commit) = Commit::new(core.txn(), plan.expect("is planned"), false) else {
            return Ok(core.read_at());
        };
        let (mut effects, mut committed) = (VecDeque::from(commit.begin()), None);
        while let Some(effect) = effects.pop_front() {
            match effect {
                Effect::Respond(result) => committed = Some(result),
                Effect::Send(call) => {
                    let (timestamp, steps) = (self.tick(), vec![TxnStep::clone(&call.step)]);
                    let entry = TxnEntry {
                        timestamp,
                        gc_floor: Timestamp::ZERO,
                        steps,
                        has_leases: true,
                        packs_outcomes: true,
                        in_steps: false,
                    };
                    let state = &mut self.partitions[call.partition.0 as usize];
                    let Applied::Txns(mut answers) = state.apply(state.applied() + 1, Command::Txn(entry))
                    else {
                        panic!("a step has an answer")
                    };
                    effects.extend(commit.handle_response(RETRY_MAX, call.id, Ok(answers.remove(0))));
                }
            }
        }
        committed
            .expect("a commit has an answer")
            .map_err(|failure| Error::conflict(format!("the commit has failed: {failure:?}")))
    }

    fn scan(&mut self, range: &KeyRange, limit: usize, at: Option<Timestamp>, keys_only: bool) -> Page {
        self.report(Access::Scan, &range.start);
        let limit = limit.min(self.page_entries_max);
        let at = at.unwrap_or_else(|| self.tick());
        let (start, end) = (range.start.clone(), Some(range.end.clone()));
        let scan = RangeScan {
            start,
            end,
            at,
            limit: limit as u32 + 1,
            bytes_max: u32::MAX,
            keys_only,
            is_reverse: range.is_reverse,
        };
        let found = self
            .partitions
            .iter()
            .flat_map(|state| state.scan(&scan).expect("all versions are in memory").entries);
        let mut entries: Vec<Entry> = found
            .map(|(key, found)| Entry { key: key.user_key(), value: found.value, version: found.version })
            .collect();
        entries.sort_by(|left, right| left.key.cmp(&right.key));
        if range.is_reverse {
            entries.reverse();
        }
        let has_more = entries.len() > limit;
        entries.truncate(limit);
        let last = entries.last().filter(|_| has_more);
        Page { cursor: last.map(|last| range.cursor(at, &last.key)), entries, at }
    }

    /// Like a leader, it takes no timestamp for a grant: the time to validate from is that of the key's own partition.
    fn lock(&mut self, request: KeyLockRequest) -> LockReply {
        let rows = request.condition.as_ref().filter(|rows| !rows.tries_latest);
        let at = rows.map(|rows| rows.snapshot.unwrap_or_else(|| self.tick()));
        let seen_at = |lock: &KeyLock, at| self.get(&lock.key, at);
        let outcome = |lock: &KeyLock| {
            if at.is_some_and(|at| seen_at(lock, at).is_none()) {
                return KeyOutcome::default();
            }
            let state = &self.partitions[home(&lock.key)];
            let newest = state.newest_timestamp(&lock.key).unwrap_or_default();
            let since = request.floor.max(state.last_timestamp()).max(newest);
            let found = LockedValue::new(self.latest(&lock.key), since);
            let grant = (PartitionId(home(&lock.key) as u32), Grant::new(1, 0));
            KeyOutcome { grant: lock.is_kept(&found).then_some(grant), found: Some(found) }
        };
        let seen = at.map(|at| SeenRows {
            at: Some(at),
            values: request.keys.iter().map(|lock| seen_at(lock, at)).collect(),
        });
        LockReply { keys: request.keys.iter().map(outcome).collect(), seen, ..LockReply::default() }
    }
}

impl Default for MemoryCluster {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(State {
            now: Timestamp(1 << 40),
            partitions: [PartitionState::new(), PartitionState::new()],
            keyspaces: [("default".to_owned(), KeyspaceId::DEFAULT)].into(),
            last_keyspace: KeyspaceId::DEFAULT.number(),
            page_entries_max: usize::MAX,
            on_access: None,
            attempts: 0,
        })))
    }
}

impl MemoryCluster {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("nobody panics with it")
    }

    /// Shortens the pages of all scans.
    pub fn limit_pages(&self, entries: usize) {
        self.state().page_entries_max = entries;
    }

    /// Reports each access to a key, with the name of its keyspace.
    pub fn on_access(&self, hook: impl Fn(Access, &str, &[u8]) + Send + 'static) {
        self.state().on_access = Some(Box::new(hook));
    }

    /// Creates a keyspace for binary keys, unless it exists.
    pub fn create_keyspace(&self, name: &str) {
        let state = &mut *self.state();
        state.last_keyspace += 1;
        state.keyspaces.entry(name.to_owned()).or_insert(KeyspaceId::new(
            state.last_keyspace,
            Placement::Range,
            KeyKind::Bytes,
        ));
    }

    /// Makes the keys of a keyspace unreachable.
    pub fn drop_keyspace(&self, name: &str) {
        self.state().keyspaces.remove(name);
    }

    /// The names of the keyspaces.
    pub fn keyspaces(&self) -> Vec<String> {
        self.state().keyspaces.keys().cloned().collect()
    }

    /// The ID of a keyspace.
    pub fn keyspace_id(&self, name: &str) -> Option<KeyspaceId> {
        self.state().keyspaces.get(name).copied()
    }

    /// A new timestamp.
    pub fn tick(&self) -> Timestamp {
        self.state().tick()
    }

    /// The state of a new transaction, without size limits.
    pub fn coordinator(&self, isolation: Isolation, read_only: bool, at: Option<Timestamp>) -> Coordinator {
        let (begin, bounds) = (self.tick(), Bounds { ops: usize::MAX / 4, bytes: usize::MAX / 4 });
        Coordinator::new(TxnId { begin, node: NodeId(1) }, isolation, read_only, at.unwrap_or(begin))
            .with_bounds(bounds)
    }

    /// Runs the whole commit of a transaction, and returns its timestamp.
    ///
    /// # Errors
    /// `conflict` if a partition has refused it.
    pub fn commit(&self, core: &Coordinator) -> Result<Timestamp, Error> {
        self.state().commit(core)
    }

    /// The latest version of a key.
    pub fn latest(&self, key: &EncodedKey) -> Option<Versioned> {
        self.state().latest(key)
    }
}

impl Storage for MemoryCluster {
    fn keyspace(&mut self, name: Option<&str>) -> Result<KeyspaceId, Error> {
        let name = name.unwrap_or("default");
        self.keyspace_id(name).ok_or_else(|| Error::missing_keyspace(name))
    }

    async fn admit(&mut self, key: &EncodedKey, _: &Bytes, _: bool) -> Result<(), Error> {
        self.state().report(Access::Put, key);
        Ok(())
    }

    fn lifetime(&self, _: &EncodedKey) -> Option<Lifetime> {
        None
    }

    async fn timestamp(&mut self) -> Result<Timestamp, Error> {
        Ok(self.tick())
    }

    async fn read(&mut self, keys: Vec<(EncodedKey, Timestamp)>) -> Result<Vec<Option<Versioned>>, Error> {
        let state = self.state();
        keys.iter().for_each(|(key, _)| state.report(Access::Get, key));
        Ok(keys.iter().map(|(key, at)| state.get(key, *at)).collect())
    }

    async fn read_latest(&mut self, keys: Vec<EncodedKey>) -> Result<Vec<Option<Versioned>>, Error> {
        let now = self.state().now;
        self.read(keys.into_iter().map(|key| (key, now)).collect()).await
    }

    async fn read_now(
        &mut self,
        keys: Vec<EncodedKey>,
    ) -> Result<(Timestamp, Vec<Option<Versioned>>), Error> {
        Ok((self.tick(), self.read_latest(keys).await?))
    }

    async fn scan(
        &mut self,
        range: &KeyRange,
        limit: usize,
        at: Option<Timestamp>,
        keys_only: bool,
    ) -> Result<Page, Error> {
        Ok(self.state().scan(range, limit, at, keys_only))
    }

    async fn read_spilled(&mut self, read: SpillRead) -> Result<SpillPage, Error> {
        read.run().map_err(|error| Error::internal(error.to_string()))
    }

    async fn lock(&mut self, request: KeyLockRequest) -> Result<LockReply, Error> {
        Ok(self.state().lock(request))
    }

    async fn lower_locks(&mut self, _: TxnId, _: Vec<(EncodedKey, Option<LockMode>)>) {}
}

impl LocalStorage for MemoryCluster {
    /// Refuses three operations in seven, so that tests run both forms of each.
    fn admitted_route(&mut self, name: &KeyspaceName, _: bool) -> Option<Route> {
        let state = &mut *self.state();
        state.attempts += 1;
        Some((*state.keyspaces.get(&**name).filter(|_| state.attempts % 7 >= 3)?, None))
    }

    fn local_timestamp(&mut self) -> Option<Timestamp> {
        Some(self.tick())
    }

    fn read_local(&mut self, _: Option<PartitionId>, gets: &[KeyOp], visit: VisitValue<'_>) -> Option<()> {
        let state = self.state();
        for get in gets {
            let KeyOp::Get { key, at } = get else { return None };
            state.report(Access::Get, key);
            visit(state.get(key, at.unwrap_or(state.now)).as_ref().map(|found| &found.value[..]));
        }
        Some(())
    }

    fn scan_local(&mut self, _: Option<PartitionId>, scan: &RangeScan) -> Option<PackedEntries> {
        let RangeScan { start, end, at, limit, is_reverse, .. } = scan.clone();
        let range = KeyRange { start, end: end?, at: None, partition: None, is_reverse };
        let page = self.state().scan(&range, limit as usize, Some(at), false);
        let mut packed = PackedEntries { more: page.cursor.is_some(), ..PackedEntries::default() };
        page.entries.iter().for_each(|entry| packed.push(&entry.key, &entry.value));
        Some(packed)
    }

    fn admit_local(&mut self, key: &EncodedKey, _: &Bytes) -> Option<()> {
        self.state().report(Access::Put, key);
        Some(())
    }

    fn lock_local(
        &mut self,
        _: Option<PartitionId>,
        txn: TxnId,
        floor: Timestamp,
        lock: &KeyLock,
    ) -> Option<LockedValue> {
        let (keys, when_busy) = (vec![lock.clone()], WhenBusy::Stop);
        self.state().lock(KeyLockRequest { txn, floor, keys, when_busy, condition: None }).keys.pop()?.found
    }
}
