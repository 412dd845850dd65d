//! Reads and locks that need no future, because this node has their keys and nothing makes them wait.
//!
//! Each returns none otherwise, and after any error. The caller then uses the general form, which waits or reports the error.

use super::SqlTransaction;
use bytes::Bytes;
use trandb_api::Immediate;
use trandb_sql_catalog::store::{
    CATALOG, KeyspaceName, Lock, LockMode, PackedEntries, Range, ReadMode, stored_end,
};
use trandb_sql_types::error::Result;

impl SqlTransaction {
    /// Whether the coordinator alone knows the keys of a keyspace, apart from buffered writes.
    #[inline]
    fn is_in_cluster(&self, keyspace: &str, mode: ReadMode) -> bool {
        self.refused.is_empty()
            && !self.destinations.is_private(keyspace)
            && !self.views.has_images(keyspace, mode)
    }

    /// [`Self::check_read`], if it needs no request.
    #[inline]
    pub(super) fn is_read_checked(&self, keyspace: &str, mode: ReadMode) -> bool {
        keyspace == CATALOG || self.are_definitions_current(mode)
    }

    /// [`Self::get_all`] without a copy. `visit` must be quick, and its results count only if the read succeeds.
    pub fn read_local<'k>(
        &mut self,
        keyspace: &KeyspaceName,
        keys: impl ExactSizeIterator<Item = &'k [u8]> + Clone,
        mode: ReadMode,
        visit: impl FnMut(&'k [u8], Option<&[u8]>),
    ) -> Option<()> {
        self.visit_local((keyspace, keys), mode, false, visit)
    }

    /// The same. Keys that a scan of an index has found need no record of their own: [`Self::forbid_writes`] covers all rows of its table.
    #[inline(always)]
    pub(crate) fn visit_local<'k>(
        &mut self,
        (keyspace, keys): (&KeyspaceName, impl ExactSizeIterator<Item = &'k [u8]> + Clone),
        mode: ReadMode,
        are_scanned: bool,
        mut visit: impl FnMut(&'k [u8], Option<&[u8]>),
    ) -> Option<()> {
        let is_tracked = !are_scanned && self.tracks_reads(keyspace, mode);
        if !self.is_in_cluster(keyspace, mode)
            || keys.clone().any(|key| self.buffer_position(keyspace, key).is_some())
            || is_tracked && !self.point_reads.has_room_for(keys.len())
        {
            return None;
        }
        let mode = if keys.len() == 1 { self.store_read_mode(mode) } else { mode };
        let (noted, mut visited) = (self.point_reads.len(), keys.clone());
        let read = self.destinations.kv.read_local(keyspace, keys, mode, &mut |value| {
            let key = visited.next().expect("each key has one value");
            if is_tracked {
                self.point_reads.note(keyspace, key, value);
            }
            visit(key, value);
        });
        let read = read.filter(|()| self.is_read_checked(keyspace, mode));
        if read.is_none() {
            self.point_reads.truncate(noted);
        }
        read
    }

    /// [`Self::scan`] or [`Self::scan_reverse`] at the statement's snapshot. An open range gets its stored end.
    pub(crate) fn scan_local(&mut self, range: &mut Range, is_reverse: bool) -> Option<PackedEntries> {
        if range.end.is_none() {
            range.end = stored_end(range);
        }
        if range.read_mode != ReadMode::Snapshot
            || !self.is_in_cluster(&range.keyspace, range.read_mode)
            || self.has_buffered(&range.keyspace)
        {
            return None;
        }
        self.destinations
            .kv
            .scan_local(range, is_reverse)
            .filter(|_| self.is_read_checked(&range.keyspace, range.read_mode))
    }

    /// Says that the last local read of a keyspace was of no use. It then counts only once for the prediction of the statement's token.
    #[cold]
    pub(crate) fn retract_read(&self, keyspace: &KeyspaceName) {
        self.destinations.kv.retract_accesses(keyspace);
    }

    /// [`Self::lock`] for one key.
    #[inline(always)]
    pub(crate) fn lock_local(
        &mut self,
        keyspace: &KeyspaceName,
        key: &[u8],
        lock: Lock,
    ) -> Option<Option<Bytes>> {
        if self.has_waited
            || !self.is_in_cluster(keyspace, ReadMode::Current)
            || self.buffer_position(keyspace, key).is_some()
        {
            return None;
        }
        let value = self.destinations.kv.lock_local(keyspace, key, lock)?;
        (value.is_none() || self.is_read_checked(keyspace, ReadMode::Current)).then_some(value)
    }

    /// Begins the coordinator, without which [`Self::lock_latest_local`] cannot succeed.
    #[inline]
    pub(crate) fn prepare_to_lock(&mut self, keyspace: &KeyspaceName) -> Immediate<'_, Result<()>> {
        if self.destinations.kv.has_coordinator() || !self.is_in_cluster(keyspace, ReadMode::Snapshot) {
            return Immediate::ready(Ok(()));
        }
        Immediate::waiting(|| async move { self.destinations.kv.at_snapshot().await.map(drop) })
    }

    /// [`Self::lock_ahead`] for the one row of a statement at `READ COMMITTED`, whose latest version serves instead of a snapshot.
    pub(crate) fn lock_latest_local(
        &mut self,
        keyspace: &KeyspaceName,
        key: &[u8],
        mode: LockMode,
    ) -> Option<Option<Bytes>> {
        if self.views.has_images(keyspace, ReadMode::Snapshot)
            || !self.destinations.kv.begin_local(ReadMode::Snapshot)
        {
            return None;
        }
        let value = self.lock_local(keyspace, key, Lock::Present(mode))?;
        (value.is_some() || self.are_definitions_current(ReadMode::Current)).then_some(value)
    }
}
