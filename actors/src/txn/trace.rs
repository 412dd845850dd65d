//! Traces the phases of a transaction as spans of the current request: the begin, a lock wait, and a commit's preparation, decision and
//! resolution. The work of partitions for a phase is a child of its span, on any node.

use tracing::Span;
use tracing::field::display;
use trandb_backend::RequestContext;
use trandb_cluster::{NodeId, TxnId};
use trandb_runtime::telemetry::{current_trace_context, span_with_parent};

/// Returns a phase's span, which ends when it is dropped, and the request context for the phase's steps. A request outside a sampled trace
/// gets no span, and costs only one check.
pub(super) fn phase(
    name: &'static str,
    node: NodeId,
    txn: Option<TxnId>,
    request: &RequestContext,
) -> (Span, RequestContext) {
    let Some(parent) = request.trace.filter(|trace| trace.sampled) else { return (Span::none(), *request) };
    let span = span_with_parent(name, Some(&parent));
    if span.is_none() {
        return (span, *request);
    }
    span.record("node", display(node));
    if let Some(txn) = txn {
        span.record("txn", display(txn));
    }
    let trace = span.in_scope(current_trace_context).or(request.trace);
    (span, RequestContext { trace, ..*request })
}
