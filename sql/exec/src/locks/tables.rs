//! The table locks of one transaction. `docs/internals/schema-changes.md` describes the protocol.
//!
//! A *use* is the weak lock of a statement, which only the session's own list records. A *grant* is a lock that was requested by
//! `LOCK TABLE` or a schema change. Its keys are locked by a companion transaction, so that it neither takes the snapshot nor ends with the commit.

use super::WeakLocks;
use super::weak::KEPT_TABLES_MAX;
use crate::database::KvTransaction;
use crate::lazy::LazySet;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Excluded, ObjectId};
use trandb_sql_catalog::store::LockMode::{self, Exclusive, Share};
use trandb_sql_catalog::store::{Listed, ListedLock, SharedList};
use trandb_sql_types::parse::ast::LockMode as TableMode;

/// A lock mode, and the statements that it holds back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableRequest {
    /// Decides its conflicts with other requests.
    pub mode: TableMode,
    pub excludes: Option<Excluded>,
}

impl TableRequest {
    /// A lock with all of its conflicts in PostgreSQL.
    pub fn of(mode: TableMode) -> Self {
        Self { mode, excludes: Excluded::by(mode) }
    }

    /// One that conflicts only with other requests.
    pub fn against_requests(mode: TableMode) -> Self {
        Self { mode, excludes: None }
    }

    fn covers(self, other: Self) -> bool {
        // `SHARE` admits itself, which the next weaker mode does not.
        let is_stronger = self.mode > other.mode && self.mode != TableMode::Share;
        (self.mode == other.mode || is_stronger) && self.excludes >= other.excludes
    }
}

/// The key locks that order a strong mode among other requests. None is `KeyShare`, for which a commit needs the key to exist.
pub fn table_keys(table: ObjectId, mode: TableMode) -> Vec<(Bytes, LockMode)> {
    let parts: &[(&str, LockMode)] = match mode {
        TableMode::ShareUpdateExclusive => &[("maintain", Exclusive), ("write", Share)],
        TableMode::Share => &[("maintain", Share), ("write", Share)],
        _ => &[("write", Exclusive)],
    };
    parts.iter().map(|(part, mode)| (format!("table-lock/{table}/{part}").into(), *mode)).collect()
}

/// The key that a [`LockHolder`](trandb_sql_catalog::definitions::LockHolder) keeps locked.
pub fn holder_key(token: u64) -> Bytes {
    format!("table-lock/holder/{token}").into()
}

/// One request for some tables.
pub struct Grant {
    pub tables: Vec<ObjectId>,
    pub request: TableRequest,
    pub keys: Vec<(Bytes, LockMode)>,
    /// Its token, if the catalog may name it as a holder.
    pub token: Option<u64>,
    /// Its rows in `pg_locks`.
    pub listed: Vec<ListedLock>,
}

/// An entry in the session's list of weak locks.
pub type Entry = Listed<(u32, u8)>;

/// See the [module](self). Each lock is stored with the number of savepoints when it was taken.
#[derive(Default)]
pub struct HeldTables {
    pub weak: WeakLocks,
    /// The oldest first.
    uses: Vec<(usize, (ObjectId, TableMode), Entry)>,
    /// The tables whose writes a rollback to a savepoint has undone, together with their lock.
    pub rolled_back: LazySet<ObjectId>,
    /// Identifies the transaction in the session's list, for as long as that has its uses.
    pub transaction_entry: Option<Entry>,
    /// The oldest first.
    grants: Vec<(usize, Grant)>,
    granted: LazySet<(ObjectId, TableRequest)>,
    savepoints: usize,
    pub companion: Option<Box<KvTransaction>>,
}

impl HeldTables {
    pub fn is_empty(&self) -> bool {
        self.weak.is_empty() && self.grants.is_empty()
    }

    pub fn has_grants(&self) -> bool {
        !self.grants.is_empty()
    }

    pub fn grants(&self) -> impl Iterator<Item = &Grant> {
        self.grants.iter().map(|(_, grant)| grant)
    }

    fn requests(&self, table: ObjectId) -> impl Iterator<Item = TableRequest> {
        let weakest = TableRequest::against_requests(TableMode::AccessShare);
        let from = self.granted.range((table, weakest)..);
        from.take_while(move |(locked, _)| *locked == table).map(|(_, request)| *request)
    }

    /// Whether it has been granted this request or a stronger one.
    pub fn covers(&self, table: ObjectId, request: TableRequest) -> bool {
        self.requests(table).any(|granted| granted.covers(request))
    }

    pub fn has_mode(&self, table: ObjectId, mode: TableMode) -> bool {
        self.requests(table).any(|granted| granted.mode == mode)
    }

    pub fn excludes_writers(&self, table: ObjectId) -> bool {
        self.requests(table).any(|granted| granted.excludes.is_some())
    }

    /// Lists the weak locks that it lacks, without holding them yet. Returns their position among its uses.
    pub fn list_uses(&mut self, locks: &[(ObjectId, TableMode)], list: &SharedList<(u32, u8)>) -> usize {
        let (from, needed) =
            (self.uses.len(), locks.iter().filter(|(table, mode)| !self.weak.has(*table, *mode)));
        self.uses.extend(needed.map(|lock| (self.savepoints, *lock, list.insert((lock.0, lock.1 as u8)))));
        from
    }

    pub fn uses_from(&self, from: usize) -> impl Iterator<Item = (ObjectId, TableMode)> {
        self.uses[from..].iter().map(|(_, lock, _)| *lock)
    }

    /// Holds listed locks that have met no obstacle in this catalog.
    pub fn hold_uses(&mut self, from: usize, catalog: &Arc<Catalog>) {
        self.uses[from..].iter().for_each(|(_, lock, _)| self.weak.add(*lock, catalog));
    }

    pub fn unlist_uses(&mut self, from: usize) {
        self.uses.truncate(from);
    }

    pub fn end_uses(&mut self) {
        self.uses.clear();
        self.transaction_entry = None;
    }

    /// Forgets all locks, which the caller has released. It keeps the memory for a few.
    #[inline]
    pub fn clear(&mut self) {
        let Self { weak, uses, rolled_back, transaction_entry, grants, granted, savepoints, companion } =
            self;
        weak.clear();
        uses.clear();
        uses.shrink_to(KEPT_TABLES_MAX);
        rolled_back.clear();
        granted.clear();
        (*transaction_entry, *grants, *savepoints, *companion) = Default::default();
    }

    pub fn add_grant(&mut self, grant: Grant) {
        self.granted.extend(grant.tables.iter().map(|table| (*table, grant.request)));
        self.grants.push((self.savepoints, grant));
    }

    /// Removes the grants since the last savepoint, which the caller must release.
    pub fn take_latest_grants(&mut self) -> Vec<Grant> {
        let from = self.grants.partition_point(|(depth, _)| *depth < self.savepoints);
        let taken: Vec<Grant> = self.grants.drain(from..).map(|(_, grant)| grant).collect();
        for grant in &taken {
            grant.tables.iter().for_each(|table| _ = self.granted.remove(&(*table, grant.request)));
        }
        taken
    }

    /// For each key of grants that it no longer has, the mode that its other grants need.
    pub fn remaining_modes(&self, released: &[Grant]) -> Vec<(Bytes, Option<LockMode>)> {
        let keys = released.iter().flat_map(|grant| &grant.keys);
        let mut modes: BTreeMap<Bytes, Option<LockMode>> = keys.map(|(key, _)| (key.clone(), None)).collect();
        for (key, mode) in self.grants().flat_map(|grant| &grant.keys) {
            modes.get_mut(key).into_iter().for_each(|kept| *kept = Some(*mode).max(*kept));
        }
        modes.into_iter().collect()
    }

    pub(super) fn set_savepoints(&mut self, count: usize) {
        self.savepoints = count;
        self.uses
            .iter_mut()
            .rev()
            .take_while(|(depth, ..)| *depth > count)
            .for_each(|(depth, ..)| *depth = count);
        self.grants.iter_mut().for_each(|(depth, _)| *depth = count.min(*depth));
    }

    pub(super) fn roll_back_uses(&mut self) {
        while let Some((_, lock, _)) = self.uses.pop_if(|(depth, ..)| *depth >= self.savepoints) {
            self.weak.remove(lock);
            self.rolled_back.extend((lock.1 == TableMode::RowExclusive).then_some(lock.0));
        }
    }
}
