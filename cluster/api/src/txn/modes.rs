//! Isolation levels and lock modes.

use serde::{Deserialize, Serialize};

/// The isolation level. `read_uncommitted` is treated as `read_committed`, because uncommitted writes are
/// never visible to other transactions.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// Each statement sees the data that was committed when it began.
    #[serde(alias = "read_uncommitted")]
    ReadCommitted,
    /// Read committed for statements that consist of several operations. Only SQL starts further statements.
    Statements,
    /// All statements see one snapshot. Of two concurrent writers of a key, one is aborted. Also `repeatable_read`.
    #[serde(alias = "repeatable_read")]
    Snapshot,
    /// Equivalent to a serial execution, in an order that is consistent with real time.
    #[default]
    Serializable,
}

impl Isolation {
    /// The name on the wire.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadCommitted => "read_committed",
            Self::Statements => "statements",
            Self::Snapshot => "snapshot",
            Self::Serializable => "serializable",
        }
    }
}

/// The strength of a lock. Each mode includes those before it. They are PostgreSQL's four modes for rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LockMode {
    /// The key must keep a value. Others may change it.
    KeyShare,
    /// The value must not change.
    Share,
    /// The holder may change the value.
    Update,
    /// The holder may also delete the key.
    Exclusive,
}

impl LockMode {
    /// Whether two transactions cannot hold these modes at once.
    #[doc(hidden)]
    #[inline]
    pub fn conflicts_with(self, other: Self) -> bool {
        match self {
            Self::KeyShare => other == Self::Exclusive,
            Self::Share => other >= Self::Update,
            Self::Update => other >= Self::Share,
            Self::Exclusive => true,
        }
    }
}

/// Which keys stay locked once their values are known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Keep {
    /// All of them.
    All,
    /// Those with a value.
    Present,
    /// Those without.
    Absent,
}
