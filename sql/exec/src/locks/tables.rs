//! The table locks of one transaction. `docs/internals/schema-changes.md` describes the protocol.
//!
//! A *use* is the weak lock of a statement, which only the session's own list records. A *grant* is a lock that was requested by
//! `LOCK TABLE` or a schema change. Its keys are locked by a companion transaction, so that it neither takes the snapshot nor ends with the commit.

use crate::database::KvTransaction;
use crate::lazy::LazySet;
use bytes::Bytes;
use std::collections::BTreeMap;
use trandb_sql_catalog::definitions::{Excluded, ObjectId};
use trandb_sql_catalog::store::LockMode::{self, Exclusive, Share, Update};
use trandb_sql_catalog::store::{Listed, ListedLock};
use trandb_sql_types::parse::ast::LockMode as TableMode;

/// A lock mode, and the statements that it holds back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TableRequest {
    /// Decides its conflicts with other requests.
    pub mode: TableMode,
    pub excludes: Option<Excluded>,
}

impl TableRequest {
    /// That of `LOCK TABLE`.
    pub fn explicit(mode: TableMode) -> Self {
        Self { mode, excludes: Excluded::by(mode) }
    }

    /// That of a schema change, for which queries do not wait.
    pub fn against_writers(mode: TableMode) -> Self {
        Self { mode, excludes: Excluded::by(mode).min(Some(Excluded::RowLockers)) }
    }

    /// One that conflicts only with other requests.
    pub fn against_requests(mode: TableMode) -> Self {
        Self { mode, excludes: None }
    }

    fn covers(self, other: Self) -> bool {
        // `SHARE` admits itself, which two of the weaker modes do not.
        let is_stronger =
            self.mode > other.mode && (self.mode != TableMode::Share || other.mode <= TableMode::RowShare);
        (self.mode == other.mode || is_stronger) && self.excludes >= other.excludes
    }
}

/// The key locks that make up a mode. None is `KeyShare`, for which a commit needs the key to exist.
///
/// With `writers_lock_keys`, as below cluster version 12, the keys must also exclude writers. Two `SHARE` locks then conflict.
pub fn table_keys(table: ObjectId, mode: TableMode, writers_lock_keys: bool) -> Vec<(Bytes, LockMode)> {
    let parts: &[(&str, LockMode)] = match mode {
        TableMode::AccessShare => &[("read", Share)],
        TableMode::RowShare => &[("rows", Share)],
        TableMode::RowExclusive => &[("write", Share)],
        TableMode::ShareUpdateExclusive => &[("maintain", Exclusive), ("write", Share)],
        TableMode::Share if !writers_lock_keys => &[("maintain", Share), ("write", Share)],
        TableMode::Share | TableMode::ShareRowExclusive => &[("write", Update)],
        TableMode::Exclusive => &[("rows", Exclusive), ("write", Exclusive)],
        TableMode::AccessExclusive => &[("read", Exclusive), ("rows", Exclusive), ("write", Exclusive)],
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

/// A weak lock.
pub struct Use {
    /// The table's count when the lock was taken.
    pub revocations: u32,
    /// Its entry in the session's list.
    pub listed: Listed<(u32, u8)>,
}

/// See the [module](self). Each lock is stored with the number of savepoints when it was taken.
#[derive(Default)]
pub struct HeldTables {
    uses: BTreeMap<(ObjectId, TableMode), (usize, Use)>,
    /// The oldest first.
    grants: Vec<(usize, Grant)>,
    granted: LazySet<(ObjectId, TableRequest)>,
    savepoints: usize,
    pub companion: Option<Box<KvTransaction>>,
}

impl HeldTables {
    pub fn is_empty(&self) -> bool {
        self.uses.is_empty() && self.grants.is_empty()
    }

    pub fn has_grants(&self) -> bool {
        !self.grants.is_empty()
    }

    pub fn grants(&self) -> impl Iterator<Item = &Grant> {
        self.grants.iter().map(|(_, grant)| grant)
    }

    pub fn uses(&self) -> impl Iterator<Item = (ObjectId, TableMode, &Use)> {
        self.uses.iter().map(|(&(table, mode), (_, used))| (table, mode, used))
    }

    /// Whether it has a weak lock in this mode or a stronger one.
    pub fn has_used(&self, table: ObjectId, mode: TableMode) -> bool {
        self.uses.range((table, mode)..=(table, TableMode::AccessExclusive)).next().is_some()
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

    pub fn add_use(&mut self, table: ObjectId, mode: TableMode, used: Use) {
        self.uses.entry((table, mode)).or_insert((self.savepoints, used));
    }

    /// Keeps its weak locks valid after a revocation of its own. `count` returns the new number for the tables that this concerned.
    pub fn renew_uses(&mut self, count: impl Fn(ObjectId, TableMode) -> Option<u32>) {
        for (&(table, mode), (_, used)) in &mut self.uses {
            if count(table, mode) == Some(used.revocations.wrapping_add(1)) {
                used.revocations = used.revocations.wrapping_add(1);
            }
        }
    }

    pub fn end_uses(&mut self) {
        self.uses.clear();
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
        self.uses.values_mut().for_each(|(depth, _)| *depth = count.min(*depth));
        self.grants.iter_mut().for_each(|(depth, _)| *depth = count.min(*depth));
    }

    pub(super) fn roll_back_uses(&mut self) {
        self.uses.retain(|_, (depth, _)| *depth < self.savepoints);
    }
}
