//! The cluster's implementation of [`Storage`].

use super::commit::Failed;
use super::locks::Locks;
use super::spill::read_spilled;
use crate::access::Admission;
use crate::context::Routes;
use crate::kv::KvClient;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_api::KeyspaceName;
use trandb_api::txn::VisitValue;
use trandb_backend::RequestContext;
use trandb_cluster::system::DEFAULT_KEYSPACE;
use trandb_cluster::table::RoutingTable;
use trandb_cluster::times::Lifetime;
use trandb_cluster::txn::{
    Coordinator, KeyLock, KeyLockRequest, LockMode, LockReply, LockedValue, SpillPage, SpillRead,
};
use trandb_cluster::wire::{KeyOp, PackedEntries, Page, RangeScan, Versioned};
use trandb_cluster::{EncodedKey, Error, ErrorCode, KeyspaceId, PartitionId, Timestamp, TxnId};
use trandb_coordinator::local::{LocalStorage, Route};
use trandb_coordinator::{KeyRange, Storage};

/// The keyspaces of a transaction's snapshot. A keyspace that was dropped and created again has the same name but other contents, so
/// the transaction must not read it.
pub(super) struct SnapshotKeyspaces {
    /// The routing table when the snapshot was taken. None if each operation takes its own.
    at_begin: Option<Arc<RoutingTable>>,
    /// Keyspaces that were created since, as they were first resolved.
    later: BTreeMap<String, KeyspaceId>,
    /// The snapshot, if the client chose one in the past.
    past: Option<Timestamp>,
}

impl SnapshotKeyspaces {
    pub(super) fn new(kv: &KvClient, core: &Coordinator) -> Self {
        let at_begin = (!core.wants_own_snapshots()).then(|| kv.context.routing_table());
        Self { at_begin, later: BTreeMap::new(), past: core.reads_chosen_past().then(|| core.read_at()) }
    }

    /// Checks that the transaction may use the keyspace that a routing table has for a name.
    #[inline]
    fn check_use(
        &mut self,
        name: &str,
        current: KeyspaceId,
        table: &Arc<RoutingTable>,
        on_dropped: fn(&Error),
    ) -> Result<(), Error> {
        if self.at_begin.as_ref().is_some_and(|at_begin| !Arc::ptr_eq(at_begin, table)) {
            self.check(name, current).inspect_err(on_dropped)?;
        }
        self.past.map_or(Ok(()), |at| table.check_readable(current, at))
    }

    /// Begins a new snapshot of a transaction that has one for each statement.
    #[inline]
    pub(super) fn renew(&mut self, kv: &KvClient, core: &Coordinator, routes: &Routes) {
        let is_current = |at_begin| Arc::ptr_eq(at_begin, &routes.table);
        if self.past.is_some() || !self.at_begin.as_ref().is_some_and(is_current) {
            *self = Self::new(kv, core);
        }
    }

    fn check(&mut self, name: &str, current: KeyspaceId) -> Result<(), Error> {
        let Some(at_begin) = &self.at_begin else { return Ok(()) };
        let first = match self.later.get(name) {
            Some(&first) => first,
            None => at_begin.keyspace(Some(name)).unwrap_or_else(|_| {
                self.later.insert(name.to_owned(), current);
                current
            }),
        };
        if first != current {
            return Err(Error::conflict(format!(
                "the keyspace {name} was dropped after the transaction began"
            )));
        }
        Ok(())
    }
}

/// The cluster's storage, for the duration of one request.
pub(super) struct ClusterStorage<'a> {
    pub(super) kv: &'a KvClient,
    pub(super) request: &'a RequestContext,
    pub(super) keyspaces: &'a mut SnapshotKeyspaces,
}

impl ClusterStorage<'_> {
    /// Resolves a keyspace's name. `on_dropped` gets the error if that is no longer the keyspace of the snapshot.
    fn resolve(&mut self, name: Option<&str>, on_dropped: fn(&Error)) -> Result<KeyspaceId, Error> {
        let current = self.kv.keyspace(name)?;
        let table = &self.kv.context.routes.borrow().table;
        self.keyspaces
            .check_use(name.unwrap_or(DEFAULT_KEYSPACE), current, table, on_dropped)
            .map(|()| current)
    }

    /// Raises the floor of a lock request. In an idle partition, a long transaction would otherwise be validated from its start.
    fn recent_floor(&self, floor: Timestamp) -> Timestamp {
        floor.max(self.kv.context.time.recent_timestamp().unwrap_or_default())
    }

    /// See [`Transaction::validate_early`](trandb_api::txn::Transaction::validate_early).
    pub(super) fn validate_early(&self, core: &Coordinator) -> Result<(), Error> {
        let (context, table) = (&self.kv.context, self.kv.context.routing_table());
        let conflict = core.sample_reads().find_map(|read @ (start, end, _)| {
            let check =
                |id| context.replicas.get(id)?.read_core(|replica| replica.state().first_change(read))?;
            match end {
                Some(end) => table.map().partitions_in(start, end).into_iter().find_map(check),
                None => check(table.map().partition_of(start)?),
            }
        });
        conflict.map_or(Ok(()), |conflict| Err(Failed::refused(self.kv, &conflict).error))
    }
}

/// Counts an error that ends the transaction before its commit.
fn count_conflict(cause: &'static str, error: &Error) {
    if error.code == ErrorCode::Conflict {
        metrics::counter!("trandb_txn_aborts_total", "cause" => cause).increment(1);
    }
}

impl Storage for ClusterStorage<'_> {
    fn keyspace(&mut self, name: Option<&str>) -> Result<KeyspaceId, Error> {
        self.resolve(name, |error| count_conflict("dropped", error))
    }

    fn bound_keyspace(&mut self, name: &KeyspaceName) -> Result<KeyspaceId, Error> {
        let routes = self.kv.context.routes.borrow();
        let Some((keyspace, _)) = routes.route(name) else { return self.keyspace(Some(name)) };
        self.keyspaces
            .check_use(name, keyspace, &routes.table, |error| count_conflict("dropped", error))
            .map(|()| keyspace)
    }

    async fn admit(&mut self, key: &EncodedKey, value: &Bytes, is_spilled: bool) -> Result<(), Error> {
        self.kv.check_put_quota(key, (Some(value), None), self.request).await?;
        if is_spilled {
            return self.kv.context.no_disk_space().map_or(Ok(()), Err);
        }
        self.kv.admit(key, value.len(), false, self.request).await
    }

    fn lifetime(&self, key: &EncodedKey) -> Option<Lifetime> {
        self.kv.lifetime(key)
    }

    async fn timestamp(&mut self) -> Result<Timestamp, Error> {
        self.kv.timestamp(self.request).await
    }

    async fn read(&mut self, keys: Vec<(EncodedKey, Timestamp)>) -> Result<Vec<Option<Versioned>>, Error> {
        let values = self.kv.read_values(keys.into_iter().map(|(key, at)| (key, Some(at))), self.request);
        values.await.inspect_err(|error| count_conflict("too_old", error))
    }

    async fn read_latest(&mut self, keys: Vec<EncodedKey>) -> Result<Vec<Option<Versioned>>, Error> {
        self.kv.read_values(keys.into_iter().map(|key| (key, None)), self.request).await
    }

    async fn read_now(
        &mut self,
        keys: Vec<EncodedKey>,
    ) -> Result<(Timestamp, Vec<Option<Versioned>>), Error> {
        self.kv.read_at_new_snapshot(keys, self.request).await
    }

    async fn scan(
        &mut self,
        range: &KeyRange,
        limit: usize,
        at: Option<Timestamp>,
        keys_only: bool,
    ) -> Result<Page, Error> {
        let page = match at {
            Some(at) => self.kv.scan_range(range, limit, at, keys_only, self.request).await,
            None => self.kv.scan_at_new_snapshot(range, limit, keys_only, self.request).await,
        };
        page.inspect_err(|error| count_conflict("too_old", error))
    }

    async fn read_spilled(&mut self, read: SpillRead) -> Result<SpillPage, Error> {
        read_spilled(&self.kv.context.disk, read).await
    }

    async fn lock(&mut self, mut request: KeyLockRequest) -> Result<LockReply, Error> {
        request.floor = self.recent_floor(request.floor);
        let reply = Locks::of(self.kv).lock_keys(request, self.request).await;
        reply.inspect_err(|error| {
            count_conflict(if error.is_deadlock() { "deadlock" } else { "too_old" }, error)
        })
    }

    async fn lower_locks(&mut self, txn: TxnId, keys: Vec<(EncodedKey, Option<LockMode>)>) {
        if !keys.is_empty() {
            Locks::of(self.kv).forget_blockers(txn);
        }
        Locks::of(self.kv).lower_locks(txn, keys, self.request).await;
    }
}

/// This node's replicas, for the duration of one operation that does not wait.
pub(super) struct LocalReplicas<'a> {
    pub(super) kv: &'a KvClient,
    pub(super) request: &'a RequestContext,
    pub(super) keyspaces: &'a mut SnapshotKeyspaces,
    pub(super) routes: &'a Routes,
    /// The partition to which the transaction is known to have sent a lock request.
    pub(super) asked: &'a mut Option<PartitionId>,
}

impl LocalStorage for LocalReplicas<'_> {
    #[inline(always)]
    fn admitted_route(&mut self, name: &KeyspaceName, locks: bool) -> Option<Route> {
        Admission::of(self.kv).local_route((self.routes, name), locks, self.request, |keyspace, table| {
            self.keyspaces.check_use(name, keyspace, table, |_| {}).is_ok()
        })
    }

    fn local_timestamp(&mut self) -> Option<Timestamp> {
        self.kv.timestamp_now()
    }

    #[inline]
    fn read_local(&mut self, only: Option<PartitionId>, gets: &[KeyOp], visit: VisitValue<'_>) -> Option<()> {
        self.kv.visit_local(only, gets, visit)
    }

    fn scan_local(&mut self, only: Option<PartitionId>, scan: &RangeScan) -> Option<PackedEntries> {
        self.kv.scan_whole_local(only, scan)
    }

    #[inline]
    fn admit_local(&mut self, key: &EncodedKey, value: &Bytes) -> Option<()> {
        let (Routes { table, full, impaired, .. }, context) = (self.routes, &self.kv.context);
        let bytes = key.as_bytes().len() + value.len();
        let is_admitted = full.is_empty()
            && impaired.is_empty()
            && !table.limits().contains_key(&key.keyspace())
            && table.lifetime(key.keyspace()).is_none()
            && context.admit_at_once(bytes);
        is_admitted.then_some(())
    }

    fn lock_local(
        &mut self,
        only: Option<PartitionId>,
        txn: TxnId,
        floor: Timestamp,
        lock: &KeyLock,
    ) -> Option<LockedValue> {
        let partition = only.or_else(|| self.routes.table.partition_of(&lock.key))?;
        Locks::of(self.kv).lock_free_key((txn, self.asked), partition, floor, lock)
    }
}
