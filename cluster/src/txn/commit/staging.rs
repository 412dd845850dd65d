//! The commit of a spilled transaction.
//!
//! ```text
//! open each partition ─▶ stage parts, in key order ─▶ prepare the rest ─▶ Commit at the anchor ─▶ each leader installs its parts
//! ```
//!
//! A partition that is open cannot retire, so no part has to be rerouted. The rest are ranges and keys of the SQL catalog. They come last,
//! so that they are held only briefly.

use super::{Commit, Effect, Phase, Purpose};
use crate::ids::PartitionId;
use crate::txn::{Effects, Plan, Prepare, TxnApplied, TxnId, TxnStep};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// The state of a commit until its last part is staged.
#[derive(Debug)]
pub(super) struct Staging {
    /// The number of the last part of each partition.
    staged: BTreeMap<PartitionId, u32>,
    rest: BTreeMap<PartitionId, VecDeque<Prepare>>,
}

impl Commit {
    /// The step that opens a partition: an empty first part.
    pub fn opening(txn: TxnId, anchor: PartitionId) -> TxnStep {
        TxnStep::Prepare(Prepare {
            txn,
            anchor,
            part: 0,
            effects: Effects::default(),
            is_draining: false,
            is_staged: true,
        })
    }

    /// A commit that stages parts in the `opened` partitions, which include the anchor, and then carries out a plan.
    pub fn staged(txn: TxnId, plan: Plan, anchor: PartitionId, opened: &BTreeSet<PartitionId>) -> Self {
        let planned = Self::new(txn, plan.with_anchor(anchor), false);
        let mut commit = planned.unwrap_or_else(|| Self::empty(txn, anchor, Vec::new(), Phase::Preparing));
        let others: BTreeSet<PartitionId> = opened.iter().chain(&commit.others).copied().collect();
        commit.others = others.into_iter().filter(|&partition| partition != anchor).collect();
        commit.staging = Some(Staging { staged: BTreeMap::new(), rest: std::mem::take(&mut commit.parts) });
        Self { phase: Phase::Preparing, has_prepared: true, is_staged: true, may_wait_long: true, ..commit }
    }

    /// Whether it waits for a call of [`Self::stage`].
    pub fn wants_parts(&self) -> bool {
        self.staging.is_some() && !self.is_preparing()
    }

    /// Stages the next parts, whose keys are above all earlier ones. None ends the staging, and an error aborts the transaction.
    pub fn stage(
        &mut self,
        now: Duration,
        parts: Option<Result<BTreeMap<PartitionId, Vec<Effects>>, String>>,
    ) -> Vec<Effect> {
        let (mut effects, txn, anchor) = (Vec::new(), self.txn, self.anchor);
        let Some(mut staging) = self.staging.take() else { return effects };
        match parts {
            None => self.parts = staging.rest,
            Some(Err(why)) => {
                self.prepared(now, anchor, Ok(TxnApplied::Aborted(why)), &mut effects);
                return effects;
            }
            Some(Ok(parts)) => {
                for (partition, parts) in parts {
                    let last = staging.staged.entry(partition).or_default();
                    for effects in parts {
                        *last += 1;
                        let prepare = Prepare {
                            txn,
                            anchor,
                            part: *last,
                            effects,
                            is_draining: false,
                            is_staged: true,
                        };
                        self.parts.entry(partition).or_default().push_back(prepare);
                    }
                }
                self.staging = Some(staging);
            }
        }

        for partition in self.parts.keys().copied().collect::<Vec<_>>() {
            self.prepare_next(now, partition, &mut effects);
        }
        if !self.is_preparing() {
            self.prepared(now, anchor, Ok(TxnApplied::Prepared), &mut effects);
        }
        effects
    }

    /// Whether a prepare has yet to be answered.
    pub(super) fn is_preparing(&self) -> bool {
        self.pending.values().any(|pending| matches!(pending.purpose, Purpose::Prepare))
    }
}
