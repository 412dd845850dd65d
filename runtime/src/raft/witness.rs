//! Tells whoever listens what a group's logs and states go through, entry by entry: the simulation holds the replicas
//! against each other. Nothing is computed while nobody listens at the level of traces.

use super::codec::encode_payload;
use trandb_cluster::PartitionId;
use trandb_cluster::raft::{LogId, Payload};
use trandb_cluster::stepped::Stepped;

/// Target of these events.
pub const ENTRIES: &str = "trandb_entries";

/// Whether somebody listens.
pub fn is_heard() -> bool {
    tracing::enabled!(target: ENTRIES, tracing::Level::TRACE)
}

/// A replica's log takes an entry behind the one of `before`. Whether it is compressed there is each node's own affair.
pub(super) fn appended(group: PartitionId, before: LogId, id: LogId, payload: &Payload) {
    if !is_heard() {
        return;
    }
    let payload = encode_payload(payload, usize::MAX);
    let before = (before.index + 1 == id.index).then_some(before.term);
    let content = u64::from(crc32c::crc32c(&payload));
    tracing::trace!(target: ENTRIES, group = u64::from(group.0), index = id.index, term = id.term, before, content, "appended");
}

/// A replica's state has taken an entry.
pub fn applied(group: PartitionId, id: LogId) {
    tracing::trace!(target: ENTRIES, group = u64::from(group.0), index = id.index, term = id.term, "applied");
}

/// A replica's state has taken a step of a transaction. Zero says that it was aborted.
pub fn stepped(group: PartitionId, stepped: &Stepped) {
    let Stepped { entry, txn, holds: held, decided } = *stepped;
    let decided = decided.map(|at| at.map_or(0, |at| at.0));
    let (begin, node) = (txn.begin.0, txn.node.0);
    tracing::trace!(target: ENTRIES, group = u64::from(group.0), index = entry.index, begin, node, held, decided, "stepped");
}
