//! The record that announces the strong locks on a relation or a database to all nodes. `docs/internals/schema-changes.md` describes the protocol.

use super::{Catalog, ObjectId, is_default};
use serde::{Deserialize, Serialize};
use trandb_sql_types::parse::ast::LockMode;

/// The statements that a strong lock excludes. Each variant includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Excluded {
    /// Statements that need `ROW EXCLUSIVE`.
    Writers,
    /// Statements that need `ROW SHARE`.
    RowLockers,
    /// Those that need `ACCESS SHARE`.
    Readers,
}

impl Excluded {
    /// The statements that a mode conflicts with in PostgreSQL.
    pub fn by(mode: LockMode) -> Option<Self> {
        match mode {
            LockMode::AccessExclusive => Some(Self::Readers),
            LockMode::Exclusive => Some(Self::RowLockers),
            _ => (mode >= LockMode::Share).then_some(Self::Writers),
        }
    }

    /// The weakest mode among them.
    pub fn weakest(self) -> LockMode {
        match self {
            Self::Writers => LockMode::RowExclusive,
            Self::RowLockers => LockMode::RowShare,
            Self::Readers => LockMode::AccessShare,
        }
    }
}

/// A transaction that holds a strong lock, or waits for the weak locks that conflict with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockHolder {
    /// Names a key that the transaction keeps locked, on which statements wait for it.
    pub token: u64,
    pub excludes: Excluded,
}

/// A field that the record must have below cluster version 13. It has no meaning.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Unused {
    #[default]
    #[serde(alias = "All")]
    Writers,
}

/// See the [module](self).
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct TableLocks {
    required: Unused,
    #[serde(default, skip_serializing_if = "is_default")]
    pub holders: Vec<LockHolder>,
    /// How often the weak locks of each mode were revoked, because a node did not report them.
    #[serde(default, skip_serializing_if = "is_default")]
    revocations: [u32; 3],
    /// The latest revocation spares the locks that were taken at this version of the catalog, or later.
    #[serde(default, skip_serializing_if = "is_default")]
    spared_from: Option<i64>,
}

impl TableLocks {
    /// Whether it has neither holders nor revocations.
    pub fn is_empty(&self) -> bool {
        self.holders.is_empty() && is_default(&self.revocations)
    }

    pub fn revoke(&mut self, excluded: Excluded, spared_from: Option<i64>) {
        self.spared_from = spared_from;
        for count in &mut self.revocations[excluded.weakest() as usize..] {
            *count = count.wrapping_add(1);
        }
    }
}

impl Catalog {
    /// How often a weak lock that was taken at `version` has been revoked since an earlier catalog.
    pub fn revocations_since(
        &self,
        earlier: &Self,
        (table, mode): (ObjectId, LockMode),
        version: i64,
    ) -> u32 {
        // The record goes with its table.
        let Some(locks) = self.access.table_locks.get(&table) else { return 0 };
        let known =
            earlier.access.table_locks.get(&table).map_or(0, |locks| locks.revocations[mode as usize]);
        let is_spared = locks.spared_from.is_some_and(|from| version >= from);
        locks.revocations[mode as usize].wrapping_sub(known).saturating_sub(is_spared.into())
    }
}
