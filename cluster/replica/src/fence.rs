//! Enforces the fence of a switchover, and the revocations of locks, on a batch that has just received its timestamps.

use super::Effects;
use super::responses::Refusal;
use super::writes::Batch;
use trandb_cluster::command::Write;
use trandb_cluster::error::Error;
use trandb_cluster::partition::PartitionState;
use trandb_cluster::switchover::{FENCED, WriteFence};
use trandb_cluster::txn::{LOCKS_REVOKED, Revocations, TxnStep};

impl<C> Batch<C> {
    /// Turns the commits that rely on revoked locks into aborts.
    pub(crate) fn abort_revoked(&mut self, revocations: &Revocations) {
        let Self::Steps(steps) = self else { return };
        for queued in steps {
            if let TxnStep::Commit { txn, locked_since: Some(since), .. } = queued.step
                && revocations.covers(txn, since)
            {
                queued.step = TxnStep::Abort { txn, why: LOCKS_REVOKED.into() };
            }
        }
    }

    /// Refuses writes, and turns commits into aborts. An abort also reports a commit that an earlier copy of the step has made.
    pub(crate) fn apply_fence(
        &mut self,
        fence: WriteFence,
        state: &PartitionState,
        effects: &mut Effects<C>,
    ) {
        let error = Error::read_only(FENCED);
        match self {
            Self::Writes(callers) => {
                let is_fenced = |write: &Write| !fence.admits(write.key.keyspace());
                for caller in callers.extract_if(.., |caller| caller.writes.iter().any(is_fenced)) {
                    caller.refuse(&Refusal::Failed(error.clone()), effects);
                }
            }
            Self::Steps(steps) => {
                let is_fenced = |step: &TxnStep| matches!(step, TxnStep::Ingest(ingest) if !fence.admits(ingest.batch.keyspace()));
                for queued in steps.extract_if(.., |queued| is_fenced(&queued.step)) {
                    queued.refuse(&Refusal::Failed(error.clone()), effects);
                }
                for queued in steps {
                    if let TxnStep::Commit { txn, participants, effects, is_replicated: false, .. } =
                        &queued.step
                        && (!effects.writes.is_empty() || !participants.is_empty() || state.holds(*txn))
                    {
                        queued.step = TxnStep::Abort { txn: *txn, why: error.message.clone() };
                    }
                }
            }
            Self::Floor => {}
        }
    }
}
