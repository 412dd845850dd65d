//! The responses of a replica.

pub use trandb_cluster::calls::{LeaderResponse, LockOperation, LockResponse};
use trandb_cluster::error::Error;
use trandb_cluster::history::HistoryPage;
use trandb_cluster::ids::NodeId;
use trandb_cluster::txn::TxnApplied;
use trandb_cluster::wire::{KeyResult, RangePage};

/// The response to any kind of request.
#[derive(Debug, Clone, PartialEq)]
pub enum Reply {
    /// For operations on keys: one result each, in order.
    Keys(LeaderResponse<Vec<Result<KeyResult, Error>>>),
    /// For a page of a scan.
    Page(LeaderResponse<RangePage>),
    /// For a history scan.
    History(LeaderResponse<HistoryPage>),
    /// For a transaction step.
    Step(LeaderResponse<TxnApplied>),
    /// For a lock request.
    Lock(LeaderResponse<LockResponse>),
    /// For a leadership transfer or membership change.
    Group(Result<(), String>),
}

/// Why a request failed. It had no effect, unless the error code is `unknown`.
#[derive(Debug, Clone)]
pub(crate) enum Refusal {
    NotLeader(Option<NodeId>),
    CutOff(Error),
    Failed(Error),
    /// The partition is being split or merged.
    Moved,
}

impl Refusal {
    pub(crate) fn answer<T>(&self) -> LeaderResponse<T> {
        match self {
            Self::NotLeader(leader) => LeaderResponse::NotLeader { leader: *leader },
            Self::CutOff(error) => LeaderResponse::CutOff(error.clone()),
            Self::Failed(error) => LeaderResponse::Failed(error.clone()),
            Self::Moved => LeaderResponse::Elsewhere(Error::moved()),
        }
    }
}
