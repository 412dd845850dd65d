//! The standby's side of a switchover: chooses each step from the result of the previous one.

use super::{FENCE_MS, FenceState, Promotion};
use crate::error::{Error, ErrorCode};
use std::time::Duration;

/// How long the steps before the fence may keep failing.
const FAILING_MAX: Duration = Duration::from_secs(15);

/// How long the standby may take to catch up before the fence.
const CATCH_UP_MAX: Duration = Duration::from_secs(120);

/// A round of catching up that is this short starts the fence.
const ROUND_SHORT: Duration = Duration::from_millis(500);

/// So does a round of up to this length that is no shorter than the previous one.
const ROUND_MAX: Duration = Duration::from_secs(3);

/// How long the primary may be read-only before the switchover is abandoned.
const DRAIN_MAX: Duration = Duration::from_millis(FENCE_MS / 2);

/// The limit of a request that the primary's system group decides. It is then repeated.
const DECISION_MAX: Duration = Duration::from_secs(5);

/// A step. Each can be repeated, also by another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Send [`SwitchoverCall::Check`](super::SwitchoverCall::Check).
    Check,
    /// Apply everything that the primary has committed so far.
    CatchUp,
    /// Send [`SwitchoverCall::Fence`](super::SwitchoverCall::Fence).
    Fence,
    /// As [`Self::CatchUp`], after the fence.
    Drain,
    /// Propose [`RoleCommand::Demoting`](super::RoleCommand::Demoting).
    Record,
    /// Send [`SwitchoverCall::Demote`](super::SwitchoverCall::Demote).
    Demote,
    /// Send [`SwitchoverCall::Release`](super::SwitchoverCall::Release), because the switchover has failed for this reason.
    Release(String),
    /// Become writable. This is the last step.
    Promote,
    /// Follow the primary again, and report this error. This is the last step.
    Fail(String),
}

/// See the module. Times are measured from its creation.
#[derive(Debug)]
pub struct Switchover {
    step: Step,
    /// See [`Promotion::is_demoting`]. Also set while the outcome of [`Step::Record`] is unknown.
    is_demoting: bool,
    /// When the previous result arrived.
    began: Duration,
    /// When the current step is given up.
    deadline: Duration,
    /// When the current series of failures began.
    failing_since: Option<Duration>,
    last_round: Duration,
}

impl Switchover {
    /// Starts a switchover, or resumes it from its stored state.
    pub fn new(promotion: &Promotion) -> Self {
        let step = match promotion {
            Promotion { is_abandoned: true, .. } => Step::Release("it was abandoned".to_owned()),
            Promotion { is_demoting: true, .. } => Step::Demote,
            _ => Step::Check,
        };
        Self {
            step,
            is_demoting: promotion.is_demoting,
            began: Duration::ZERO,
            deadline: if promotion.is_abandoned { DECISION_MAX } else { FAILING_MAX },
            failing_since: None,
            last_round: Duration::MAX,
        }
    }

    /// The step to take.
    pub fn step(&self) -> &Step {
        &self.step
    }

    /// How long it may take. After that its result is `unavailable`.
    pub fn timeout(&self, now: Duration) -> Duration {
        match self.step {
            Step::Fence | Step::Demote | Step::Release(_) => DECISION_MAX,
            _ => self.deadline.saturating_sub(now),
        }
    }

    /// Whether the last request failed while only the primary can end the switchover.
    pub fn is_in_doubt(&self) -> bool {
        self.is_demoting && self.failing_since.is_some()
    }

    /// Takes the result of the step: the primary's answer, or none for a local step.
    pub fn finished(&mut self, now: Duration, result: Result<Option<FenceState>, Error>) {
        let took = now.saturating_sub(std::mem::replace(&mut self.began, now));
        let state = match result {
            Ok(state) => state,
            Err(error) => return self.failed(now, &error),
        };
        self.failing_since = None;

        match (self.step.clone(), state) {
            (_, Some(FenceState::Demoted)) => self.step = Step::Promote,
            (Step::Release(reason), _) => {
                self.step =
                    Step::Fail(format!("{reason}; the primary accepts writes, and this cluster follows it"));
            }
            (_, Some(FenceState::Released)) => {
                self.step = Step::Release("the primary's fence has expired or was released".to_owned());
            }
            (Step::Check, Some(FenceState::Open)) => self.enter(Step::CatchUp, now + CATCH_UP_MAX),
            (Step::Check, _) => self.enter(Step::Drain, now + DRAIN_MAX),
            (Step::CatchUp, _) => {
                let previous = std::mem::replace(&mut self.last_round, took);
                if took <= ROUND_SHORT || (previous..=ROUND_MAX).contains(&took) {
                    self.enter(Step::Fence, now + DRAIN_MAX);
                }
            }
            (Step::Fence, Some(FenceState::Fenced)) => self.step = Step::Drain,
            (Step::Drain, _) => (self.step, self.is_demoting) = (Step::Record, true),
            (Step::Record, _) => self.step = Step::Demote,
            (Step::Fence | Step::Demote, _) => self.give_up(now, "the primary is not fenced".to_owned()),
            (Step::Promote | Step::Fail(_), _) => {}
        }
    }

    fn enter(&mut self, step: Step, deadline: Duration) {
        (self.step, self.deadline) = (step, deadline);
    }

    fn give_up(&mut self, now: Duration, reason: String) {
        self.enter(Step::Release(reason), now + DECISION_MAX);
    }

    fn failed(&mut self, now: Duration, error: &Error) {
        let since = *self.failing_since.get_or_insert(now);
        let is_transient =
            error.is_retryable() || matches!(error.code, ErrorCode::Unknown | ErrorCode::Conflict);
        if is_transient && now < self.deadline.min(since + FAILING_MAX) {
            return;
        }

        let cause = &error.message;
        let reason = match &self.step {
            Step::Release(_) if self.is_demoting => return,
            Step::Promote | Step::Fail(_) => return,
            Step::Release(reason) => {
                let seconds = FENCE_MS / 1000;
                self.step = Step::Fail(format!(
                    "{reason}; this cluster remains a standby, and the primary, which did not confirm that, accepts writes within \
                    {seconds} seconds"
                ));
                return;
            }
            Step::Check => {
                self.step = Step::Fail(format!("{cause}; this cluster remains a standby"));
                return;
            }
            Step::CatchUp => {
                self.step =
                    Step::Fail(format!("the standby did not catch up: {cause}; it remains a standby"));
                return;
            }
            Step::Fence => format!("the primary was not made read-only: {cause}"),
            Step::Drain | Step::Record => format!("the primary was not drained: {cause}"),
            Step::Demote => format!("the primary was not demoted: {cause}"),
        };
        self.give_up(now, reason);
    }
}

#[cfg(test)]
mod tests {
    use super::FenceState::{Demoted, Fenced, Open, Released};
    use super::*;
    use crate::switchover::Goal;

    fn resumed(is_demoting: bool, is_abandoned: bool) -> Switchover {
        Switchover::new(&Promotion {
            token: 1,
            job: 1,
            goal: Goal::Promote { accepts_loss: false },
            since: crate::Timestamp::ZERO,
            is_demoting,
            is_abandoned,
            successor: None,
            outcome: None,
        })
    }

    fn fail_for_a_minute(switchover: &mut Switchover) {
        for second in 10..70 {
            switchover.finished(Duration::from_secs(second), Err(Error::unavailable("no answer")));
        }
    }

    #[test]
    fn fences_after_a_short_round_and_promotes_after_the_demotion() {
        let mut switchover = resumed(false, false);
        for (ms, answer, next) in [
            (10, Some(Open), Step::CatchUp),
            (5_000, None, Step::CatchUp),
            (6_000, None, Step::CatchUp),
            (6_200, None, Step::Fence),
            (6_210, Some(Fenced), Step::Drain),
            (6_300, None, Step::Record),
            (6_310, None, Step::Demote),
            (6_320, Some(Demoted), Step::Promote),
        ] {
            switchover.finished(Duration::from_millis(ms), Ok(answer));
            assert_eq!(*switchover.step(), next);
        }
    }

    #[test]
    fn gives_up_alone_before_the_demotion() {
        let mut switchover = resumed(false, false);
        switchover.finished(Duration::ZERO, Ok(Some(Fenced)));
        fail_for_a_minute(&mut switchover);
        assert!(matches!(switchover.step(), Step::Fail(reason) if reason.contains("not drained")));
    }

    #[test]
    fn only_the_primary_ends_a_switchover_in_doubt() {
        for (is_abandoned, answer) in [(false, Demoted), (true, Demoted), (false, Released), (true, Released)]
        {
            let mut switchover = resumed(true, is_abandoned);
            fail_for_a_minute(&mut switchover);
            assert!(switchover.is_in_doubt() && matches!(switchover.step(), Step::Release(_)));
            switchover.finished(Duration::from_secs(70), Ok(Some(answer)));
            assert_eq!(*switchover.step() == Step::Promote, answer == Demoted);
            assert_eq!(matches!(switchover.step(), Step::Fail(_)), answer == Released);
        }
    }
}
