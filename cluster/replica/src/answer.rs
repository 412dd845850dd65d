//! The responses of a replica.

pub use trandb_cluster::calls::{Answer, LockAnswer, LockAsk};
use trandb_cluster::error::Error;
use trandb_cluster::history::HistoryPage;
use trandb_cluster::ids::NodeId;
use trandb_cluster::txn::TxnApplied;
use trandb_cluster::wire::{KeyResult, RangePage};

/// An answer to any kind of question.
#[derive(Debug, Clone, PartialEq)]
pub enum Reply {
    /// To operations on keys: one result each, in order.
    Keys(Answer<Vec<Result<KeyResult, Error>>>),
    /// To a part of a scan.
    Page(Answer<RangePage>),
    /// To a history scan.
    History(Answer<HistoryPage>),
    /// To a step of a transaction.
    Step(Answer<TxnApplied>),
    /// To a question about key locks.
    Lock(Answer<LockAnswer>),
    /// To a request about leadership or membership.
    Group(Result<(), String>),
}

/// Why something was surely not done or, with the code `unknown`, perhaps not.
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
            Self::Moved => Answer::Elsewhere(trandb_cluster::reshape::moved()),
        }
    }
}
