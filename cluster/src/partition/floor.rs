//! Up to where history may be forgotten: what is older than the time for which it is kept, unless an open transaction still
//! reads there.

use crate::timestamp::Timestamp;

/// The GC floor that an entry with the timestamp `now` carries. It lies `history_ms` back, or further back at
/// `oldest_snapshot`, the oldest point in time that an open transaction is known to read at.
pub fn gc_floor(now: Timestamp, history_ms: u64, oldest_snapshot: Option<Timestamp>) -> Timestamp {
    now.minus_millis(history_ms).min(oldest_snapshot.unwrap_or(Timestamp::MAX))
}
