//! Sends each operation to where its keyspace is: in the cluster, among the session's temporary tables, or in a bulk load.

use super::SessionResources;
use super::ingest::BulkIngest;
use super::temporary_rows::{COMMITTED, TemporaryRows};
use crate::database::KvTransaction;
use crate::spill::sorted_runs::bytes_of;
use bytes::Bytes;
use std::slice::from_ref;
use std::sync::Arc;
use std::time::Duration;
use trandb_api::txn::Control;
use trandb_sql_catalog::store::{
    KeyspaceName, Lock, LockRequest, LockResult, Mutation, Page, Range, ReadMode, Values, is_reference,
    is_temporary,
};
use trandb_sql_types::error::{Result, SqlError};

/// See the [module](self).
pub(super) struct Destinations {
    pub(super) kv: KvTransaction,
    /// None outside of a session.
    pub(super) resources: Option<Arc<dyn SessionResources>>,
    temporary: Option<TemporaryRows>,
    has_written_temporary: bool,
    /// None until the transaction creates a keyspace.
    pub(super) bulk: Option<Box<BulkIngest>>,
    savepoints: usize,
}

enum Destination<'a> {
    Cluster(&'a mut KvTransaction),
    Temporary(&'a TemporaryRows),
    Bulk(&'a mut BulkIngest),
}

impl Destinations {
    #[inline(always)]
    pub(super) fn new(
        kv: KvTransaction,
        resources: Option<Arc<dyn SessionResources>>,
        temporary: Option<TemporaryRows>,
    ) -> Self {
        Self { kv, resources, temporary, has_written_temporary: false, bulk: None, savepoints: 0 }
    }

    fn of(&mut self, keyspace: &str) -> Destination<'_> {
        match (&mut self.bulk, &self.temporary) {
            (Some(bulk), _) if bulk.contains(keyspace) => Destination::Bulk(bulk),
            (_, Some(rows)) if is_temporary(keyspace) => Destination::Temporary(rows),
            _ => Destination::Cluster(&mut self.kv),
        }
    }

    /// Whether no other transaction can access a keyspace. It then needs no locks and no validation.
    #[inline]
    pub(super) fn is_private(&self, keyspace: &str) -> bool {
        is_temporary(keyspace) || self.bulk.as_ref().is_some_and(|bulk| bulk.contains(keyspace))
    }

    /// Permits bulk ingest into a keyspace that the transaction has just created.
    pub(super) fn add_new_keyspace(&mut self, keyspace: KeyspaceName) {
        if let Some(resources) = self.resources.as_ref().filter(|_| !is_reference(&keyspace)) {
            let new = || {
                Box::new(BulkIngest::new(
                    self.kv.database().clone(),
                    resources.statement_bytes_max(),
                    self.savepoints,
                ))
            };
            self.bulk.get_or_insert_with(new).add(keyspace);
        }
    }

    pub(super) async fn get(
        &mut self,
        keyspace: &KeyspaceName,
        key: &Bytes,
        mode: ReadMode,
    ) -> Result<Option<Bytes>> {
        match self.is_private(keyspace) {
            true => Ok(Box::pin(self.get_all(keyspace, from_ref(key), mode)).await?.pop().flatten()),
            false => self.kv.get(keyspace, key, mode).await,
        }
    }

    pub(super) async fn get_all(
        &mut self,
        keyspace: &KeyspaceName,
        keys: &[Bytes],
        mode: ReadMode,
    ) -> Result<Values> {
        match self.of(keyspace) {
            Destination::Cluster(kv) => kv.get_all(keyspace, keys, mode).await,
            Destination::Bulk(bulk) => Box::pin(bulk.get_all(keyspace, keys)).await,
            Destination::Temporary(rows) => {
                let mut values = Vec::with_capacity(keys.len());
                for key in keys {
                    values.push(rows.get(keyspace, key).await?);
                }
                Ok(values)
            }
        }
    }

    pub(super) async fn scan(&mut self, range: Range, is_reverse: bool) -> Result<Page> {
        match self.of(&range.keyspace) {
            Destination::Cluster(kv) => kv.scan(range, is_reverse).await,
            Destination::Bulk(bulk) => Box::pin(bulk.scan(range, is_reverse)).await,
            Destination::Temporary(rows) => Box::pin(rows.scan(range, is_reverse)).await,
        }
    }

    pub(super) async fn scan_all(&mut self, ranges: Vec<Range>) -> Result<Vec<Page>> {
        let Some(private) =
            ranges.iter().map(|range| &range.keyspace).find(|keyspace| self.is_private(keyspace)).cloned()
        else {
            return self.kv.scan_all(ranges).await;
        };
        if ranges.iter().all(|range| range.keyspace == private)
            && let Destination::Bulk(bulk) = self.of(&private)
        {
            return Box::pin(bulk.scan_all(&private, ranges)).await;
        }
        let mut pages = Vec::with_capacity(ranges.len());
        for range in ranges {
            pages.push(self.scan(range, false).await?);
        }
        Ok(pages)
    }

    pub(super) async fn written(&mut self, range: Range) -> Result<Page> {
        match self.of(&range.keyspace) {
            Destination::Bulk(bulk) => bulk.scan(range, false).await,
            _ => self.kv.written(range).await,
        }
    }

    pub(super) async fn try_lock(
        &mut self,
        keyspace: &KeyspaceName,
        keys: &[Bytes],
        lock: Lock,
        wait: Duration,
    ) -> Result<Option<Values>> {
        match self.is_private(keyspace) {
            true => Box::pin(self.get_all(keyspace, keys, ReadMode::Current)).await.map(Some),
            false => self.kv.try_lock(keyspace, keys, lock, wait).await,
        }
    }

    pub(super) async fn lock(&mut self, request: LockRequest<'_>) -> Result<LockResult> {
        let has_past_snapshot =
            matches!(request, LockRequest::Rows { .. }) && self.kv.past_of(ReadMode::Snapshot).is_some();
        match has_past_snapshot || request.involves(|keyspace| self.is_private(keyspace)) {
            true => Box::pin(self.lock_one_by_one(request)).await,
            false => self.kv.lock(request).await,
        }
    }

    /// Serves a request that the coordinator cannot take as a whole. Of the locks ahead, it takes only that of a single free row, which
    /// spares its statement a snapshot.
    pub(super) async fn lock_one_by_one(&mut self, request: LockRequest<'_>) -> Result<LockResult> {
        Ok(match request {
            LockRequest::Keys { keyspace, keys, lock, wait, .. } => self
                .try_lock(keyspace, keys, lock, wait)
                .await?
                .map_or(LockResult::TimedOut, LockResult::Values),
            LockRequest::InOrder { keys, ends_at_unwanted } => {
                let mut values = Vec::with_capacity(keys.len());
                for (keyspace, key, lock) in keys {
                    let locked = self.try_lock(keyspace, from_ref(key), *lock, Duration::ZERO).await?;
                    match (locked.map(|mut values| values.pop().flatten()), lock) {
                        (Some(None), Lock::Present(_)) | (Some(Some(_)), Lock::Absent)
                            if ends_at_unwanted =>
                        {
                            break;
                        }
                        (Some(value), _) => values.push(value),
                        (None, _) => break,
                    }
                }
                LockResult::Values(values)
            }
            LockRequest::Rows { keyspace, keys, mode, filter: None, tries_latest: true, .. } => {
                match self.try_lock(keyspace, keys, Lock::Present(mode), Duration::ZERO).await? {
                    Some(mut values) => LockResult::Latest { value: values.pop().flatten(), is_locked: true },
                    None => LockResult::Done,
                }
            }
            LockRequest::Together(_) | LockRequest::FirstFree { .. } | LockRequest::Rows { .. } => {
                LockResult::Done
            }
        })
    }

    /// Writes keys in order, up to the first one that must be new and is not. Returns their number.
    pub(super) async fn write(&mut self, mutations: Vec<Mutation>) -> Result<usize> {
        let is_log = || !mutations.is_empty() && mutations.iter().all(|mutation| mutation.record.is_some());
        if self.bulk.as_ref().is_some_and(|bulk| !bulk.is_empty()) && !is_log() {
            return Box::pin(self.write_with_bulk(mutations)).await;
        }
        self.write_ordinary(mutations).await
    }

    async fn write_with_bulk(&mut self, mutations: Vec<Mutation>) -> Result<usize> {
        let count = mutations.len();
        let mut split = self.bulk.as_mut().expect("the caller has checked it").split(mutations);
        let (positions, ordinary) = std::mem::take(&mut split.ordinary);
        // Even without writes, this keeps the transaction from timing out as idle.
        let refused = positions.get(self.write_ordinary(ordinary).await?).copied();
        let refused_in_bulk = self.bulk.as_mut().expect("the caller has checked it").write(split).await?;
        Ok(refused.into_iter().chain(refused_in_bulk).min().unwrap_or(count))
    }

    async fn write_ordinary(&mut self, mutations: Vec<Mutation>) -> Result<usize> {
        if !mutations.iter().any(|mutation| is_temporary(&mutation.keyspace)) {
            return self.kv.write(mutations).await;
        }
        let mut done = 0;
        for part in
            mutations.chunk_by(|left, right| is_temporary(&left.keyspace) == is_temporary(&right.keyspace))
        {
            let written = match is_temporary(&part[0].keyspace) {
                true => Box::pin(self.write_temporary(part)).await?,
                false => self.kv.write(part.to_vec()).await?,
            };
            done += written;
            if written < part.len() {
                break;
            }
        }
        Ok(done)
    }

    async fn write_temporary(&mut self, mutations: &[Mutation]) -> Result<usize> {
        let (Some(rows), Some(resources)) = (&self.temporary, &self.resources) else {
            return Err(SqlError::internal("this transaction has no temporary tables"));
        };
        self.has_written_temporary = true;
        let bytes = mutations.iter().map(|mutation| bytes_of(&mutation.key, mutation.value.as_ref())).sum();
        rows.reserve(bytes, &**resources).await?;
        for (done, Mutation { keyspace, key, value, is_new, .. }) in mutations.iter().enumerate() {
            if *is_new && rows.get(keyspace, key).await?.is_some() {
                return Ok(done);
            }
            rows.write(COMMITTED + 1 + self.savepoints, keyspace, key.clone(), value.clone());
        }
        Ok(mutations.len())
    }

    /// See [`KvTransaction::write_autocommit`].
    pub(super) async fn write_autocommit(&mut self, mutation: &Mutation) -> Result<Option<bool>> {
        if is_temporary(&mutation.keyspace) || self.bulk.as_ref().is_some_and(|bulk| !bulk.is_empty()) {
            return Ok(None);
        }
        self.kv.write_autocommit(mutation).await
    }

    /// The temporary rows, if the transaction has changed them.
    fn changed_temporary(&self) -> Option<&TemporaryRows> {
        self.temporary.as_ref().filter(|_| self.has_written_temporary)
    }

    pub(super) async fn set_savepoints(&mut self, count: usize) -> Result<()> {
        if let Some(bulk) = &mut self.bulk {
            Box::pin(bulk.set_savepoints(count)).await?;
        }
        if std::mem::replace(&mut self.savepoints, count) > count
            && let Some(rows) = self.changed_temporary()
        {
            rows.release(COMMITTED + 1 + count);
        }
        self.kv.control(Control::Savepoints(count)).await
    }

    pub(super) async fn roll_back(&mut self) -> Result<()> {
        if let Some(bulk) = &mut self.bulk {
            Box::pin(bulk.roll_back()).await?;
        }
        if let Some(rows) = self.changed_temporary().filter(|_| self.savepoints > 0) {
            rows.roll_back(COMMITTED + self.savepoints);
        }
        self.kv.control(Control::RollBack).await
    }

    pub(super) async fn commit(&mut self) -> Result<()> {
        if let Some(bulk) = &mut self.bulk
            && let Err(error) = Box::pin(bulk.prepare_commit()).await
        {
            self.abort().await;
            return Err(error);
        }
        let result = self.kv.commit().await;
        match self.changed_temporary() {
            Some(rows) if result.is_ok() => rows.release(COMMITTED),
            Some(rows) => rows.roll_back(COMMITTED),
            None => {}
        }
        result
    }

    pub(super) async fn abort(&mut self) {
        if let Some(rows) = self.changed_temporary() {
            rows.roll_back(COMMITTED);
        }
        self.bulk = None;
        self.kv.abort().await;
    }
}
