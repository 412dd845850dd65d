//! The timestamp oracle. Timestamps increase strictly across the cluster, despite clock errors and leader changes.
//!
//! The leader of the system group reserves a window of future timestamps through Raft before it issues any of them. A new leader
//! starts where the window ends, since its predecessor may have issued all of it. It first waits until that time has come: TTLs and
//! history are measured in timestamps, so skipping ahead would expire them early.
//!
//! ```text
//! leader 1   lead(0)  grant ─▶ Reserve{1500}  reserved  grant ─▶ 1000, 1001, …  dies
//! log                          ReserveTimestamps{1500}
//! leader 2                                                lead(1500)  grant ─▶ Wait … Reserve{2000} …
//! ```
//!
//! The window is shorter than a lease, so an election outlasts it and only a planned transfer has to wait. It grows where
//! reservations are slow. The counter bits of a window's end hold the window's length, which bounds the successor's wait even
//! if timestamps are far ahead of its clock.
//!
//! Within its window timestamps follow [cluster time](crate::cluster_time) where that is ahead. Where it is behind, they advance at
//! three quarters of the monotonic clock's pace until it has caught up. If they stood still, so would the leases of transactions
//! whose coordinators are dead. After the idea of TSO in Percolator ("Large-scale Incremental Processing Using Distributed
//! Transactions and Notifications", 2010, section 2.1).
//!
//! A leader's first reservation starts a [timeline](crate::timeline), and its timestamps have that timeline's tag.
//!
//! **Caveat:** a majority of clocks that is far in the future drags timestamps there. After the clocks are corrected, history and
//! TTLs last up to a third longer, for four times as long as the clocks were ahead.

use crate::fault::{Planted, is_planted};
use crate::timeline::{Tag, Timeline};
use crate::timestamp::Timestamp;

/// The most timestamps in one grant: far above any batch of requests, far below a window.
pub const GRANT_MAX: u64 = 1 << 20;

/// The longest window, and so the longest that a new leader waits.
pub const WINDOW_MS_MAX: u64 = 4_000;

/// A window lasts this many reservations. The next one is requested when half is left, which leaves twice the usual time for it.
const RESERVATIONS_PER_WINDOW: u64 = 4;

/// The two clocks that the oracle reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Time {
    /// Cluster time in milliseconds since the Unix epoch. It may jump in both directions.
    pub clock_ms: u64,
    /// Monotonic milliseconds since the node started.
    pub uptime_ms: u64,
}

/// The result of [`Oracle::grant`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grant {
    /// The requested number of timestamps is granted, starting at `first`.
    Ready {
        /// The first of them.
        first: Timestamp,
    },
    /// The window is used up. Get `ReserveTimestamps{until}` applied, pass its answer to
    /// [`Oracle::reserved`], and ask again.
    Reserve {
        /// The end of the window to reserve.
        until: Timestamp,
    },
    /// This node leads, but cannot issue timestamps yet. Ask again soon.
    Wait,
    /// This node may not issue timestamps.
    NotLeader,
}

/// The timestamps that this node may issue.
#[derive(Debug)]
pub struct Oracle {
    /// The shortest window.
    window_ms_min: u64,
    /// How long the last two reservations took.
    reservations_ms: [u64; 2],
    /// None while another node leads.
    window: Option<Window>,
}

#[derive(Debug)]
struct Window {
    /// Nothing below this is issued any more.
    next: Timestamp,
    /// Nothing from here on may be issued.
    end: Timestamp,
    /// Whether to extend the window in advance: it was used since the last extension, or has had none yet. An
    /// idle cluster writes nothing.
    in_use: bool,
    /// The uptime before which nothing is issued.
    opens_ms: u64,
    /// The uptime up to which `quarters` is counted.
    counted_ms: u64,
    /// How far timestamps have come at their own pace, in quarters of a millisecond.
    quarters: u64,
    /// None until a timeline is entered.
    tag: Option<Tag>,
}

impl Window {
    /// The first timestamp that may be issued now.
    fn first(&mut self, time: Time) -> Timestamp {
        let passed = time.uptime_ms.saturating_sub(self.counted_ms);
        self.counted_ms += passed;
        // A burst of tagged timestamps fills several milliseconds. If each one added to the pace, they would drift ahead of the clock.
        let reached_ms = if self.tag.is_some() { time.clock_ms } else { self.next.millis() };
        self.quarters = self.quarters.saturating_add(3 * passed).max(4 * reached_ms);
        self.next.max(Timestamp::from_millis(time.clock_ms.max(self.quarters / 4)))
    }

    /// Continues at the end of a window that another leader may have used, once the rest of that window has passed.
    fn skip_to(&mut self, end: Timestamp, time: Time, unknown_length_ms: u64) {
        let length_ms = match end.counter() {
            // The stored reservation has no length.
            0 => unknown_length_ms,
            recorded => recorded.min(WINDOW_MS_MAX + 1),
        };
        let wait_ms = end.millis().saturating_sub(time.clock_ms).min(length_ms);
        self.next = self.next.max(end);
        self.opens_ms = time.uptime_ms + if is_planted(Planted::SkipWindow) { 0 } else { wait_ms };
        self.counted_ms = self.opens_ms;
        self.quarters = 4 * self.next.millis();
    }
}

impl Oracle {
    /// An oracle that reserves at least `window_ms` milliseconds at a time. It issues nothing until it leads.
    pub fn new(window_ms: u64) -> Self {
        Self { window_ms_min: window_ms.clamp(1, WINDOW_MS_MAX), reservations_ms: [0; 2], window: None }
    }

    /// Called when this node leads the system group and has applied an entry of its own term. `window_end` is
    /// the end of the reserved window in that state; another leader may have issued timestamps up to it.
    pub fn lead(&mut self, window_end: Timestamp, time: Time) {
        let mut window = Window {
            next: window_end,
            end: window_end,
            in_use: true,
            opens_ms: 0,
            counted_ms: 0,
            quarters: 0,
            tag: None,
        };
        window.skip_to(window_end, time, self.window_ms_min);
        self.window = Some(window);
    }

    /// The start of a new timeline, and the end of its first window. None while this node cannot issue timestamps.
    pub fn next_timeline(&mut self, time: Time) -> Option<(Timestamp, Timestamp)> {
        let window_ms = self.window_ms();
        let window = self.window.as_mut().filter(|window| window.opens_ms <= time.uptime_ms)?;
        let start = Timestamp::from_millis(window.first(time).millis() + 1);
        Some((start, window_from(start, window_ms)))
    }

    /// All further timestamps belong to this timeline.
    pub fn enter(&mut self, timeline: &Timeline) {
        if let Some(window) = &mut self.window {
            window.next = window.next.max(timeline.start);
            window.tag = Some(timeline.tag);
        }
    }

    /// Records how long a reservation took. Two slow ones in a row lengthen the window; a single stall does not.
    pub fn reservation_took(&mut self, ms: u64) {
        self.reservations_ms = [self.reservations_ms[1], ms];
    }

    fn window_ms(&self) -> u64 {
        let usual_ms = self.reservations_ms[0].min(self.reservations_ms[1]);
        usual_ms.saturating_mul(RESERVATIONS_PER_WINDOW).clamp(self.window_ms_min, WINDOW_MS_MAX)
    }

    /// This node no longer leads the system group.
    pub fn retire(&mut self) {
        self.window = None;
    }

    /// Issues `count` timestamps, at least one: never below the clock, never below an earlier one.
    ///
    /// # Panics
    /// When `count` exceeds [`GRANT_MAX`]. Callers validate the requests of peers.
    pub fn grant(&mut self, time: Time, count: u64) -> Grant {
        assert!(count <= GRANT_MAX, "{count} timestamps at once, the limit is {GRANT_MAX}");
        let window_ms = self.window_ms();
        let Some(window) = &mut self.window else { return Grant::NotLeader };
        if time.uptime_ms < window.opens_ms {
            return Grant::Wait;
        }

        let first = window.first(time);
        let first = window.tag.map_or(first, |tag| tag.align(first, count.max(1)));
        let after = first.plus(count.max(1));
        if after <= window.end {
            window.next = after;
            window.in_use = true;
            Grant::Ready { first }
        } else {
            Grant::Reserve { until: window_from(after, window_ms) }
        }
    }

    /// A `ReserveTimestamps` that this node proposed was applied, with this answer.
    pub fn reserved(&mut self, from: Timestamp, until: Timestamp, time: Time) {
        let Some(window) = &mut self.window else { return };
        if until <= window.end {
            return;
        }
        if from > window.end {
            // Another leader reserved the timestamps in between, and may have issued them.
            window.skip_to(from, time, self.window_ms_min);
        }
        window.end = until;
        window.in_use = false;
    }

    /// The end of a window to reserve in the background, when less than half of this one is left and it is
    /// in use; so a grant rarely has to wait for one.
    pub fn wants_more(&mut self, time: Time) -> Option<Timestamp> {
        let window_ms = self.window_ms();
        let window =
            self.window.as_mut().filter(|window| window.in_use && window.opens_ms <= time.uptime_ms)?;
        let next = window.first(time);
        let left = window.end.0.saturating_sub(next.0);
        (left < Timestamp::from_millis(window_ms).0 / 2).then(|| window_from(next, window_ms))
    }
}

/// The end of a window that starts at `next`, with the window's length in its counter bits.
fn window_from(next: Timestamp, window_ms: u64) -> Timestamp {
    let length_ms = window_ms + 1;
    Timestamp::from_millis(next.millis() + length_ms).plus(length_ms)
}
