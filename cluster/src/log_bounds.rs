//! Bounds on the size of a node's log, relative to its live data.
//!
//! The log is truncated up to the second-to-last checkpoint, so a partition's share is at most twice what it
//! logs between two checkpoints. That amount is kept proportional to the partition's size: a small database
//! that is constantly overwritten uses little disk, and a large one is not checkpointed all the time.
//!
//! ```text
//! live data of a partition ▶ an eighth of it, at least 1 MiB  ▶ a checkpoint is due after this much log
//! live data of a node      ▶ a quarter of it, at least 32 MiB ▶ older segments are freed by forced checkpoints
//! ```
//!
//! Frequent checkpoints cost little more than rare ones. Each checkpoint writes only the versions that came since the last one, so every
//! version is written once. Besides, each checkpoint costs one sync.
//!
//! Undecided transactions are an exception: each checkpoint writes all that they hold. The more they hold, the later the next checkpoint is due
//! ([`measure`]).
//!
//! # Caveats
//! If many partitions write at once, the first bound does not imply the second, and checkpoints are forced.

/// A partition's checkpoint is due after this fraction of its live bytes was logged: half of [`NODE_PART`]'s,
/// since the log is truncated only up to the second-to-last checkpoint.
const PARTITION_PART: u64 = 8;

/// The log may grow to this fraction of the node's live bytes.
const NODE_PART: u64 = 4;

/// Minimum log bytes between checkpoints: below this, the sync costs more than the content. Sixteen
/// partitions that each log twice this amount add up to [`LOG_BYTES_MIN`].
pub const CHECKPOINT_BYTES_MIN: u64 = 1 << 20;

/// The log size that is always allowed: some seconds of small writes, so that a briefly absent replica can catch up from the log.
pub const LOG_BYTES_MIN: u64 = 32 << 20;

/// The maximum log size, as a multiple of the maximum bytes between checkpoints: two because the log is truncated
/// only up to the second-to-last checkpoint, times two so that busy partitions checkpoint on their own schedule.
const LOG_PER_CHECKPOINT: u64 = 4;

/// The size of a partition from which the bounds of its log are computed: its live data, and eight times what undecided transactions hold.
pub fn measure(live_bytes: u64, held_bytes: u64) -> u64 {
    live_bytes + PARTITION_PART * held_bytes
}

/// The bounds of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogBounds {
    /// Log bytes after which a partition is checkpointed regardless of its size.
    pub checkpoint_bytes_max: u64,
}

impl LogBounds {
    /// Log bytes after which a partition of this [`measure`] is to be checkpointed.
    pub fn checkpoint_bytes(self, measure: u64) -> u64 {
        (measure / PARTITION_PART).max(CHECKPOINT_BYTES_MIN).min(self.checkpoint_bytes_max)
    }

    /// How many bytes the log of a node may have. `measure` is the sum over its partitions.
    pub fn log_bytes(self, measure: u64) -> u64 {
        let most = self.checkpoint_bytes_max.saturating_mul(LOG_PER_CHECKPOINT);
        (measure / NODE_PART).max(LOG_BYTES_MIN).min(most)
    }

    /// The same in whole segments, excluding the one being written.
    pub fn segments_behind(self, measure: u64, segment_bytes: u64) -> usize {
        self.log_bytes(measure).div_ceil(segment_bytes.max(1)) as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const BOUNDS: LogBounds = LogBounds { checkpoint_bytes_max: 256 * MIB };

    #[test]
    fn checkpoint_interval_is_an_eighth_of_live_data_within_bounds() {
        let due = |live: u64| BOUNDS.checkpoint_bytes(live);
        assert_eq!([0, 7 * MIB, 8 * MIB].map(due), [MIB; 3]);
        assert_eq!(due(40 * MIB), 5 * MIB);
        assert_eq!([2048 * MIB, 2049 * MIB, u64::MAX].map(due), [256 * MIB; 3]);
    }

    #[test]
    fn undecided_transactions_delay_the_next_checkpoint() {
        assert_eq!(BOUNDS.checkpoint_bytes(measure(40 * MIB, 10 * MIB)), 15 * MIB);
    }

    #[test]
    fn node_log_is_a_quarter_of_live_data_within_bounds() {
        let log = |live: u64| BOUNDS.log_bytes(live);
        assert_eq!([0, 11 * MIB, 128 * MIB].map(log), [32 * MIB; 3]);
        assert_eq!(log(200 * MIB), 50 * MIB);
        assert_eq!([4096 * MIB, 8192 * MIB, u64::MAX].map(log), [1024 * MIB; 3]);
    }

    #[test]
    fn partition_bounds_add_up_to_at_most_the_node_bound() {
        for live in (0..100_000).step_by(77).map(|mib| mib * MIB) {
            for partitions in [1, 3, 16] {
                let log = 2 * partitions * BOUNDS.checkpoint_bytes(live / partitions);
                // With more data the configured maximum applies, which forced checkpoints enforce.
                if live <= 4096 * MIB {
                    assert!(log <= BOUNDS.log_bytes(live), "{log} with {live} in {partitions}");
                }
            }
        }
    }

    #[test]
    fn configured_maximum_overrides_the_minimums() {
        let small = LogBounds { checkpoint_bytes_max: 64 << 10 };
        assert_eq!((small.checkpoint_bytes(MIB), small.log_bytes(MIB)), (64 << 10, 256 << 10));
        assert_eq!(LogBounds { checkpoint_bytes_max: u64::MAX }.log_bytes(u64::MAX), u64::MAX / 4);
    }

    #[test]
    fn segments_are_whole() {
        assert_eq!(BOUNDS.segments_behind(0, 16 * MIB), 2);
        assert_eq!(BOUNDS.segments_behind(130 * MIB, 16 * MIB), 3);
        assert_eq!(BOUNDS.segments_behind(0, 1 << 30), 1);
        assert_eq!(BOUNDS.segments_behind(0, 0), 32 << 20);
    }
}
