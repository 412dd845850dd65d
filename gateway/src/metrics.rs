//! Requests by kind and outcome. Handles are looked up once, so that counting is an addition.

use metrics::{Counter, Histogram};
use std::sync::OnceLock;
use std::time::Duration;
use trandb_cluster::ErrorCode;
use trandb_cluster::txn::TxnRequest;

/// The kind of a request, as the label `kind`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Get,
    Exists,
    Put,
    Delete,
    Scan,
    Topology,
    Cluster,
    Verify,
    Checkpoint,
    Ping,
    TxnBegin,
    TxnOp,
    TxnCommit,
    TxnAbort,
    TxnOutcome,
    Batch,
    TxnNames,
    Invitations,
    RemoveNode,
    Keyspaces,
    Change,
    SignIn,
    Access,
    Watch,
    Job,
    Replication,
    /// Health, metrics, documents, and paths that do not exist.
    Other,
}

impl Kind {
    const ALL: [Self; 27] = [
        Self::Get,
        Self::Exists,
        Self::Put,
        Self::Delete,
        Self::Scan,
        Self::Topology,
        Self::Cluster,
        Self::Verify,
        Self::Checkpoint,
        Self::Ping,
        Self::TxnBegin,
        Self::TxnOp,
        Self::TxnCommit,
        Self::TxnAbort,
        Self::TxnOutcome,
        Self::Batch,
        Self::TxnNames,
        Self::Invitations,
        Self::RemoveNode,
        Self::Keyspaces,
        Self::Change,
        Self::SignIn,
        Self::Access,
        Self::Watch,
        Self::Job,
        Self::Replication,
        Self::Other,
    ];

    /// The kind of a transaction request.
    pub(crate) const fn of_txn(request: &TxnRequest) -> Self {
        match request {
            TxnRequest::Begin { .. } => Self::TxnBegin,
            TxnRequest::Op { .. } => Self::TxnOp,
            TxnRequest::Commit { .. } => Self::TxnCommit,
            TxnRequest::Abort { .. } => Self::TxnAbort,
            TxnRequest::Outcome { .. } => Self::TxnOutcome,
            TxnRequest::Batch(_) => Self::Batch,
            TxnRequest::Names { .. } => Self::TxnNames,
        }
    }

    /// Whether the request may change something, so that its outcome can be unknown.
    pub(crate) const fn is_write(self) -> bool {
        matches!(self, Self::Put | Self::Delete | Self::Change)
    }

    /// The label's value.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Exists => "exists",
            Self::Put => "put",
            Self::Delete => "delete",
            Self::Scan => "scan",
            Self::Topology => "topology",
            Self::Cluster => "cluster",
            Self::Verify => "verify",
            Self::Checkpoint => "checkpoint",
            Self::Ping => "ping",
            Self::TxnBegin => "txn_begin",
            Self::TxnOp => "txn_op",
            Self::TxnCommit => "txn_commit",
            Self::TxnAbort => "txn_abort",
            Self::TxnOutcome => "txn_outcome",
            Self::Batch => "batch",
            Self::TxnNames => "txn_names",
            Self::Invitations => "invitations",
            Self::RemoveNode => "remove_node",
            Self::Keyspaces => "keyspaces",
            Self::Change => "change",
            Self::SignIn => "sign_in",
            Self::Access => "access",
            Self::Watch => "watch",
            Self::Job => "job",
            Self::Replication => "replication",
            Self::Other => "other",
        }
    }
}

/// The result of a request, as the label `outcome`: `ok` or an error code. Reading a missing key counts as `not_found` in every protocol,
/// so that hit rates can be computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Ok,
    Failed(ErrorCode),
}

impl Outcome {
    fn index(self) -> usize {
        match self {
            Self::Ok => 0,
            Self::Failed(code) => {
                1 + ErrorCode::ALL.iter().position(|known| *known == code).expect("ALL names every code")
            }
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Failed(code) => code.row().name,
        }
    }
}

const OUTCOMES: usize = 1 + ErrorCode::ALL.len();

/// One listener's counters. All listeners share the same series, whatever their protocol.
pub(crate) struct RequestMetrics {
    counters: [[OnceLock<Counter>; OUTCOMES]; Kind::ALL.len()],
    seconds: [Histogram; Kind::ALL.len()],
}

impl RequestMetrics {
    pub(crate) fn new() -> Self {
        let metrics = Self {
            counters: std::array::from_fn(|_| std::array::from_fn(|_| OnceLock::new())),
            seconds: Kind::ALL
                .map(|kind| metrics::histogram!("trandb_request_seconds", "kind" => kind.name())),
        };
        // These series exist from the start, so that their rates include the first request. The others are created on first use.
        for kind in Kind::ALL {
            metrics.counter(kind, Outcome::Ok).increment(0);
        }
        metrics
    }

    fn counter(&self, kind: Kind, outcome: Outcome) -> &Counter {
        self.counters[kind as usize][outcome.index()].get_or_init(
            || metrics::counter!("trandb_requests_total", "kind" => kind.name(), "outcome" => outcome.name()),
        )
    }

    /// Counts one request.
    pub(crate) fn count(&self, kind: Kind, outcome: Outcome) {
        self.count_many(kind, outcome, 1);
    }

    pub(crate) fn count_many(&self, kind: Kind, outcome: Outcome, count: u64) {
        self.counter(kind, outcome).increment(count);
    }

    /// Records the duration of each of `count` requests of one kind.
    pub(crate) fn took(&self, kind: Kind, elapsed: Duration, count: usize) {
        self.seconds[kind as usize].record_many(elapsed.as_secs_f64(), count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_and_outcome_has_a_distinct_index() {
        for (index, kind) in Kind::ALL.into_iter().enumerate() {
            assert_eq!(kind as usize, index, "{}", kind.name());
        }
        let mut seen = std::collections::BTreeSet::from([Outcome::Ok.index()]);
        for code in ErrorCode::ALL {
            assert!(seen.insert(Outcome::Failed(code).index()));
        }
        assert_eq!(seen.last(), Some(&(OUTCOMES - 1)));
    }
}
