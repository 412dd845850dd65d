//! Leadership transfer. Operations in flight complete first, so that none is left with an unknown outcome.

use super::responses::{Refusal, Reply};
use super::{Caller, Effects, Now, Replica};
use std::time::Duration;
use trandb_cluster::ids::NodeId;

/// How long the leader waits for operations in flight, and then again for its successor.
const HAND_OVER_MAX: Duration = Duration::from_millis(800);

/// A leadership transfer in progress.
#[derive(Debug)]
pub(crate) struct HandOver<C> {
    to: NodeId,
    pub(crate) until: Duration,
    was_asked: bool,
    caller: C,
}

impl<C: Caller> Replica<C> {
    pub(crate) fn begin_hand_over(&mut self, to: NodeId, caller: C, now: &Now, effects: &mut Effects<C>) {
        let why = if !self.group.leads() {
            Some("this replica is not the leader".to_owned())
        } else if self.hand_over.is_some() {
            Some("a leadership transfer is already in progress".to_owned())
        } else if !self.group.voters().contains(&to) || to == self.me {
            Some(format!("{to} cannot take over"))
        } else {
            None
        };
        if let Some(why) = why {
            effects.answer(caller, Reply::Group(Err(why)));
            return;
        }
        // The next leader would receive the commits of a chain in any order.
        self.writes.pause(self.writes.queued_up_to(|step| self.is_in_chain(step)));
        self.hand_over = Some(HandOver {
            to,
            until: now.time + HAND_OVER_MAX + self.group.round_trip() * 2,
            was_asked: false,
            caller,
        });
    }

    /// Transfers leadership once no operation is in flight. An unhealthy node forces the transfer instead of waiting for its disk.
    pub(crate) fn continue_hand_over(&mut self, now: &Now, effects: &mut Effects<C>) {
        let Some(hand_over) = &mut self.hand_over else { return };
        let is_forced =
            !hand_over.was_asked && now.steps_aside && (now.is_log_stuck() || now.time >= hand_over.until);
        let outcome = if !self.group.leads() {
            // Wait for the new leader: queued requests are redirected to it, and it may still need this replica's vote.
            if self.group.leader().is_none() && now.time < hand_over.until {
                return;
            }
            Ok(())
        } else if now.time >= hand_over.until && !is_forced {
            self.group.abort_transfer();
            Err(match hand_over.was_asked {
                true => format!("{} did not take over within {HAND_OVER_MAX:?}", hand_over.to),
                false => "operations in flight did not end in time".to_owned(),
            })
        } else {
            if is_forced || !hand_over.was_asked && self.writes.has_stopped() {
                (hand_over.was_asked, hand_over.until) =
                    (true, now.time + HAND_OVER_MAX + self.group.round_trip() * 2);
                self.group.hand_over(hand_over.to);
                effects.more = true;
            }
            return;
        };
        if let Some(HandOver { caller, .. }) = self.hand_over.take() {
            effects.answer(caller, Reply::Group(outcome));
        }
        self.writes.paused = false;
        if let Err(leader) = self.leads() {
            self.writes.refuse_queued(&Refusal::NotLeader(leader), effects);
        }
        for read in self.reads.take_held() {
            self.read(read, now, effects);
        }
        effects.more = true;
    }
}
