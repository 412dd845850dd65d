//! Accounting for the part of a transaction that maintains automatic indexes.

use crate::store::KeyspaceName;
use std::collections::BTreeSet;

/// The size of a transaction, or a limit on it.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct TransactionSize {
    /// Keys read, locked or written.
    pub operations: u64,
    /// Bytes of keys and values.
    pub bytes: u64,
}

/// A transaction's work on automatic indexes.
#[derive(Debug, Default)]
pub struct AutomaticWrites {
    pub size: TransactionSize,
    /// It writes no more entries.
    pub is_exhausted: bool,
    /// The keyspaces that it has marked as incomplete since its last rollback to a savepoint.
    pub abandoned: BTreeSet<KeyspaceName>,
}
