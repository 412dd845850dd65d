//! Accepts writes and steps of transactions, or refuses them if this replica cannot commit.

use super::lazy_resolve;
use super::reads::Read;
use super::responses::{LeaderResponse, Refusal, Reply};
use super::writes::{CallerStep, CallerWrites, Proposal};
use super::{Caller, Effects, Now, Replica};
use std::sync::Arc;
use trandb_cluster::error::Error;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::forgotten::Forgotten;
use trandb_cluster::ids::NodeId;
use trandb_cluster::txn::{TxnApplied, TxnStep};
use trandb_cluster::wire::KeyOp;

impl<C: Caller> Replica<C> {
    pub(crate) fn keys(
        &mut self,
        ops: Arc<Vec<KeyOp>>,
        refused: Option<&Error>,
        caller: C,
        now: &Now,
        effects: &mut Effects<C>,
    ) {
        if ops.iter().all(|op| !op.is_write()) {
            let (since, horizon) = (self.blocked.next_push(), self.writes.horizon());
            self.read(Read::Keys { ops, since, horizon, first_blockers: None, caller }, now, effects);
            return;
        }
        if let Err(refusal) = self.accepts_proposals(now) {
            effects.answer(caller, Reply::Keys(refusal.answer()));
            return;
        }
        // Reads and writes complete at different times, so the router sends them separately.
        let mut results = Vec::with_capacity(ops.len());
        let mut writes = Vec::with_capacity(ops.len());
        let mut weight = 0;
        for op in ops.iter() {
            results.push(match (op, refused) {
                (KeyOp::Write(write), Some(refused)) if write.is_put() => Some(Err(refused.clone())),
                (KeyOp::Write(write), _) => {
                    weight += write.weight();
                    writes.push(write.clone());
                    None
                }
                _ => Some(Err(Error::invalid("reads and writes must be sent in separate calls"))),
            });
        }
        if writes.is_empty() {
            let results = results.into_iter().flatten().collect();
            effects.answer(caller, Reply::Keys(LeaderResponse::Done(results)));
            return;
        }
        self.propose_loaded(Proposal::Writes(CallerWrites { writes, results, weight, caller }), effects);
    }

    pub(crate) fn step(&mut self, step: TxnStep, caller: C, now: &Now, effects: &mut Effects<C>) {
        if let Err(refusal) = self.accepts_proposals(now) {
            effects.answer(caller, Reply::Step(refusal.answer()));
            return;
        }
        if let TxnStep::Resolve { txn, committed } = step {
            self.writes.lazy.decided.insert(txn, committed);
            self.wake_gets(txn, now, effects);
            if committed.is_some() {
                self.release_locks(txn, effects);
            }
        }
        match &step {
            // The caller need not wait: this leader applies it, or the next one finds the unfinished commit in the state.
            TxnStep::Finish { .. } => {
                effects.answer(caller, Reply::Step(LeaderResponse::Done(TxnApplied::Resolved)));
                self.defer_step(CallerStep { step, caller: None }, effects);
            }
            TxnStep::Resolve { txn, .. } if !self.blocked.is_waited_for(*txn) => {
                self.writes.lazy.due.get_or_insert(now.time + lazy_resolve::WAIT);
                self.defer_step(CallerStep { step, caller: Some(caller) }, effects);
            }
            _ => self.propose_loaded(Proposal::Step(CallerStep { step, caller: Some(caller) }), effects),
        }
    }

    pub(crate) fn forget_keyspaces(&mut self, forgotten: Forgotten, now: &Now, effects: &mut Effects<C>) {
        if self.accepts_proposals(now).is_ok() {
            self.writes.push_step(CallerStep { step: TxnStep::Forget(forgotten), caller: None }, effects);
        }
    }

    /// Checks whether this replica can accept proposals.
    pub(crate) fn accepts_proposals(&self, now: &Now) -> Result<(), Refusal> {
        if !self.writes.paused
            && let Err(leader) = self.leads()
        {
            return Err(Refusal::NotLeader(leader));
        }
        if self.group.is_cut_off(now.time) {
            return Err(self.cut_off());
        }
        // If it were proposed anyway, it would wait for free space and end with an unknown outcome.
        now.write_rejection.as_ref().map_or(Ok(()), |why| Err(Refusal::CutOff(why.clone())))
    }

    /// Checks that this replica leads, has applied an entry of its own term and is not corrupt. The error names the leader, if known.
    pub(crate) fn leads(&self) -> Result<(), Option<NodeId>> {
        if !self.group.leads() {
            return Err(self.group.leader().filter(|&leader| leader != self.me));
        }
        // No leader is named: this one will soon transfer leadership to a healthy replica, or be ready itself.
        let is_current = self.applied.id.term == self.group.term() && !self.is_replaying();
        if self.is_suspect || !is_current { Err(None) } else { Ok(()) }
    }

    pub(crate) fn cut_off(&self) -> Refusal {
        Refusal::CutOff(Error::unavailable(format!("{} has heard from no majority of its replicas", self.id)))
    }

    /// Refuses the requests that would wait for an unreachable majority. Proposed entries may still commit.
    pub(crate) fn refuse_cut_off(&mut self, effects: &mut Effects<C>) {
        let refusal = self.cut_off();
        self.writes.refuse_unproposed(&refusal, effects);
        for read in self.reads.take_unconfirmed() {
            read.refuse(&refusal, effects);
        }
        self.abandon_in_flight(
            format!("{} lost contact with its other replicas during the write", self.id),
            effects,
        );
    }

    /// Notifies the callers of the proposed entries that their outcome is unknown.
    pub(crate) fn abandon_in_flight(&mut self, why: String, effects: &mut Effects<C>) {
        let unknown = Refusal::Failed(Error::unknown(why));
        for flight in &mut self.writes.in_flight {
            // It stays in flight: no snapshot above its timestamp may be read before its outcome is known.
            if let Some(batch) = flight.batch.take() {
                batch.refuse(&unknown, effects);
            }
        }
        if is_planted(Planted::ForgetInFlight) {
            self.writes.in_flight.clear();
        }
    }
}
