//! A partition's checkpoint with its runs in memory, and the loads that a replica's actor does on them.

// Each test uses only a part of this module.
#![allow(dead_code)]

use std::sync::Arc;
use trandb_cluster::command::{Applied, Command};
use trandb_cluster::mvcc::{StoredVersion, Version};
use trandb_cluster::partition::{
    DiskScan, Flush, KeyLoad, Load, Loaded, Manifest, PartitionHeader, PartitionState,
};
use trandb_cluster::run::{Access, Block, Blocks, Entry, Run, RunBuilder, RunError, RunInfo};
use trandb_cluster::wire::{RangePage, RangeScan, Versioned};
use trandb_cluster::{EncodedKey, Timestamp};

struct Stored(Vec<Block>);

impl Blocks for Stored {
    fn block(&self, number: u32, _: Access) -> Result<Block, RunError> {
        Ok(self.0[number as usize].clone())
    }
}

#[derive(Default)]
pub(crate) struct Disk {
    header: Option<PartitionHeader>,
    manifest: Manifest,
    runs: Vec<Arc<Run>>,
    running: Option<(Flush, RunBuilder)>,
}

impl Disk {
    /// Begins a checkpoint, and abandons a running one.
    pub(crate) fn begin(&mut self, state: &mut PartitionState) {
        state.allow_expiry_index();
        let mut flush = state.begin_flush();
        flush.sort();
        self.running = Some((flush, RunBuilder::new(256, 4)));
    }

    /// Writes the next versions of the running checkpoint, and returns them. None if all are written.
    pub(crate) fn step(&mut self, state: &PartitionState, bytes_max: usize) -> Option<Vec<StoredVersion>> {
        let (flush, output) = self.running.as_mut()?;
        let entries = flush.next(state, bytes_max)?;
        entries.entries().for_each(|entry| output.add(entry));
        let stored = |Entry { key, timestamp, value, expires }: Entry<'_>| StoredVersion {
            key: EncodedKey::from_stored(key.to_vec().into()).expect("it has a keyspace"),
            version: Version {
                timestamp,
                index: 0,
                value: value.map(|value| value.to_vec().into()),
                ends: expires,
            },
        };
        Some(entries.entries().map(stored).collect())
    }

    /// Writes the rest of the running checkpoint, and commits it. Returns that rest.
    pub(crate) fn commit(&mut self, state: &mut PartitionState) -> Vec<StoredVersion> {
        let rest = std::iter::from_fn(|| self.step(state, 1 << 20)).flatten().collect();
        let Some((flush, output)) = self.running.take() else { return rest };
        let (blocks, summary) = output.finish();
        let blocks =
            blocks.into_iter().map(|block| Block::parse(block.into()).expect("is a block")).collect();
        let info = (summary.blocks > 0).then(|| RunInfo {
            id: self.runs.len() as u64,
            summary,
            ..RunInfo::default()
        });
        self.runs.extend(
            info.map(|info| Arc::new(Run::open(info.id, &summary, Box::new(Stored(blocks))).expect("opens"))),
        );
        self.manifest = flush.manifest(std::mem::take(&mut self.manifest.runs), info);
        self.header = Some(flush.header().clone());
        state.end_checkpoint(true);
        rest
    }

    pub(crate) fn fail(&mut self, state: &mut PartitionState) {
        self.running = None;
        state.end_checkpoint(false);
    }

    /// Writes a whole checkpoint, and returns its versions.
    pub(crate) fn checkpoint(&mut self, state: &mut PartitionState) -> Vec<StoredVersion> {
        self.begin(state);
        self.commit(state)
    }

    /// The state after a crash, or that of a replica which receives the checkpoint as a snapshot.
    pub(crate) fn open(&mut self) -> PartitionState {
        self.running = None;
        let open = |header| PartitionState::open(header, &self.manifest, &self.runs).expect("is whole");
        self.header.as_ref().map(open).unwrap_or_default()
    }

    /// Runs a load. `look` sees its result before the state caches it.
    fn load<T>(
        &self,
        state: &mut PartitionState,
        load: &Load,
        look: impl FnOnce(&PartitionState, &Loaded) -> T,
    ) -> T {
        let runs: Vec<_> = self.runs.iter().cloned().chain(state.ingested_run()).collect();
        let (begun, loaded) = (state.begin_load(), load.read(&runs).expect("is readable"));
        let seen = look(state, &loaded);
        state.finish_load(begun, load, Some(&loaded));
        seen
    }

    /// Loads all live keys.
    pub(crate) fn warm_up(&self, state: &mut PartitionState) {
        while let Some(load) = state.warm_up(true) {
            self.load(state, &load, |_, _| ());
        }
    }

    pub(crate) fn apply(&self, state: &mut PartitionState, index: u64, command: Command) -> Applied {
        while let Some(load) = state.prepare_apply(&command) {
            self.load(state, &load, |_, _| ());
        }
        state.apply(index, command)
    }

    pub(crate) fn get(
        &self,
        state: &mut PartitionState,
        key: &EncodedKey,
        at: Timestamp,
    ) -> Option<Versioned> {
        state.get(key, at).unwrap_or_else(|_| {
            let load = Load::Keys(vec![KeyLoad { key: key.clone(), at, is_stub_enough: false }]);
            self.load(state, &load, |state, loaded| match loaded {
                Loaded::Keys(versions) => state.get_loaded(versions[0].as_ref(), at),
                other => panic!("{other:?}"),
            })
        })
    }

    pub(crate) fn scan(&self, state: &mut PartitionState, scan: RangeScan) -> RangePage {
        let mut scan = DiskScan::new(scan);
        loop {
            let load = match scan.advance(state) {
                Ok(page) => return page,
                Err(load) => load,
            };
            let page = self.load(state, &load, |state, loaded| match (&*load, loaded) {
                (Load::Range { scan: read, .. }, Loaded::Range(page)) => scan.merge(state, read, page),
                other => panic!("{other:?}"),
            });
            if let Some(page) = page {
                return page;
            }
        }
    }
}
