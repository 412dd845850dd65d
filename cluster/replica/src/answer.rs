//! The responses of a replica.

pub use trandb_cluster::calls::{Answer, LockAnswer, LockAsk};
use trandb_cluster::error::Error;
use trandb_cluster::history::HistoryPage;
use trandb_cluster::ids::NodeId;
use trandb_cluster::txn::TxnApplied;
use trandb_cluster::wire::{KeyResult, RangePage};

/// The response to any kind of request.
#[derive(Debug, Clone, PartialEq)]
pub enum Reply {
    /// For operations on keys: one result each, in order.
    Keys(Answer<Vec<Result<KeyResult, Error>>>),
    /// For a page of a scan.
    Page(Answer<RangePage>),
    /// For a history scan.
    History(Answer<HistoryPage>),
    /// For a transaction step.
    Step(Answer<TxnApplied>),
    /// For a lock request.
    Lock(Answer<LockAnswer>),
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
    pub(crate) fn answer<T>(&self) -> Answer<T> {
        match self {
            Self::NotLeader(leader) => Answer::NotLeader { leader: *leader },
            Self::CutOff(error) => Answer::CutOff(error.clone()),
            Self::Failed(error) => Answer::Failed(error.clone()),
            Self::Moved => Answer::Elsewhere(Error::moved()),
        }
    }
}
