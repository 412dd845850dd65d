//! Emits trace events for each appended and applied entry, with which the simulation compares replicas. Nothing is computed unless the
//! events are enabled at level trace.

use super::codec::encode_payload;
use trandb_cluster::PartitionId;
use trandb_cluster::raft::{LogId, Payload};
use trandb_cluster::step_record::StepRecord;

/// Target of these events.
pub const ENTRIES: &str = "trandb_entries";

/// Whether these events are enabled.
pub fn is_enabled() -> bool {
    tracing::enabled!(target: ENTRIES, tracing::Level::TRACE)
}

/// Reports an entry appended after `before`. The checksum is of the uncompressed payload, since compression may differ between nodes.
pub(super) fn appended(group: PartitionId, before: LogId, id: LogId, payload: &Payload) {
    if !is_enabled() {
        return;
    }
    let payload = encode_payload(payload, usize::MAX);
    let before = (before.index + 1 == id.index).then_some(before.term);
    let content = u64::from(crc32c::crc32c(&payload));
    tracing::trace!(target: ENTRIES, group = u64::from(group.0), index = id.index, term = id.term, before, content, "appended");
}

/// Reports an applied entry.
pub fn applied(group: PartitionId, id: LogId) {
    tracing::trace!(target: ENTRIES, group = u64::from(group.0), index = id.index, term = id.term, "applied");
}

/// Reports an applied step of a transaction. A `decided` of zero means that it was aborted.
pub fn stepped(group: PartitionId, stepped: &StepRecord) {
    let StepRecord { entry, txn, holds: held, decided } = *stepped;
    let decided = decided.map(|at| at.map_or(0, |at| at.0));
    let (begin, node) = (txn.begin.0, txn.node.0);
    tracing::trace!(target: ENTRIES, group = u64::from(group.0), index = entry.index, begin, node, held, decided, "stepped");
}
