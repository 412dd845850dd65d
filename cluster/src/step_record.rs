//! A record of a transaction's step, with which the simulation compares partitions.

use crate::raft::LogId;
use crate::{Timestamp, TxnId};

/// What a step of a transaction did.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StepRecord {
    /// The entry.
    pub entry: LogId,
    /// The transaction.
    pub txn: TxnId,
    /// It holds keys here now.
    pub holds: bool,
    /// The decision, if the step made or delivered one: the commit timestamp, or none for an abort.
    pub decided: Option<Option<Timestamp>>,
}
