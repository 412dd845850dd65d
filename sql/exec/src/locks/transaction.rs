//! The advisory and table locks of one transaction.

use super::advisory::{is_held, lost, numbers_of};
use super::{EXCLUSIVE, Locks, table_keys};
use crate::kv::KvTransaction;
use bytes::Bytes;
use std::collections::BTreeMap;
use trandb_sql_catalog::catalog::ObjectId;
use trandb_sql_catalog::store::{Amendment, CATALOG, ListedLock, Lock, LockList, LockTarget};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::LockMode as TableMode;

struct Held {
    /// The number of savepoints when it was taken. None if the companion holds it.
    depth: Option<usize>,
    _listed: ListedLock,
}

pub struct TransactionLocks {
    advisory: BTreeMap<Bytes, Held>,
    tables: BTreeMap<(ObjectId, TableMode), Held>,
    /// A second transaction, which holds the table locks of one that is read-only, or must take its snapshot after it has waited.
    pub companion: Option<Box<dyn KvTransaction>>,
    savepoints: usize,
    list: LockList,
}

impl TransactionLocks {
    pub fn new(session: &Locks) -> Self {
        Self {
            advisory: BTreeMap::new(),
            tables: BTreeMap::new(),
            companion: None,
            savepoints: 0,
            list: session.list.clone(),
        }
    }

    /// Remembers the advisory locks among keys that were locked.
    pub fn note(&mut self, keyspace: &str, keys: &[Bytes]) {
        if keyspace != CATALOG {
            return;
        }
        for (key, numbers) in keys.iter().filter_map(|key| Some((key, numbers_of(key)?))) {
            let held = || Held {
                depth: Some(self.savepoints),
                _listed: self.list.add(LockTarget::Advisory(numbers), true),
            };
            self.advisory.entry(key.clone()).or_insert_with(held);
        }
    }

    pub fn note_table(&mut self, table: ObjectId, mode: TableMode, is_in_companion: bool) {
        let _listed = self.list.add(LockTarget::table(table, mode), true);
        self.tables
            .insert((table, mode), Held { depth: (!is_in_companion).then_some(self.savepoints), _listed });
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
    pub fn amend(&mut self, amendment: &Amendment) {
        match *amendment {
            Amendment::Savepoints(count) => {
                self.savepoints = count;
                self.advisory
                    .values_mut()
                    .chain(self.tables.values_mut())
                    .for_each(|held| held.depth = held.depth.min(Some(count)));
            }
            Amendment::RollBack => {
                self.advisory.retain(|_, held| held.depth < Some(self.savepoints));
                self.tables.retain(|_, held| held.depth < Some(self.savepoints));
            }
            _ => {}
        }
    }

    /// Fails if a lock has expired, and another transaction has it now.
    pub async fn require_held(&mut self, store: &mut dyn KvTransaction) -> Result<()> {
        let keys: Vec<Bytes> = self.advisory.keys().cloned().collect();
        if !keys.is_empty() && !is_held(store, &keys, EXCLUSIVE).await? {
            return Err(lost());
        }
        for (&(table, mode), held) in
            self.tables.iter().filter(|((_, mode), _)| *mode >= TableMode::RowExclusive)
        {
            for (key, mode) in table_keys(table, mode) {
                let holder: &mut dyn KvTransaction = match &mut self.companion {
                    Some(companion) if held.depth.is_none() => &mut **companion,
                    _ => &mut *store,
                };
                if !is_held(holder, &[key], Lock::Any(mode)).await? {
                    return Err(SqlError::new(
                        state::SERIALIZATION_FAILURE,
                        "could not serialize access: a table lock was lost",
                    ));
                }
            }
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
    pub async fn release(self) {
        if let Some(companion) = self.companion {
            companion.abort().await;
        }
    }
}
