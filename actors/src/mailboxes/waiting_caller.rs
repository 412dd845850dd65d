//! A caller that waits for a partition: its reply port, and its tracing spans.

use crate::mailboxes::LeaderResponse;
use ractor::RpcReplyPort;
use tracing::Span;
use trandb_cluster::Error;
use trandb_cluster::history::HistoryPage;
use trandb_cluster::txn::{TxnApplied, TxnStep};
use trandb_cluster::wire::{KeyResult, RangePage};
use trandb_replica::{Caller, LockResponse, Reply as Answered};
use trandb_runtime::fault::reach;
use trandb_runtime::rpc::Reply;
use trandb_runtime::telemetry::child_span;

/// See the module.
#[derive(Debug)]
pub(crate) struct WaitingCaller {
    /// None once it is answered.
    port: Option<Port>,
    /// Its request is in the log, so it may be applied even if this replica dies.
    is_proposed: bool,
    /// Ends with the answer.
    span: Span,
    /// The time between the proposal and the answer.
    replicating: Span,
}

#[derive(Debug)]
pub(crate) enum Port {
    Keys(Reply<LeaderResponse<Vec<Result<KeyResult, Error>>>>),
    Page(Reply<LeaderResponse<RangePage>>),
    History(Reply<LeaderResponse<HistoryPage>>),
    /// With the name of the point at which a debug build can crash after applying the step.
    Step(Reply<LeaderResponse<TxnApplied>>, &'static str),
    Lock(Reply<LeaderResponse<LockResponse>>),
    Group(RpcReplyPort<Result<(), String>>),
}

impl Caller for WaitingCaller {
    fn proposed(&mut self) {
        self.is_proposed = true;
        if !self.span.is_none() {
            self.replicating = self.span.in_scope(|| child_span("replicate"));
        }
    }
}

impl WaitingCaller {
    pub(crate) fn new(port: Port, span: Span) -> Self {
        Self { port: Some(port), is_proposed: false, span, replicating: Span::none() }
    }

    pub(crate) fn answer(mut self, answer: Answered) {
        self.replicating = Span::none();
        let Some(port) = self.port.take() else { return };
        match (port, answer) {
            (Port::Keys(reply), Answered::Keys(answer)) => reply.send(answer),
            (Port::Page(reply), Answered::Page(answer)) => reply.send(answer),
            (Port::History(reply), Answered::History(answer)) => reply.send(answer),
            (Port::Step(reply, applied), Answered::Step(answer)) => {
                if matches!(answer, LeaderResponse::Done(_)) {
                    reach(applied);
                }
                reply.send(answer);
            }
            (Port::Lock(reply), Answered::Lock(answer)) => reply.send(answer),
            // Fails if the caller no longer waits.
            (Port::Group(reply), Answered::Group(answer)) => drop(reply.send(answer)),
            (port, answer) => unreachable!("{port:?} was answered with {answer:?}"),
        }
    }
}

/// When a partition's actor dies, its callers are dropped, and a caller without a reply resends its request. So callers whose request is
/// already in the log get an unknown outcome instead.
impl Drop for WaitingCaller {
    fn drop(&mut self) {
        let Some(port) = self.port.take().filter(|_| self.is_proposed) else { return };
        let why = Error::unknown(
            "the partition's actor died during the write, which may or may not have been applied",
        );
        match port {
            Port::Keys(reply) => reply.send(LeaderResponse::Failed(why)),
            Port::Step(reply, _) => reply.send(LeaderResponse::Failed(why)),
            Port::Page(_) | Port::History(_) | Port::Lock(_) | Port::Group(_) => {}
        }
    }
}

/// The names of a step's two crash points in debug builds: when the leader receives the step, and after it has applied it but not replied.
pub(crate) fn ends_at(step: &TxnStep) -> (&'static str, &'static str) {
    match step {
        TxnStep::Commit { participants, .. } if participants.is_empty() => ("commit-taken", "commit-applied"),
        TxnStep::Commit { .. } => ("decide-taken", "decide-applied"),
        TxnStep::Prepare(_) => ("prepare-taken", "prepare-applied"),
        TxnStep::Resolve { .. } => ("resolve-taken", "resolve-applied"),
        TxnStep::Finish { .. } => ("finish-taken", "finish-applied"),
        TxnStep::Ingest(_) => ("ingest-taken", "ingest-applied"),
        TxnStep::Abort { .. }
        | TxnStep::Extend { .. }
        | TxnStep::Push { .. }
        | TxnStep::Inquire { .. }
        | TxnStep::DropKeys { .. }
        | TxnStep::Forget(_)
        | TxnStep::Reshape(..) => ("", ""),
    }
}
