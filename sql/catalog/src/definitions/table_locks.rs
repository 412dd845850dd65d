//! The record that announces the strong locks on a table to all nodes. `docs/internals/schema-changes.md` describes the protocol.

use super::is_default;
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

/// Below cluster version 12: the statements that lock a table's keys, because it has been locked in a strong mode before.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Lockers {
    /// Statements that write or lock rows.
    #[default]
    Writers,
    /// Also those that read.
    All,
}

/// See the [module](self).
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct TableLocks {
    /// Only for a [permanent](Self::permanent) record.
    pub required: Lockers,
    /// It lags behind `required` until every node follows that.
    pub known: Option<Lockers>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub holders: Vec<LockHolder>,
    /// How often the weak locks of each mode were revoked, because a node did not report them.
    #[serde(default, skip_serializing_if = "is_default")]
    revocations: [u32; 3],
}

impl TableLocks {
    /// Whether it has neither holders nor revocations.
    pub fn is_empty(&self) -> bool {
        self.holders.is_empty() && is_default(&self.revocations)
    }

    /// The statements that must lock the table's keys, if this is a record from before cluster version 12.
    pub fn permanent(&self) -> Option<Lockers> {
        self.is_empty().then_some(self.required)
    }

    /// A weak lock is valid while this number is the same as when it was taken.
    pub fn revocations(&self, mode: LockMode) -> u32 {
        self.revocations.get(mode as usize).copied().unwrap_or(0)
    }

    pub fn revoke(&mut self, excluded: Excluded) {
        for count in &mut self.revocations[excluded.weakest() as usize..] {
            *count = count.wrapping_add(1);
        }
    }
}
