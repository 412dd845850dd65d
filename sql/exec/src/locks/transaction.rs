//! The advisory and table locks of one transaction.

use super::{HeldTables, Locks, Numbers};
use crate::database::lost_locks;
use crate::lazy::LazyMap;
use trandb_sql_catalog::row_version::checksum;
use trandb_sql_catalog::store::{AdvisoryMode, Listed};
use trandb_sql_types::error::Result;

/// How many unchanged rows a transaction lists. `ON CONFLICT DO NOTHING` waits for the others as if they were changed.
const UNCHANGED_ROWS_MAX: usize = 256;

/// How a row is listed. A collision only lets `ON CONFLICT DO NOTHING` precede a change instead of waiting for it.
pub(super) fn row_checksum(keyspace: &str, key: &[u8]) -> u32 {
    checksum(&[keyspace.as_bytes(), key])
}

/// An entry of one of the session's lists, with the number of savepoints when it was made.
type SavepointEntry<T> = (usize, Listed<T>);

pub struct TransactionLocks {
    /// Its acquisitions among the session's advisory locks, each with the number of savepoints at that time.
    advisory: LazyMap<(Numbers, AdvisoryMode), usize>,
    pub tables: HeldTables,
    unchanged_rows: LazyMap<u32, SavepointEntry<u32>>,
    savepoints: usize,
    session: Locks,
}

impl TransactionLocks {
    pub fn new(session: &Locks) -> Self {
        session.begin_transaction();
        Self {
            advisory: LazyMap::default(),
            tables: HeldTables::default(),
            unchanged_rows: LazyMap::default(),
            savepoints: 0,
            session: session.clone(),
        }
    }

    pub(crate) fn note_advisory(&mut self, numbers: &Numbers, mode: AdvisoryMode) {
        self.advisory.entry((numbers.clone(), mode)).or_insert(self.savepoints);
    }

    /// Releases the advisory locks that were taken with at least so many savepoints.
    async fn release_advisory(&mut self, savepoints: usize) {
        if self.advisory.is_empty() {
            return;
        }
        let released = self.advisory.extract_if(.., |_, depth| *depth >= savepoints);
        let released: Vec<_> = released.map(|(lock, _)| lock).collect();
        if !released.is_empty() {
            Box::pin(self.session.release_transaction_level(released, self.advisory.is_empty())).await;
        }
    }

    /// Lists a row that it has locked against changes, and has not changed itself.
    pub(crate) fn note_unchanged_row(&mut self, keyspace: &str, key: &[u8]) {
        if self.unchanged_rows.len() < UNCHANGED_ROWS_MAX {
            let (row, depth, list) =
                (row_checksum(keyspace, key), self.savepoints, &self.session.unchanged_rows);
            self.unchanged_rows.entry(row).or_insert_with(|| (depth, list.insert(row)));
        }
    }

    #[inline]
    pub fn note_write(&mut self, keyspace: &str, key: &[u8]) {
        if !self.unchanged_rows.is_empty() {
            self.unchanged_rows.remove(&row_checksum(keyspace, key));
        }
    }

    /// Follows the number of the transaction's savepoints.
    pub(crate) fn set_savepoints(&mut self, count: usize) {
        self.savepoints = count;
        self.advisory.values_mut().for_each(|depth| *depth = count.min(*depth));
        self.tables.set_savepoints(count);
        self.unchanged_rows.values_mut().for_each(|(depth, _)| *depth = count.min(*depth));
    }

    /// Follows a rollback to the last savepoint.
    pub(crate) async fn roll_back(&mut self) {
        self.release_advisory(self.savepoints).await;
        self.tables.roll_back_uses();
        self.unchanged_rows.retain(|_, (depth, _)| *depth < self.savepoints);
    }

    /// Fails if a lock is known to be lost. This sends nothing, and the commit has the last word.
    pub async fn require_held(&mut self) -> Result<()> {
        self.verify(false).await
    }

    /// Fails if the locks that its siblings hold for it are lost. It stands in for the commit of a transaction without writes.
    pub async fn confirm(&mut self) -> Result<()> {
        self.verify(true).await
    }

    async fn verify(&mut self, is_final: bool) -> Result<()> {
        if !self.advisory.is_empty() {
            Box::pin(self.session.require_transaction_level(is_final)).await?;
        }
        if let Some(companion) = &mut self.tables.companion
            && !companion.holds_locks(is_final).await?
        {
            return Err(lost_locks());
        }
        Ok(())
    }

    /// After the transaction has ended.
    pub async fn release(&mut self) {
        self.release_advisory(0).await;
        if let Some(companion) = &mut self.tables.companion {
            companion.abort().await;
        }
    }
}
