//! A partition's state with its runs, and the background work that its actor does.

use super::super::{Checked, Flush, Load, LoadStart, Manifest, PartitionHeader, PartitionState, Retention};
use super::commands::{Dice, KEYSPACES};
use crate::ids::KeyspaceId;
use crate::run::{
    Access, Block, Blocks, Candidate, Compaction, Leveled, Merge, Policy, Run, RunBuilder, RunError, RunInfo,
    Tier,
};
use crate::timestamp::Timestamp;
use std::sync::Arc;

/// Checkpoints up to this log index have no expiry index.
pub(super) const UNINDEXED_ENTRIES: u64 = 40;

struct Stored(Vec<Block>);

impl Blocks for Stored {
    fn block(&self, number: u32, _: Access) -> Result<Block, RunError> {
        Ok(self.0[number as usize].clone())
    }
}

/// With tiny blocks and sections, so that the versions of one key span them.
pub(super) fn builder() -> RunBuilder {
    RunBuilder::new(120, 2)
}

pub(super) fn store(builder: RunBuilder) -> (Option<RunInfo>, Option<Arc<Run>>) {
    let (blocks, summary) = builder.finish();
    let blocks: Vec<Block> = blocks.into_iter().map(|block| Block::parse(block.into()).unwrap()).collect();
    let open = || {
        (
            RunInfo { summary, ..RunInfo::default() },
            Arc::new(Run::open(0, &summary, Box::new(Stored(blocks))).unwrap()),
        )
    };
    (summary.blocks > 0).then(open).unzip()
}

/// A load that has begun, and the runs that it reads.
pub(super) struct Pending {
    pub(super) begun: LoadStart,
    pub(super) load: Load,
    pub(super) runs: Vec<Arc<Run>>,
}

#[derive(Default)]
pub(super) struct Subject {
    pub(super) state: PartitionState,
    pub(super) loads: u64,
    /// The blocks that were ingested before the last restart.
    pub(super) blocks: u64,
    header: Option<PartitionHeader>,
    manifest: Manifest,
    runs: Vec<Arc<Run>>,
    flush: Option<(Flush, RunBuilder)>,
    /// A flush is committed, and the state has not been notified yet.
    is_committed: bool,
    /// If set, chooses the merges. Otherwise they are random.
    pub(super) leveled: Option<Leveled>,
    last_id: u64,
}

impl Subject {
    pub(super) fn begin_load(&mut self, load: Load) -> Pending {
        self.loads += 1;
        let runs = self.runs.iter().cloned().chain(self.state.ingested_run()).collect();
        Pending { begun: self.state.begin_load(), load, runs }
    }

    pub(super) fn restart(&mut self) {
        self.blocks += self.state.ingested.added();
        let open = |header| PartitionState::open(header, &self.manifest, &self.runs).unwrap();
        self.state = self.header.as_ref().map(open).unwrap_or_default();
        (self.flush, self.is_committed) = (None, false);
    }

    pub(super) fn maintain(&mut self, dice: &mut Dice) {
        match dice.below(12) {
            0..4 => {
                self.flush_step([1, 300, usize::MAX, usize::MAX][dice.below(4) as usize], dice.below(8) > 0)
            }
            4 if self.leveled.is_some() => _ = self.merge_levels(),
            4 if !self.runs.is_empty() => {
                let start = dice.below(self.runs.len() as u64) as usize;
                let end = start + 1 + dice.below((self.runs.len() - start) as u64) as usize;
                self.merge(&Compaction::of(start..end, Tier::Warm));
            }
            5..8 => {
                self.state.set_memory_floor(Timestamp(
                    self.state.last_timestamp().0.saturating_sub(dice.below(10)),
                ));
                self.state.gc_step(dice.below(100) as usize);
                self.state.gc_outcomes(10);
            }
            8 => assert!(
                self.state
                    .check_step(dice.below(40) as usize, usize::MAX)
                    .is_none_or(|checked| checked == Checked::Sound)
            ),
            _ => {
                self.state.set_spare_memory(dice.below(2) == 0);
                self.state.set_pinned(KEYSPACES.into_iter().filter(|_| dice.below(10) == 0).collect());
                self.state.evict_step(dice.below(20) as usize);
            }
        }
    }

    fn flush_step(&mut self, bytes: usize, commits: bool) {
        if std::mem::take(&mut self.is_committed) {
            return self.state.end_checkpoint(true);
        }
        let Some((mut flush, mut output)) = self.flush.take() else {
            if self.state.applied() > 0 {
                // The first checkpoints are those of an earlier cluster version.
                if self.state.applied() > UNINDEXED_ENTRIES {
                    self.state.allow_expiry_index();
                }
                let mut flush = self.state.begin_flush();
                flush.sort();
                self.flush = Some((flush, builder()));
            }
            return;
        };
        if let Some(entries) = flush.next(&self.state, bytes) {
            entries.entries().for_each(|entry| output.add(entry));
            self.flush = Some((flush, output));
        } else if commits {
            let (info, run) = store(output);
            self.last_id += 1;
            let info = info.map(|info| RunInfo { id: self.last_id, ..info });
            self.manifest = flush.manifest(std::mem::take(&mut self.manifest.runs), info);
            self.runs.extend(run);
            (self.header, self.is_committed) = (Some(flush.header().clone()), true);
        } else {
            self.state.end_checkpoint(false);
        }
    }

    fn merge(&mut self, plan: &Compaction) {
        let header = self.header.as_ref().unwrap();
        let inputs: Vec<_> = plan.inputs(&self.runs).cloned().collect();
        let mut merge = Merge::new(&inputs, Box::new(Retention::new(header, plan.includes_oldest)))
            .with_cuts(plan.cuts.clone());
        let (mut output, mut infos, mut runs, mut is_done) = (builder(), Vec::new(), Vec::new(), false);
        while !is_done {
            is_done = merge.step(&mut output, 500).unwrap();
            if is_done || merge.is_at_cut() {
                let (info, run) = store(std::mem::replace(&mut output, builder()));
                self.last_id += 1;
                infos.extend(info.map(|info| RunInfo { id: self.last_id, ..info }));
                runs.extend(run);
            }
        }
        self.manifest.replace(plan, infos, header.gc_floor);
        plan.splice(&mut self.runs, runs);
    }

    /// Runs the next leveled merge. Returns whether there was one.
    pub(super) fn merge_levels(&mut self) -> bool {
        let Some(header) = &self.header else { return false };
        let policy = Policy { floor: header.gc_floor, cold_before_ms: None, free_disk_bytes: u64::MAX };
        let runs = self.manifest.runs.iter().zip(&self.runs);
        let runs: Vec<_> =
            runs.map(|(&info, run)| Candidate { info, keys: run.keys(), ..Candidate::default() }).collect();
        let plan = self.leveled.as_mut().unwrap().plan(&policy, &runs);
        plan.inspect(|plan| self.merge(plan)).is_some()
    }

    /// The bytes of all runs.
    pub(super) fn stored_bytes(&self) -> u64 {
        self.manifest.runs.iter().map(|run| run.summary.bytes).sum()
    }

    /// Writes a checkpoint of all that is applied.
    pub(super) fn checkpoint(&mut self) -> (PartitionHeader, Vec<(RunInfo, Arc<Run>)>) {
        while self.state.checkpoints.committed() < self.state.applied() || self.state.checkpoints.is_running()
        {
            self.flush_step(usize::MAX, true);
        }
        (self.header.clone().unwrap(), self.manifest.runs.iter().copied().zip(self.runs.clone()).collect())
    }

    /// Does all background work until none is left.
    pub(super) fn settle(&mut self) {
        self.checkpoint();
        if !self.runs.is_empty() {
            self.merge(&Compaction::of(0..self.runs.len(), Tier::Warm));
        }
        while let Some(load) = self.state.warm_up(true) {
            let begun = self.state.begin_load();
            self.state.finish_load(begun, &load, Some(&load.read(&self.runs).unwrap()));
        }
        self.state.set_memory_floor(Timestamp::MAX);
        while self.state.gc_step(10_000) > 0 {}
    }

    pub(super) fn stored_keyspaces(&self) -> Vec<KeyspaceId> {
        self.runs.iter().flat_map(|run| run.keyspace_bytes().map(|(keyspace, _)| keyspace)).collect()
    }
}
