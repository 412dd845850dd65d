//! Turns batches into log entries.

use super::responses::Refusal;
use super::writes::{Batch, CallerStep, InFlight, Next};
use super::{Caller, Effects, Now, Replica};
use trandb_cluster::command::{Command, Write, WriteBatch};
use trandb_cluster::error::Error;
use trandb_cluster::fault::{Planted, is_planted};
use trandb_cluster::mvcc::PACKED_VALUE_BYTES_MAX;
use trandb_cluster::raft::RaftError;
use trandb_cluster::timestamp::Timestamp;
use trandb_cluster::txn::{Prepare, TxnEntry, TxnStep};
use trandb_cluster::wire;

/// The bytes that names and lengths add to an encoded write or batch.
const ENCODED_OVERHEAD_BYTES: usize = 64;

impl<C: Caller> Replica<C> {
    /// Proposes the batches that need no timestamps, and requests those of the next batch that does.
    pub(crate) fn pump(&mut self, now: &Now, effects: &mut Effects<C>) {
        while let Some(next) = self.writes.next_batch(now, &self.state, effects.stamps.is_none()) {
            match next {
                Next::Stamps(stamps) => effects.stamps = Some(stamps),
                Next::Unstamped(sequence, steps) => {
                    let begins = steps.iter().map(|step| step.step.txn().begin);
                    let time = begins.fold(Timestamp::from_millis(now.clock_ms), Timestamp::max);
                    // The floor follows issued timestamps only: a clock that is ahead would shorten the history.
                    let floor = now.gc_floor(self.state.last_timestamp(), self.history_ms);
                    let command = Command::Unstamped(entry_of(&steps, time, floor));
                    self.propose(sequence, Batch::Steps(steps), command, now, effects);
                }
            }
        }
    }

    /// The oracle has responded to the request of the batch numbered `sequence`.
    pub(crate) fn stamped(
        &mut self,
        sequence: u64,
        first: Result<Timestamp, Error>,
        now: &Now,
        effects: &mut Effects<C>,
    ) {
        self.writes.stamping.answer(sequence, first, now.time);
        while let Some((sequence, mut batch, first)) = self.writes.stamping.pop_answered() {
            self.refuse_locked(&mut batch, effects);
            let timestamp = match first {
                Ok(timestamp) => timestamp,
                Err(error) => {
                    batch.refuse(&Refusal::Failed(error), effects);
                    continue;
                }
            };
            batch.refuse_late(timestamp, effects);
            batch.abort_revoked(&now.revocations);
            if let Some(fence) = now.fence.filter(|_| !is_planted(Planted::PartitionsIgnoreFence)) {
                batch.apply_fence(fence, &self.state, effects);
            }

            let command = command_of(&batch, timestamp, now.gc_floor(timestamp, self.history_ms));
            self.propose(sequence, batch, command, now, effects);
        }
    }

    fn propose(
        &mut self,
        sequence: u64,
        mut batch: Batch<C>,
        command: Command,
        now: &Now,
        effects: &mut Effects<C>,
    ) {
        match &mut batch {
            Batch::Writes(callers) => callers.iter_mut().for_each(|writes| writes.caller.proposed()),
            Batch::Steps(steps) => {
                steps.iter_mut().filter_map(|step| step.caller.as_mut()).for_each(C::proposed)
            }
            Batch::Floor => {}
        }

        let encoded = wire::encode_sized(&command, encoded_bytes(&command));
        let refusal = match self.group.propose(encoded.into()) {
            Ok(id) => {
                let command = has_small_values(&command).then_some(command);
                let flight = InFlight { id, sequence, batch: Some(batch), command, since: now.time };
                return self.writes.in_flight.push_back(flight);
            }
            Err(why @ RaftError::TooLarge(_)) => Refusal::Failed(Error::too_large(why.to_string())),
            Err(_) => Refusal::NotLeader(self.leads().err().flatten()),
        };
        batch.refuse(&refusal, effects);
    }
}

fn command_of<C>(batch: &Batch<C>, timestamp: Timestamp, gc_floor: Timestamp) -> Command {
    match batch {
        Batch::Writes(callers) => {
            let mut writes = Vec::with_capacity(batch.count());
            callers.iter().for_each(|caller| writes.extend_from_slice(&caller.writes));
            Command::Write(WriteBatch { timestamp, gc_floor, writes })
        }
        Batch::Steps(steps) => Command::Txn(entry_of(steps, timestamp, gc_floor)),
        Batch::Floor => Command::Write(WriteBatch { timestamp, gc_floor, writes: Vec::new() }),
    }
}

fn entry_of<C>(steps: &[CallerStep<C>], timestamp: Timestamp, gc_floor: Timestamp) -> TxnEntry {
    let steps = steps.iter().map(|step| step.step.clone()).collect();
    TxnEntry { timestamp, gc_floor, steps, packs_outcomes: true, in_steps: true, has_leases: true }
}

/// An estimate that avoids reallocation.
fn encoded_bytes(command: &Command) -> usize {
    let (count, weight): (usize, usize) = match command {
        Command::Write(batch) => (batch.writes.len(), batch.writes.iter().map(Write::weight).sum()),
        Command::Txn(entry) | Command::Unstamped(entry) => {
            (entry.steps.len(), entry.steps.iter().map(TxnStep::weight).sum())
        }
    };
    weight + (count + 1) * ENCODED_OVERHEAD_BYTES
}

/// Whether the leader can apply the command without decoding its entry. The state copies small values. It would share a larger one, and
/// so keep the buffer of its request alive.
fn has_small_values(command: &Command) -> bool {
    match command {
        Command::Write(batch) => batch.writes.iter().all(|write| write.weight() <= PACKED_VALUE_BYTES_MAX),
        Command::Txn(entry) | Command::Unstamped(entry) => entry.steps.iter().all(|step| match step {
            TxnStep::Commit { effects, .. } | TxnStep::Prepare(Prepare { effects, .. }) => {
                effects.writes.iter().all(|write| write.weight() <= PACKED_VALUE_BYTES_MAX)
            }
            TxnStep::Reshape(..) => false,
            _ => true,
        }),
    }
}
