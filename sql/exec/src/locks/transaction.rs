//! The advisory and table locks of one transaction.

use super::advisory::are_held;
use super::{Locks, Numbers, table_keys};
use crate::kv::{KvTransaction, lost_locks};
use std::collections::BTreeMap;
use trandb_sql_catalog::catalog::ObjectId;
use trandb_sql_catalog::row_version::checksum;
use trandb_sql_catalog::store::{AdvisoryMode, Amendment, Listed, ListedLock, LockTarget};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::LockMode as TableMode;

/// How many unchanged rows a transaction lists. `ON CONFLICT DO NOTHING` waits for the others as if they were changed.
const UNCHANGED_ROWS_MAX: usize = 256;

/// How a row is listed. A collision only lets `ON CONFLICT DO NOTHING` precede a change instead of waiting for it.
pub(super) fn row_checksum(keyspace: &str, key: &[u8]) -> u32 {
    checksum(&[keyspace.as_bytes(), key])
}

/// An entry of one of the session's lists, with the number of savepoints when it was made.
type Noted<T> = (usize, Listed<T>);

struct Held {
    /// The number of savepoints when it was taken. None if the companion holds it.
    depth: Option<usize>,
    _listed: ListedLock,
}

pub struct TransactionLocks {
    /// Its acquisitions among the session's advisory locks, each with the number of savepoints at that time.
    advisory: BTreeMap<(Numbers, AdvisoryMode), usize>,
    tables: BTreeMap<(ObjectId, TableMode), Held>,
    unlocked_tables: BTreeMap<(ObjectId, TableMode), Noted<(u32, u8)>>,
    unchanged_rows: BTreeMap<u32, Noted<u32>>,
    /// A second transaction, which holds the table locks of one that is read-only, or must take its snapshot after it has waited.
    pub companion: Option<Box<dyn KvTransaction>>,
    savepoints: usize,
    session: Locks,
}

impl TransactionLocks {
    pub fn new(session: &Locks) -> Self {
        Self {
            advisory: BTreeMap::new(),
            tables: BTreeMap::new(),
            unlocked_tables: BTreeMap::new(),
            unchanged_rows: BTreeMap::new(),
            companion: None,
            savepoints: 0,
            session: session.clone(),
        }
    }

    pub(crate) fn note_advisory(&mut self, numbers: &Numbers, mode: AdvisoryMode) {
        self.advisory.entry((numbers.clone(), mode)).or_insert(self.savepoints);
    }

    /// Releases the advisory locks that were taken with at least so many savepoints.
    async fn release_advisory(&mut self, savepoints: usize) {
        let released = self.advisory.extract_if(.., |_, depth| *depth >= savepoints);
        let released: Vec<_> = released.map(|(lock, _)| lock).collect();
        if !released.is_empty() {
            Box::pin(self.session.release_transaction_level(released, self.advisory.is_empty())).await;
        }
    }

    pub fn note_table(&mut self, table: ObjectId, mode: TableMode, is_in_companion: bool) {
        let _listed = self.session.list.add(LockTarget::table(table, mode), true);
        self.tables
            .insert((table, mode), Held { depth: (!is_in_companion).then_some(self.savepoints), _listed });
    }

    /// Lists the use of a table that needs no lock yet, so that a later `LOCK TABLE` waits for this transaction.
    pub fn note_unlocked_table(&mut self, table: ObjectId, mode: TableMode) {
        let (depth, list) = (self.savepoints, &self.session.unlocked_tables);
        self.unlocked_tables
            .entry((table, mode))
            .or_insert_with(|| (depth, list.insert((table, mode as u8))));
    }

    /// Lists a row that it has locked against changes, and has not changed itself.
    pub(crate) fn note_unchanged_row(&mut self, keyspace: &str, key: &[u8]) {
        if self.unchanged_rows.len() < UNCHANGED_ROWS_MAX {
            let (row, depth, list) =
                (row_checksum(keyspace, key), self.savepoints, &self.session.unchanged_rows);
            self.unchanged_rows.entry(row).or_insert_with(|| (depth, list.insert(row)));
        }
    }

    pub fn note_write(&mut self, keyspace: &str, key: &[u8]) {
        if !self.unchanged_rows.is_empty() {
            self.unchanged_rows.remove(&row_checksum(keyspace, key));
        }
    }

    fn of_table(&self, table: ObjectId) -> impl Iterator<Item = (&(ObjectId, TableMode), &Held)> {
        self.tables.range((table, TableMode::AccessShare)..=(table, TableMode::AccessExclusive))
    }

    pub fn has_tables(&self) -> bool {
        !self.tables.is_empty()
    }

    /// Whether it holds this mode or a stronger one.
    pub fn covers(&self, table: ObjectId, mode: TableMode) -> bool {
        self.of_table(table).any(|((_, held), _)| *held >= mode)
    }

    /// Whether the companion holds a table's locks. None if there are none.
    pub fn is_in_companion(&self, table: ObjectId) -> Option<bool> {
        self.of_table(table).next().map(|(_, held)| held.depth.is_none())
    }

    /// Follows the transaction's savepoints.
    pub async fn amend(&mut self, amendment: &Amendment) {
        match *amendment {
            Amendment::Savepoints(count) => {
                self.savepoints = count;
                self.advisory.values_mut().for_each(|depth| *depth = count.min(*depth));
                self.tables.values_mut().for_each(|held| held.depth = held.depth.min(Some(count)));
                self.unlocked_tables.values_mut().for_each(|(depth, _)| *depth = count.min(*depth));
                self.unchanged_rows.values_mut().for_each(|(depth, _)| *depth = count.min(*depth));
            }
            Amendment::RollBack => {
                self.release_advisory(self.savepoints).await;
                self.tables.retain(|_, held| held.depth < Some(self.savepoints));
                self.unlocked_tables.retain(|_, (depth, _)| *depth < self.savepoints);
                self.unchanged_rows.retain(|_, (depth, _)| *depth < self.savepoints);
            }
            _ => {}
        }
    }

    /// Fails if a lock is known to be lost. From cluster version 12 on this sends nothing, and the commit has the last word.
    pub async fn require_held(&mut self, store: &mut dyn KvTransaction) -> Result<()> {
        if !self.advisory.is_empty() {
            Box::pin(self.session.require_transaction_level(false)).await?;
        }
        for (&(table, mode), held) in
            self.tables.iter().filter(|((_, mode), _)| *mode >= TableMode::RowExclusive)
        {
            let holder: &mut dyn KvTransaction = match &mut self.companion {
                Some(companion) if held.depth.is_none() => &mut **companion,
                _ => &mut *store,
            };
            let is_held = match holder.holds_locks(false).await? {
                Some(is_held) => is_held,
                None => are_held(holder, table_keys(table, mode)).await?,
            };
            if !is_held {
                return Err(lost_locks());
            }
        }
        Ok(())
    }

    /// Fails if the locks that its siblings hold for it are lost. It stands in for the commit of a transaction without writes.
    pub async fn confirm(&mut self) -> Result<()> {
        if !self.advisory.is_empty() {
            Box::pin(self.session.require_transaction_level(true)).await?;
        }
        if let Some(companion) = &mut self.companion
            && companion.holds_locks(true).await? == Some(false)
        {
            return Err(lost_locks());
        }
        Ok(())
    }

    /// Keeps the companion alive.
    pub async fn keep_alive(&mut self) {
        if let Some(companion) = &mut self.companion {
            companion.keep_alive().await;
        }
    }

    /// After the transaction has ended.
    pub async fn release(mut self) {
        self.release_advisory(0).await;
        if let Some(companion) = self.companion {
            companion.abort().await;
        }
    }
}
