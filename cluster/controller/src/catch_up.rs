//! Paces the snapshots that a node sends to lagging replicas, so that its clients are hardly affected.
//!
//! A replica that returns after many writes needs the state of every partition. Reading, sending and installing all
//! of it at full speed would occupy every core and delay small requests. All snapshots of a node therefore share
//! one [`Pace`], regardless of their receivers: each part that is sent delays the next part of every snapshot.
//!
//! ```text
//!   part ──▶ pause ─▶ part ──▶ pause ─▶       one partition
//!                └─▶ part ──▶ pause ─▶        another: its pause begins when the previous one ends
//! ```
//!
//! The pace starts at its floor, since a transfer is long and even its first second would be noticeable, and
//! grows while no task is delayed. It is stricter than the pace of large values, for which a client is waiting.
//!
//! **Late snapshots.** The log advances during a transfer. If the entries after the snapshot are gone by the time it is
//! installed, the replica needs another one, which the sender detects as a repeated request from the same replica. Each
//! repetition halves the pauses, so that a snapshot eventually outruns the log, at the cost of delaying other work.
//!
//! **Moves.** Nothing waits for a replica that only moves to another node. Its parts start small and grow
//! with the pace, so that each occupies a core only briefly, and its floor is half that of a repair.
//!
//! # Caveats
//! Lag is measured at the sender. While the sender has no lag, only the floor protects a receiver that leads other partitions.

use std::collections::BTreeMap;
use trandb_cluster::ids::{NodeId, PartitionId};
use trandb_cluster::pace::{Limits, Pace};

/// The limits for snapshots. A million keys of 16 + 100 bytes take about 170 MB, or 20 seconds at the floor
/// with two sending leaders. An idle machine has fewer than one wakeup in sixty that is a whole tick late.
pub const SNAPSHOTS: Limits =
    Limits { late_ms: 2, late_allowed: 1, window: 64, slowest: 4 << 20, fastest: 1 << 30 };

/// The bytes of blocks in a part of a repair. Blocks are neither decoded nor handled by the actors.
const REPAIR_PART_BYTES: u64 = 256 << 10;

/// Sending blocks costs so many times less than sending as many bytes of versions, for which the pace is set.
const REPAIR_DISCOUNT: u64 = 8;

/// The same for a move.
const MOVE_DISCOUNT: u64 = 4;

/// The parts per second of a move, until they have their largest size.
const MOVE_PARTS: u64 = 250;
const MOVE_PART_BYTES_MAX: u64 = 1 << 20;

/// After this long without sending, the pace is outdated and restarts at its floor.
const FORGET_MS: u64 = 10_000;

/// A replica that needs another snapshot so soon after it got one was overtaken by the log.
const REPEAT_WINDOW_MS: u64 = 60_000;

/// The maximum number of times that pauses are halved. A snapshot then runs at 32 times the pace, faster than it can be read.
const HALVINGS_MAX: u32 = 5;

/// Paces a node's outgoing snapshots. It is pure: the caller supplies monotonic milliseconds and performs the pauses.
#[derive(Debug, Clone)]
pub struct CatchUp {
    pace: Pace,
    /// When the next part of any snapshot may be sent.
    free_at_ms: u64,
    /// When something was last sent.
    sent_at_ms: u64,
    /// The replicas that recently installed a snapshot.
    recent: BTreeMap<(PartitionId, NodeId), RecentInstall>,
}

#[derive(Debug, Clone, Copy)]
struct RecentInstall {
    installed_at_ms: u64,
    halvings: u32,
}

/// A snapshot transfer in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sending {
    group: PartitionId,
    to: NodeId,
    /// The number of times that its pauses are halved.
    halvings: u32,
    is_move: bool,
}

impl Sending {
    /// Marks the transfer as a move, whose group has all its voters without the receiver, unless the log overtook the last snapshot.
    #[must_use]
    pub fn for_move(self) -> Self {
        Self { is_move: self.halvings == 0, ..self }
    }

    /// The bytes of versions that count as much as these bytes of blocks.
    pub fn cost_of_blocks(&self, bytes: u64) -> u64 {
        bytes / if self.is_move { MOVE_DISCOUNT } else { REPAIR_DISCOUNT }
    }
}

impl Default for CatchUp {
    fn default() -> Self {
        Self { pace: Pace::slowest(SNAPSHOTS), free_at_ms: 0, sent_at_ms: 0, recent: BTreeMap::new() }
    }
}

impl CatchUp {
    /// Starts sending a snapshot of `group` to `to`.
    pub fn begin(&mut self, now_ms: u64, group: PartitionId, to: NodeId) -> Sending {
        if now_ms.saturating_sub(self.sent_at_ms) >= FORGET_MS {
            self.pace = Pace::slowest(SNAPSHOTS);
        }
        self.recent.retain(|_, recent| now_ms.saturating_sub(recent.installed_at_ms) < REPEAT_WINDOW_MS);
        let halvings =
            self.recent.get(&(group, to)).map_or(0, |recent| (recent.halvings + 1).min(HALVINGS_MAX));
        Sending { group, to, halvings, is_move: false }
    }

    /// The bytes of blocks in its next part.
    pub fn part_bytes(&self, sending: Sending) -> u64 {
        match sending.is_move {
            true => MOVE_PART_BYTES_MAX.min(self.per_second() * MOVE_DISCOUNT / MOVE_PARTS),
            false => REPAIR_PART_BYTES,
        }
    }

    /// Records that `bytes` were sent and received. Returns the milliseconds to wait before the next part.
    pub fn sent(&mut self, now_ms: u64, sending: Sending, bytes: u64) -> u64 {
        self.sent_at_ms = now_ms;
        self.free_at_ms = self.free_at_ms.max(now_ms) + (self.pace.rest_ms(bytes) >> sending.halvings);
        self.free_at_ms - now_ms
    }

    /// Records that the replica has installed the whole snapshot.
    pub fn installed(&mut self, now_ms: u64, sending: Sending) {
        let recent = RecentInstall { installed_at_ms: now_ms, halvings: sending.halvings };
        self.recent.insert((sending.group, sending.to), recent);
    }

    /// Records that, during a transfer, a task of this node woke `lag_ms` milliseconds after its deadline.
    pub fn sample(&mut self, lag_ms: u64) {
        self.pace.sample(lag_ms);
    }

    /// The combined rate of all snapshots in bytes per second, before any pauses are halved.
    pub fn per_second(&self) -> u64 {
        self.pace.per_second()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PART: u64 = 64 << 10;
    const GROUP: PartitionId = PartitionId(3);
    const TO: NodeId = NodeId(2);

    /// Sends a snapshot of `bytes` whose parts take no time themselves. Returns the transfer and the time at which it ends.
    fn send(catch_up: &mut CatchUp, mut now_ms: u64, bytes: u64, lag_ms: u64) -> (Sending, u64) {
        let sending = catch_up.begin(now_ms, GROUP, TO);
        for _ in 0..bytes / PART {
            let rest_ms = catch_up.sent(now_ms, sending, PART);
            (0..rest_ms / 2).for_each(|_| catch_up.sample(lag_ms));
            now_ms += rest_ms;
        }
        catch_up.installed(now_ms, sending);
        (sending, now_ms)
    }

    #[test]
    fn million_keys_take_under_a_minute_on_a_busy_node() {
        let mut catch_up = CatchUp::default();
        let (_, took_ms) = send(&mut catch_up, 0, 170_000_000, u64::MAX);
        assert!((35_000..45_000).contains(&took_ms), "{took_ms} ms from one leader");
        assert_eq!(catch_up.per_second(), SNAPSHOTS.slowest);
    }

    #[test]
    fn pace_starts_at_the_floor_and_grows_without_lag() {
        let mut catch_up = CatchUp::default();
        let sending = catch_up.begin(0, GROUP, TO);
        assert_eq!(catch_up.sent(0, sending, PART), PART * 1000 / SNAPSHOTS.slowest);
        let (_, busy_ms) = send(&mut CatchUp::default(), 0, 170_000_000, 100);
        let (_, idle_ms) = send(&mut CatchUp::default(), 0, 170_000_000, 0);
        assert!(idle_ms * 3 < busy_ms, "{idle_ms} ms and {busy_ms} ms");
    }

    #[test]
    fn parts_of_a_move_grow_only_without_lag() {
        let mut catch_up = CatchUp::default();
        let repair = catch_up.begin(0, GROUP, TO);
        let (moving, first) = (repair.for_move(), catch_up.part_bytes(repair.for_move()));
        assert!(first * 3 < catch_up.part_bytes(repair));
        assert!(catch_up.sent(0, moving, moving.cost_of_blocks(first)) >= 3);

        (0..10_000).for_each(|_| catch_up.sample(0));
        assert_eq!(catch_up.part_bytes(moving), MOVE_PART_BYTES_MAX);
        (0..10_000).for_each(|_| catch_up.sample(5));
        assert_eq!(catch_up.part_bytes(moving), first);

        catch_up.installed(0, moving);
        assert!(!catch_up.begin(1, GROUP, TO).for_move().is_move, "the log has overtaken it");
    }

    #[test]
    fn all_snapshots_share_one_pace() {
        let mut catch_up = CatchUp::default();
        let (one, other) = (catch_up.begin(0, GROUP, TO), catch_up.begin(0, PartitionId(4), NodeId(9)));
        let alone_ms = catch_up.sent(0, one, PART);
        assert_eq!(catch_up.sent(0, other, PART), 2 * alone_ms);
        assert_eq!(catch_up.sent(0, one, PART), 3 * alone_ms);
        assert_eq!(catch_up.sent(60_000, one, PART), alone_ms, "unused allowance does not accumulate");
    }

    #[test]
    fn repeated_snapshots_are_sent_faster() {
        let mut catch_up = CatchUp::default();
        let mut now_ms = 0;
        let mut took_ms = Vec::new();
        for run in 0..8 {
            let (sending, ended_ms) = send(&mut catch_up, now_ms, 64 << 20, 100);
            assert_eq!(sending.halvings, run.min(HALVINGS_MAX));
            took_ms.push(ended_ms - now_ms);
            now_ms = ended_ms;
        }
        assert!(took_ms.windows(2).take(4).all(|runs| runs[1] < runs[0]), "{took_ms:?}");
        assert!(took_ms[HALVINGS_MAX as usize] * 20 < took_ms[0], "{took_ms:?}");
        // Other transfers are not accelerated, nor is this replica's once it has kept up for a while.
        assert_eq!(catch_up.begin(now_ms, PartitionId(4), TO).halvings, 0);
        assert_eq!(catch_up.begin(now_ms + REPEAT_WINDOW_MS, GROUP, TO).halvings, 0);
        assert!(catch_up.recent.is_empty(), "old entries are discarded");
    }

    #[test]
    fn pace_resets_after_an_idle_period() {
        let mut catch_up = CatchUp::default();
        let (_, ended_ms) = send(&mut catch_up, 0, 64 << 20, 0);
        let grown = catch_up.per_second();
        assert!(grown > SNAPSHOTS.slowest);
        catch_up.begin(ended_ms + FORGET_MS / 2, GROUP, TO);
        assert_eq!(catch_up.per_second(), grown);
        catch_up.begin(ended_ms + FORGET_MS, GROUP, TO);
        assert_eq!(catch_up.per_second(), SNAPSHOTS.slowest);
    }
}
