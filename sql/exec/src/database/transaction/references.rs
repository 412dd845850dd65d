//! Reads of reference tables from the node's copies.

use super::KvTransaction;
use crate::database::reference::KeyspaceCopy;
use crate::database::translated;
use std::sync::Arc;
use trandb_api::Timestamp;
use trandb_sql_catalog::store::{KeyspaceName, Range, ReadMode, ReadScope, is_reference, table_of_keyspace};
use trandb_sql_types::error::Result;

impl KvTransaction {
    /// Announces an autocommit query that reads only these keyspaces. If all have copies, it needs no snapshot, and this returns true.
    pub(crate) fn pin_copies(&mut self, keyspaces: &[KeyspaceName]) -> bool {
        let is_unbound = self.query.as_ref().is_some_and(|query| query.read_at().is_none());
        let Some(copies) = self.database.reference_copies().filter(|_| is_unbound) else { return false };
        let now = self.database.catalog_epoch();
        let copy = |keyspace: &KeyspaceName| {
            let copy = is_reference(keyspace).then(|| copies.current(&*self.database, keyspace, now))??;
            Some((keyspace.clone(), copy))
        };
        self.pinned = keyspaces.iter().filter_map(copy).collect();
        if self.pinned.len() < keyspaces.len() {
            self.pinned.clear();
        }
        !self.pinned.is_empty()
    }

    /// The copy of a reference table's keyspace, if it has what a read in this mode must return.
    pub(super) async fn copy_of(
        &mut self,
        keyspace: &KeyspaceName,
        mode: ReadMode,
    ) -> Result<Option<Arc<KeyspaceCopy>>> {
        if let Some((_, copy)) = self.pinned.iter().find(|(pinned, _)| pinned == keyspace) {
            return Ok(Some(copy.clone()));
        }
        let current = |own: &Self| {
            own.database.reference_copies()?.current(&*own.database, keyspace, own.database.catalog_epoch())
        };
        if !mode.is_at_snapshot()
            || self.validates_reads()
            || self.has_written_table_of(keyspace)
            || current(self).is_none()
        {
            return Ok(None);
        }

        // The check must follow the snapshot, which could otherwise include a later write.
        let at = self.timestamp_of_read(mode).await?;
        let copy = current(self).filter(|copy| at.is_none_or(|at| at >= copy.loaded_at));
        if let Some(copy) = copy.as_ref().filter(|_| self.query.is_none()) {
            self.note_scan(keyspace, at.unwrap_or(copy.loaded_at));
        }
        Ok(copy)
    }

    /// The same for a range, which always needs a snapshot.
    pub(super) async fn copy_for_scan(&mut self, range: &Range) -> Result<Option<Arc<KeyspaceCopy>>> {
        if !range.read_mode.is_at_snapshot() {
            return Ok(None);
        }
        if let Some(query) = self.query.as_mut().filter(|_| self.pinned.is_empty()) {
            query.snapshot().await?;
        }
        self.copy_of(&range.keyspace, ReadMode::Snapshot).await
    }

    /// None if the read may return the latest version.
    async fn timestamp_of_read(&mut self, mode: ReadMode) -> Result<Option<Timestamp>> {
        if let Some(query) = &mut self.query {
            return match self.begin.read_scope {
                Some(ReadScope::Key) => Ok(query.read_at()),
                _ => query.snapshot().await.map(Some),
            };
        }
        self.take_token_snapshot().await?;
        if let Some(at) = self.past_of(mode) {
            return Ok(Some(at));
        }
        let needs_snapshot = mode != ReadMode::Latest || self.has_single_snapshot();
        let coordinator = self.at_snapshot().await?;
        if needs_snapshot { coordinator.snapshot().await.map(Some).map_err(translated) } else { Ok(None) }
    }

    pub(super) fn has_written_table_of(&self, keyspace: &str) -> bool {
        table_of_keyspace(keyspace).is_some_and(|table| self.written_references.contains(&table))
    }
}
