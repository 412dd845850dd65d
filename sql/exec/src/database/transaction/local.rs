//! The operations that the coordinator or the reader of an autocommit query may execute without a future. See [`Transaction`](trandb_api::txn::Transaction).

use super::KvTransaction;
use bytes::Bytes;
use trandb_api::txn::VisitValue;
use trandb_sql_catalog::store::{CATALOG, KeyspaceName, Lock, PackedEntries, Range, ReadMode, is_reference};

impl KvTransaction {
    /// Whether a read in this mode goes to a coordinator that is ready for it. That begins the coordinator's statement, if it is due.
    #[inline(always)]
    pub(crate) fn begin_local(&mut self, mode: ReadMode) -> bool {
        self.coordinator.is_some()
            && self.token_read.is_none()
            && self.past_of(mode).is_none()
            && self.begin_due_statement()
    }

    #[inline(always)]
    pub(crate) fn read_local<'k>(
        &mut self,
        keyspace: &KeyspaceName,
        mut keys: impl ExactSizeIterator<Item = &'k [u8]> + Clone,
        mode: ReadMode,
        visit: VisitValue<'_>,
    ) -> Option<()> {
        if is_reference(keyspace) {
            return None;
        }
        let noted = keys.clone();
        if let Some(query) = self.query.as_mut().filter(|_| mode == ReadMode::Snapshot) {
            query.read_local(keyspace, &mut keys, visit)?;
        } else {
            self.begin_local(mode)
                .then_some(self.coordinator.as_mut()?)?
                .read_local(keyspace, &mut keys, mode, visit)?;
        }
        self.note_keys(keyspace, noted);
        Some(())
    }

    /// The range has its [stored end](trandb_sql_catalog::store::stored_end), and is read at the statement's snapshot.
    pub(crate) fn scan_local(&mut self, range: &Range, is_reverse: bool) -> Option<PackedEntries> {
        if is_reference(&range.keyspace) {
            return None;
        }
        if let Some(query) = &mut self.query {
            return query.scan_local(range, is_reverse).inspect(|_| self.note_range(range));
        }
        if !self.begin_local(range.read_mode) {
            return None;
        }
        let (page, at) = self.coordinator.as_mut()?.scan_local(range, is_reverse)?;
        self.note_range(range);
        self.note_scan(&range.keyspace, at);
        Some(page)
    }

    #[inline(always)]
    pub(crate) fn lock_local(
        &mut self,
        keyspace: &KeyspaceName,
        key: &[u8],
        lock: Lock,
    ) -> Option<Option<Bytes>> {
        let coordinator = self.coordinator.as_mut()?;
        self.has_locked = true;
        coordinator.set_pipelined(self.is_pipelined && &**keyspace != CATALOG);
        coordinator.lock_local(keyspace, key, lock)
    }

    #[inline(always)]
    pub(crate) fn write_local(
        &mut self,
        keyspace: &KeyspaceName,
        key: &[u8],
        value: &mut Option<Bytes>,
        is_new: bool,
    ) -> Option<()> {
        // Some records of the catalog have a lifetime.
        let coordinator = self.coordinator.as_mut().filter(|_| &**keyspace != CATALOG)?;
        self.has_locked |= is_new;
        coordinator.write_local(keyspace, key, value, is_new)?;
        self.has_written = true;
        self.note_write(keyspace, key);
        Some(())
    }
}
