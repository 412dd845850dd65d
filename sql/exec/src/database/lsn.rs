//! Log sequence numbers (LSNs). The cluster has no single log, so an LSN is a commit timestamp followed by a position in its transaction.

const POSITIONS: u64 = 8;

pub fn begin(at: u64) -> u64 {
    at * POSITIONS
}

/// Of a change that so many others follow. Those of a long transaction lie in the timestamps that it has [skipped](timestamps_to_skip).
pub fn change(at: u64, following: u64) -> u64 {
    commit(at) - 1 - following
}

/// The timestamps that a transaction must leave unused before its commit, so that each of its changes has an LSN above those of the
/// transactions that it has seen. A consumer that resumes skips to the first LSN after its own, so no two may be equal.
pub fn timestamps_to_skip(changes: u64) -> u64 {
    changes.saturating_sub(commit(0)).div_ceil(POSITIONS)
}

pub fn commit(at: u64) -> u64 {
    begin(at) + 6
}

/// After all transactions up to a timestamp.
pub fn end(at: u64) -> u64 {
    begin(at) + POSITIONS - 1
}

/// The latest timestamp whose transaction ends at or before an LSN.
pub fn timestamp(lsn: u64) -> u64 {
    lsn.saturating_sub(POSITIONS - 1) / POSITIONS
}
