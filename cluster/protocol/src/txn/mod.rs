//! The requests of transactions, and their responses.

mod range_delete;
mod request;

pub use request::{TxnBatch, TxnKey, TxnOp, TxnRequest, TxnResponse, TxnWrite, operations};
pub use trandb_api::txn::{Isolation, Keep, LockMode, TxnId};

use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};

/// The known status of a transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TxnOutcome {
    /// It accepts operations, or its commit is in progress.
    Open,
    /// It committed at this timestamp.
    Committed(Timestamp),
    /// It was aborted for this reason, and has no effect.
    Aborted(String),
    /// It ended before the retention period for outcomes.
    Unknown,
}
