//! Applies committed entries to the data, and answers the callers that wait for them.

use super::backlog::Decoded;
use super::loads::Purpose;
use super::writes::{Batch, BlockedWrites, CallerStep, Writes};
use super::{Caller, EXPIRY_PAUSE, Effects, LeaderResponse, Now, Refusal, Replica, Reply};
use trandb_cluster::command::{Applied, Command};
use trandb_cluster::error::Error;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::partition::Load;
use trandb_cluster::raft::{Committed, LogId, Output, RaftError};
use trandb_cluster::step_record::StepRecord;

use std::time::Duration;
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::{TxnApplied, TxnId, TxnStep};

/// A turn stops applying entries after this many bytes.
const TURN_BYTES_MAX: usize = 8 << 20;

/// A load for one entry also prefetches the keys of the following entries, up to about these limits.
const PREFETCHED_ENTRIES_MAX: usize = 256;
const PREFETCHED_KEYS_MAX: usize = 4096;

impl<C: Caller> Replica<C> {
    pub(crate) fn apply_output(&mut self, output: Output, effects: &mut Effects<C>) -> Result<(), RaftError> {
        let Output { records, number, messages, promises, committed, offer, more } = output;
        effects.records.extend(records);
        effects.number = number.or(effects.number);
        effects.messages.extend(messages);
        effects.promises.extend(promises);
        effects.offer = offer.or(effects.offer.take());
        effects.more |= more;
        committed.into_iter().try_for_each(|entry| self.add_to_backlog(entry))
    }

    pub(crate) fn add_to_backlog(&mut self, entry: Committed) -> Result<(), RaftError> {
        let id = entry.id;
        // A received snapshot can be ahead of the entries that Raft has returned.
        if id.index <= self.applied.id.index {
            return Ok(());
        }
        let undecodable = |error| RaftError::Damaged(format!("{}: log entry {id}: {error}", self.id));
        let decoded = Decoded::new(entry, self.writes.take_command(id)).map_err(undecodable)?;
        self.backlog.push(decoded);
        Ok(())
    }

    /// Applies committed entries until one needs a load. Returns whether any was applied.
    pub(crate) fn apply_backlog(&mut self, now: &Now, effects: &mut Effects<C>) -> bool {
        let before = effects.applied.len();
        self.state.set_spare_memory(now.has_spare_memory);
        while let Some(first) = self.backlog.ready(now.time) {
            if effects.logged_bytes >= TURN_BYTES_MAX {
                effects.more = true;
                break;
            }
            if let Some(mut load) =
                first.command.as_ref().and_then(|command| self.state.prepare_apply(command))
            {
                if let Load::Keys(keys) = &mut load {
                    for command in self.backlog.commands().skip(1).take(PREFETCHED_ENTRIES_MAX) {
                        if keys.len() >= PREFETCHED_KEYS_MAX {
                            break;
                        }
                        keys.extend(self.state.missing_for(command));
                    }
                }
                self.backlog.is_loading = true;
                self.start_load(load, Purpose::Apply, effects);
            } else if let Some(entry) = self.backlog.pop() {
                self.apply(entry, now, effects);
            }
        }
        effects.applied.len() > before
    }

    fn apply(&mut self, entry: Decoded, now: &Now, effects: &mut Effects<C>) {
        let Decoded { id, command, membership, bytes } = entry;
        effects.logged_bytes += bytes;
        let mut applied = match command {
            Some(command) => {
                let decisions = if self.is_watched { decisions(&command) } else { Vec::new() };
                let is_first = effects.applied.is_empty() && self.floor_moved.is_zero();
                if is_planted(Planted::ApplyTwice) && is_first {
                    self.state.apply(id.index, command.clone());
                }
                let applied = self.state.apply(id.index, command);
                self.report_steps(id, decisions, &applied, effects);
                Some(applied)
            }
            None => {
                self.state.skip(id.index);
                None
            }
        };
        self.applied.id = id;
        if let Some(membership) = membership {
            effects.members_changed = true;
            self.applied.membership = membership;
        }
        effects.applied.push(id);
        if let Some((change, caller)) = self.changing.take_if(|(change, _)| change.index <= id.index) {
            let overtaken = || "the log entry was overwritten by another leader".to_owned();
            effects.answer(caller, Reply::Group((change == id).then_some(()).ok_or_else(overtaken)));
        }
        while let Some(flight) = self.writes.in_flight.pop_front_if(|flight| flight.id.index <= id.index) {
            let Some(batch) = flight.batch else { continue };
            if flight.id == id
                && let Some(applied) = applied.take()
            {
                let took = now.time.saturating_sub(flight.since);
                self.answer_batch(batch, applied, took, now, effects);
            } else if flight.id.index == id.index {
                // Another leader's entry has overwritten it, so it will never take effect.
                batch.refuse(&Refusal::NotLeader(self.group.leader()), effects);
            } else {
                // This replica has installed a snapshot, which may include the entry.
                let why = format!("{} lost leadership during the write", self.id);
                batch.refuse(&Refusal::Failed(Error::unknown(why)), effects);
            }
        }
    }

    pub(crate) fn answer_batch(
        &mut self,
        batch: Batch<C>,
        applied: Applied,
        took: Duration,
        now: &Now,
        effects: &mut Effects<C>,
    ) {
        match (applied, batch) {
            (Applied::Writes(outcomes), Batch::Writes(callers)) => {
                effects.committed.push((outcomes.len(), took));
                let blocked: Vec<BlockedWrites<C>> = Writes::answer(callers, outcomes, effects);
                for blocked in blocked {
                    self.wait_to_write(blocked, now, effects);
                }
            }
            (Applied::Writes(_), Batch::Floor) => {}
            (Applied::Txns(answers), Batch::Steps(steps)) => {
                effects.committed.push((steps.len(), took));
                for (step, answer) in steps.into_iter().zip(answers) {
                    if answer == TxnApplied::ResolvedPart && !self.state.has_staged(step.step.txn()) {
                        self.writes.push_step(step, effects);
                        continue;
                    }
                    self.resolve_rest(step.step.txn(), &answer, effects);
                    if let (
                        TxnStep::Commit { txn, .. } | TxnStep::Abort { txn, .. },
                        TxnApplied::Committed(_),
                    ) = (&step.step, &answer)
                    {
                        self.release_locks(*txn, effects);
                    }
                    if let Some(caller) = step.caller {
                        effects.answer(caller, Reply::Step(LeaderResponse::Done(answer)));
                    }
                }
            }
            // Its timestamps were below those of an earlier entry. Retry with new ones.
            (Applied::StaleTimestamp(_), batch) => self.writes.again(batch),
            (applied, batch) => {
                let error = Error::internal(format!("unexpected result of a proposal: {applied:?}"));
                batch.refuse(&Refusal::Failed(error), effects);
            }
        }
    }

    /// Resolves the intents that remain after a transaction was decided here. A large transaction needs several entries.
    pub(crate) fn resolve_rest(&mut self, txn: TxnId, answer: &TxnApplied, effects: &mut Effects<C>) {
        let committed = match answer {
            TxnApplied::Committed(at) => Some(*at),
            TxnApplied::Aborted(_) => None,
            _ => return,
        };
        if self.state.holds(txn) && self.writes.lazy.decided.insert(txn, committed).is_none() {
            self.writes
                .push_step(CallerStep { step: TxnStep::Resolve { txn, committed }, caller: None }, effects);
        }
    }

    pub(crate) fn after_apply(&mut self, now: &Now, effects: &mut Effects<C>) {
        self.wake_released(now, effects);
        self.install_staged(now, effects);
        if !self.state.is_serving() {
            self.forget_old_locks(effects);
        }
        // One entry removes only a limited number of expired values; the next one continues.
        let has_ended = self.state.next_end().is_some_and(|end| end <= self.state.last_timestamp());
        self.expiry_due = has_ended.then(|| now.time + EXPIRY_PAUSE);
        self.pump(now, effects);
    }

    pub(crate) fn report_steps(
        &self,
        entry: LogId,
        decisions: Vec<(TxnId, Option<Option<Timestamp>>, bool)>,
        applied: &Applied,
        effects: &mut Effects<C>,
    ) {
        let Applied::Txns(answers) = applied else { return };
        for ((txn, decision, decides), answer) in decisions.into_iter().zip(answers) {
            let decided = match answer {
                _ if !decides => decision,
                TxnApplied::Committed(at) => Some(Some(*at)),
                TxnApplied::Aborted(_) => Some(None),
                _ => None,
            };
            effects.steps.push(StepRecord { entry, txn, holds: self.state.holds(txn), decided });
        }
    }
}

/// For each step of an entry: its transaction, the decision that it carries, and whether its result is a decision.
fn decisions(command: &Command) -> Vec<(TxnId, Option<Option<Timestamp>>, bool)> {
    let Some(entry) = command.txn_entry() else { return Vec::new() };
    let decisions = |step: &TxnStep| {
        let decides = matches!(step, TxnStep::Commit { .. } | TxnStep::Push { .. } | TxnStep::Abort { .. });
        let decision = match step {
            TxnStep::Resolve { committed, .. } => Some(*committed),
            _ => None,
        };
        (step.txn(), decision, decides)
    };
    entry.steps.iter().map(decisions).collect()
}
