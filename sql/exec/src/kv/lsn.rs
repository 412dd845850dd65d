//! Log sequence numbers (LSNs). The cluster has no single log, so an LSN is a commit timestamp followed by a position in its transaction.

const POSITIONS: u64 = 8;

pub fn begin(at: u64) -> u64 {
    at * POSITIONS
}

/// Of a change other than the last. Neighbors differ, because a consumer that resumes skips to the first LSN after its own. With equal
/// ones it would lose the rest of the transaction. A row's delete precedes its insert in LSN order too.
pub fn change(at: u64, nth: u64, is_removal: bool) -> u64 {
    begin(at) + if is_removal { 1 } else { 3 } + nth % 2
}

pub fn last_change(at: u64) -> u64 {
    begin(at) + 5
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
