//! The transaction interface on the partitions in memory.

use super::MemoryCluster;
use crate::{local, sql};
use bytes::Bytes;
use std::time::Duration;
use trandb_api::KeyspaceName;
use trandb_api::txn::{
    BeginOptions, CommitCondition, CommitOptions, Control, LocalKeys, Lock, LockMode, LockRequest,
    LockResult, Mutation, PackedEntries, Page, Pending, Range, ReadMode, ScanKind, Transaction, Values,
    VisitValue,
};
use trandb_cluster::txn::Coordinator;
use trandb_cluster::{Error, Timestamp, TxnId};

struct MemoryTransaction {
    cluster: MemoryCluster,
    core: Coordinator,
}

impl MemoryCluster {
    /// Begins a transaction. Like that of a node without the oracle, it takes its snapshot only when it needs one.
    pub fn begin(&self, options: &BeginOptions) -> Box<dyn Transaction> {
        let mut core = self.coordinator(options.isolation, options.read_only, options.at);
        if options.at.is_none() {
            core.defer_snapshot();
        }
        Box::new(MemoryTransaction { cluster: self.clone(), core })
    }
}

impl Transaction for MemoryTransaction {
    fn id(&self) -> TxnId {
        self.core.txn()
    }

    fn begin_statement(&mut self) {
        if self.core.wants_statement_snapshots() {
            self.core.defer_snapshot();
        }
    }

    fn snapshot(&mut self) -> Pending<'_, Result<Timestamp, Error>> {
        Box::pin(sql::snapshot(&mut self.cluster, &mut self.core))
    }

    fn read_local(
        &mut self,
        keyspace: &KeyspaceName,
        keys: LocalKeys<'_, '_>,
        mode: ReadMode,
        visit: VisitValue<'_>,
    ) -> Option<()> {
        local::read(&mut self.cluster, &mut self.core, (keyspace, keys), mode, visit)
    }

    fn scan_local(&mut self, range: &Range, is_reverse: bool) -> Option<(PackedEntries, Timestamp)> {
        local::scan(&mut self.cluster, &mut self.core, range, is_reverse)
    }

    fn lock_local(&mut self, keyspace: &KeyspaceName, key: &[u8], lock: Lock) -> Option<Option<Bytes>> {
        local::lock(&mut self.cluster, &mut self.core, (keyspace, key), lock)
    }

    fn write_local(
        &mut self,
        keyspace: &KeyspaceName,
        key: &[u8],
        value: &mut Option<Bytes>,
        is_new: bool,
    ) -> Option<()> {
        local::write(&mut self.cluster, &mut self.core, (keyspace, key), value, is_new)
    }

    fn read<'a>(
        &'a mut self,
        keyspace: &'a KeyspaceName,
        keys: &'a [Bytes],
        mode: ReadMode,
    ) -> Pending<'a, Result<Values, Error>> {
        Box::pin(sql::read(&mut self.cluster, &mut self.core, (keyspace, keys), mode))
    }

    fn scan<'a>(
        &'a mut self,
        range: &'a Range,
        kind: ScanKind,
    ) -> Pending<'a, Result<(Page, Timestamp), Error>> {
        Box::pin(sql::scan(&mut self.cluster, &mut self.core, range, kind))
    }

    fn lock<'a>(
        &'a mut self,
        request: LockRequest<'a>,
        _: &'a [TxnId],
    ) -> Pending<'a, Result<LockResult, Error>> {
        Box::pin(sql::lock(&mut self.cluster, &mut self.core, request))
    }

    fn set_pipelined(&mut self, is_pipelined: bool) {
        self.core.is_pipelined = is_pipelined;
    }

    fn has_predecessors(&self) -> bool {
        self.core.has_predecessors()
    }

    fn await_predecessors(&mut self, limit: Duration) -> Pending<'_, Result<bool, Error>> {
        Box::pin(sql::await_predecessors(&mut self.cluster, &mut self.core, limit))
    }

    fn unlock<'a>(
        &'a mut self,
        keyspace: &'a str,
        locks: &'a [(Bytes, Option<LockMode>)],
    ) -> Pending<'a, Result<(), Error>> {
        Box::pin(sql::unlock(&mut self.cluster, &mut self.core, keyspace, locks))
    }

    fn verify_locks(&self, _: bool) -> Pending<'_, Result<(), Error>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn validate_early(&mut self) -> Pending<'_, Result<(), Error>> {
        Box::pin(std::future::ready(Ok(())))
    }

    fn has_reused_values(&self) -> bool {
        self.core.has_reused_values()
    }

    fn write<'a>(&'a mut self, mutations: &'a [Mutation]) -> Pending<'a, Result<usize, Error>> {
        Box::pin(sql::write(&mut self.cluster, &mut self.core, mutations))
    }

    fn require<'a>(&'a mut self, condition: CommitCondition<'a>) -> Pending<'a, Result<(), Error>> {
        Box::pin(sql::require(&mut self.cluster, &mut self.core, condition))
    }

    fn control(&mut self, control: Control) -> Pending<'_, Result<(), Error>> {
        Box::pin(sql::control(&mut self.cluster, &mut self.core, control))
    }

    fn commit(&mut self, _: CommitOptions) -> Pending<'_, Result<(), Error>> {
        Box::pin(async move { self.cluster.commit(&self.core).map(drop) })
    }

    fn abort(&mut self) -> Pending<'_, ()> {
        Box::pin(std::future::ready(()))
    }
}
