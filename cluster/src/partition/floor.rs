//! Computes the GC floor. History older than the retention period may be discarded, unless an open
//! transaction still reads it.

use crate::timestamp::Timestamp;

/// The GC floor for an entry with the timestamp `now`: `history_ms` earlier, or `oldest_snapshot` if that is
/// older. The latter is the oldest known read timestamp of an open transaction.
pub fn gc_floor(now: Timestamp, history_ms: u64, oldest_snapshot: Option<Timestamp>) -> Timestamp {
    now.minus_millis(history_ms).min(oldest_snapshot.unwrap_or(Timestamp::MAX))
}
