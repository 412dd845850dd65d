//! The timestamps that this node issues while it leads the system group. Its own actors take them directly. Other nodes ask its oracle's actor,
//! which also reserves more.
//!
//! A deposed leader that does not know it yet could stamp a write with a timestamp below one that its successor has already issued.
//! So timestamps are issued only within the lease, or after a majority has confirmed the leadership since the request arrived. The
//! second way serves networks whose round trip is longer than a lease.

use super::NodeContext;
use crate::mailboxes::{LocalOracle, OracleMessage, SystemMessage};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use trandb_cluster::Timestamp;
use trandb_cluster::oracle::{Grant, Oracle, Time};
use trandb_cluster::system::{SystemCommand, SystemState};
use trandb_cluster::timeline::{NewTimeline, TimelineId};
use trandb_runtime::fault::{Planted, is_planted};

/// How far ahead timestamps are reserved at the least. A new leader waits for the rest of the window, so it is below the default lease.
const WINDOW_MS: u64 = 500;

/// See [`Planted::ReuseWindow`]: more than any window.
const REUSED_MS: u64 = 60_000;

/// See the [module](self).
pub(crate) struct Timestamps(Mutex<Issuing>);

struct Issuing {
    core: Oracle,
    /// The term in which the core was notified that this node leads.
    leading: Option<u64>,
    /// Leadership is being handed over.
    is_paused: bool,
    /// For [`Planted::WallClockElapsed`]: the last reading of the wall clock, and the sum of its advances.
    wall_ms: Option<(u64, u64)>,
}

impl Default for Timestamps {
    fn default() -> Self {
        Self(Mutex::new(Issuing {
            core: Oracle::new(WINDOW_MS),
            leading: None,
            is_paused: false,
            wall_ms: None,
        }))
    }
}

impl Timestamps {
    /// Pauses or resumes issuing timestamps.
    pub(crate) fn pause(&self, is_paused: bool) {
        self.lock().is_paused = is_paused;
    }

    fn lock(&self) -> MutexGuard<'_, Issuing> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the leader of this term must start a timeline before it issues a timestamp.
fn lacks_timeline(state: &SystemState, term: u64) -> bool {
    state.version().is_served() && state.timelines.of_term(term).is_none()
}

impl NodeContext {
    /// Issues `count` timestamps in a row, if this node may. `asked_at` is the uptime at which a waiting request arrived.
    pub(crate) fn issue(&self, count: u64, asked_at: Option<Duration>) -> Grant {
        let mut issuing = self.time.timestamps.lock();
        let (now, lease) = (self.time.now(), self.granted_lease());
        let leads = self.replicas.system_group.core(|group| {
            let is_confirmed = || asked_at.is_some() && group.majority_acked_at(now) >= asked_at;
            group.is_ready_leader().then(|| (group.term(), group.has_lease(now, lease) || is_confirmed()))
        });
        let Some((term, may_issue)) = leads.flatten() else {
            issuing.leading = None;
            issuing.core.retire();
            return Grant::NotLeader;
        };
        if issuing.is_paused {
            return Grant::NotLeader;
        }
        let Some(time) = self.oracle_time(&mut issuing, now).filter(|_| may_issue) else {
            return Grant::Wait;
        };

        let state = self.system();
        if issuing.leading.replace(term) != Some(term) {
            let reused = if is_planted(Planted::ReuseWindow) { REUSED_MS } else { 0 };
            issuing.core.lead(state.timestamp_window.minus_millis(reused), time);
        }
        if lacks_timeline(&state, term) {
            let next = issuing.core.next_timeline(time);
            return next.map_or(Grant::Wait, |(_, until)| Grant::Reserve { until });
        }
        if let Some(timeline) = state.timelines.of_term(term) {
            issuing.core.enter(timeline);
        }

        let grant = issuing.core.grant(time, count);
        if let Grant::Ready { .. } = grant
            && let Some(until) = issuing.core.wants_more(time)
        {
            // If the message is lost, the request that finds the window empty asks again.
            let _ = self.actors.oracle(OracleMessage::Local(LocalOracle::Reserve(until)));
        }
        grant
    }

    /// The first of `count` consecutive timestamps, if they are available without waiting.
    pub(crate) fn timestamps_now(&self, count: u64) -> Option<Timestamp> {
        match self.issue(count, None) {
            Grant::Ready { first } => Some(first),
            Grant::Reserve { .. } | Grant::Wait | Grant::NotLeader => None,
        }
    }

    /// The command that reserves timestamps, and starts a timeline if this leader lacks one.
    pub(crate) fn reservation(&self, until: Timestamp) -> SystemCommand {
        let mut issuing = self.time.timestamps.lock();
        let state = self.system();
        if let Some(term) = issuing.leading.filter(|&term| lacks_timeline(&state, term))
            && let Some(time) = self.oracle_time(&mut issuing, self.time.now())
            && let Some((start, until)) = issuing.core.next_timeline(time)
        {
            let previous = state.timelines.newest().map(|newest| newest.id);
            let timeline = NewTimeline { previous, id: TimelineId(self.random.next_u64()), term, start };
            return SystemCommand::StartTimeline { timeline, until };
        }
        SystemCommand::ReserveTimestamps { until }
    }

    /// The system group has reserved more timestamps, `took` after the proposal.
    pub(crate) fn timestamps_reserved(&self, from: Timestamp, until: Timestamp, took: Duration) {
        let from = if is_planted(Planted::ReuseWindow) { Timestamp(0) } else { from };
        let mut issuing = self.time.timestamps.lock();
        issuing.core.reservation_took(took.as_millis() as u64);
        if let Some(time) = self.oracle_time(&mut issuing, self.time.now()) {
            issuing.core.reserved(from, until, time);
        }
    }

    /// Asks a majority to confirm that this node leads the system group, unless it holds a lease.
    pub(crate) fn confirm_system_leadership(&self) {
        let (now, lease) = (self.time.now(), self.granted_lease());
        let asked = self.replicas.system_group.core(|group| {
            (group.leads() && !group.has_lease(now, lease)).then(|| group.confirm_leadership()).is_some()
        });
        if let Some(actor) = self.replicas.system_group.actor().filter(|_| asked == Some(true)) {
            // The actor sends what the group has queued. If it has died, its successor does not lead.
            let _ = actor.cast(SystemMessage::Tick);
        }
    }

    /// None until cluster time is known.
    fn oracle_time(&self, issuing: &mut Issuing, now: Duration) -> Option<Time> {
        let clock_ms = match () {
            // The real clock would be ahead of most earlier timestamps.
            () if is_planted(Planted::ReuseWindow) => 0,
            () if is_planted(Planted::TrustOwnClock) => self.time.clock.now_ms(),
            () => self.time.cluster_clock.at(now)?,
        };
        let mut uptime_ms = now.as_millis() as u64;
        if is_planted(Planted::WallClockElapsed) {
            let wall_ms = self.time.clock.now_ms();
            uptime_ms = issuing.wall_ms.map_or(uptime_ms, |(last, sum)| sum + wall_ms.saturating_sub(last));
            issuing.wall_ms = Some((wall_ms, uptime_ms));
        }
        Some(Time { clock_ms, uptime_ms })
    }
}

#[cfg(test)]
#[path = "timestamps_tests.rs"]
mod tests;
