//! Copies the checkpoints of an earlier release into the current engine. The source is left as it is, so an
//! interrupted copy is repeated, and skips the runs and partitions that are complete.

use super::old::{OldCheckpoint, OldCheckpoints};
use crate::engine::guard::Fault;
use crate::engine::{Engine, EngineError, RunStorage, SledEngine};
use crate::fault::reach;
use crate::runs::{RunStore, RunStoreOptions, Threads};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_cluster::partition::{Manifest, PartitionHeader, PartitionRestore};
use trandb_cluster::run::{RunInfo, Tier};
use trandb_cluster::stored::StoredMeta;
use trandb_cluster::{PartitionId, wire};

/// Bytes of versions that are written to a run at once.
const CHUNK_BYTES: usize = 1 << 20;

/// The interval between log lines that report the progress.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Copies the warm runs that the checkpoints list from the old engine to files.
pub(super) fn copy_runs(
    old: &OldCheckpoints,
    listed: &[RunInfo],
    files: &dyn RunStorage,
) -> Result<(), Fault> {
    let ids: BTreeSet<u64> = listed.iter().filter(|run| run.tier == Tier::Warm).map(RunInfo::file).collect();
    for id in with_progress("runs", ids.into_iter()) {
        if is_copied(old, id, files)? {
            continue;
        }
        files.delete(id)?;
        let mut file = files.create(id)?;
        old.blocks(id, &mut |_, block| Ok(file.append(block)?))?;
        file.finish()?;
        if !is_copied(old, id, files)? {
            return Err(Fault::Corrupt(format!("run {id} is missing, or differs from its copy")));
        }
        reach("migration-run-copied");
    }
    Ok(())
}

/// Whether the file of a run has the blocks that the old engine has.
fn is_copied(old: &OldCheckpoints, id: u64, files: &dyn RunStorage) -> Result<bool, Fault> {
    let Ok(file) = files.open(id) else { return Ok(false) };
    let (mut blocks, mut is_equal) = (0, true);
    old.blocks(id, &mut |_, block| {
        is_equal &= file.read(blocks).is_ok_and(|copy| copy.as_deref() == Some(block));
        blocks += 1;
        Ok(())
    })?;
    Ok(is_equal && blocks > 0)
}

/// The runs that the checkpoints list.
pub(super) fn listed_runs(valid: &BTreeMap<PartitionId, OldCheckpoint>) -> Result<Vec<RunInfo>, Fault> {
    let mut listed = Vec::new();
    for (&id, checkpoint) in valid.iter().filter(|(id, _)| !id.is_system()) {
        let manifest = checkpoint.meta().map_err(|fault| fault.of(id))?.manifest;
        listed.extend(manifest.into_iter().flat_map(|manifest| manifest.runs));
    }
    Ok(listed)
}

/// Commits the meta of each checkpoint to `new`. Records become a run, whose ID differs from those in `listed`.
pub(super) fn copy_metas(
    old: &OldCheckpoints,
    valid: &BTreeMap<PartitionId, OldCheckpoint>,
    listed: &[RunInfo],
    new: &SledEngine,
) -> Result<(), Fault> {
    let (warm, cipher, threads) = (new.runs(), old.cipher.clone(), Threads::Inline(None));
    let store =
        Arc::new(RunStore::open(RunStoreOptions { warm, cold: None, cipher, cache_bytes: 0, threads })?);
    store.reserve_ids(listed);
    let copied = BTreeSet::from_iter(new.partitions()?);
    for (&id, checkpoint) in with_progress("partitions", valid.iter()).filter(|(id, _)| !copied.contains(id))
    {
        let mut meta = checkpoint.meta().map_err(|fault| fault.of(id))?;
        let (is_openraft, at) = (meta.is_openraft(), meta.position().clone());
        match &meta.header {
            Some(header) if meta.manifest.is_none() => {
                let (header, manifest) =
                    write_run(old, checkpoint.slot, header.clone(), &store).map_err(|fault| fault.of(id))?;
                new.commit(id, &wire::encode(&StoredMeta::new(&header, &at, &manifest, BTreeMap::new())))?;
            }
            _ if is_openraft => new.write(id, &wire::encode(&meta))?,
            _ => new.write(id, &checkpoint.encoded)?,
        }
        reach("migration-partition-copied");
    }
    Ok(new.sync()?)
}

/// Writes the records of a slot as a run. The partition is in memory meanwhile, as it was in the release that wrote them.
fn write_run(
    old: &OldCheckpoints,
    slot: u32,
    header: PartitionHeader,
    store: &Arc<RunStore>,
) -> Result<(PartitionHeader, Manifest), Fault> {
    let corrupt = |error: trandb_cluster::Error| Fault::Corrupt(error.message);
    let mut restore = PartitionRestore::new(header);
    old.records(slot, |record| restore.add(&record).map_err(corrupt))?;
    let mut state = restore.finish().map_err(corrupt)?;

    state.allow_expiry_index();
    let (mut flush, mut output) = (state.begin_flush(), store.create(Tier::Warm));
    flush.sort();
    while let Some(entries) = flush.next(&state, CHUNK_BYTES) {
        entries.entries().for_each(|entry| output.builder.add(entry));
        output.write().map_err(Fault::Io)?;
    }
    let written = output.finish().map_err(Fault::Io)?.inspect(|(_, run)| run.keep());
    reach("migration-run-written");
    Ok((flush.header().clone(), flush.manifest(Vec::new(), written.map(|(info, _)| info))))
}

/// Logs now and then how many of the items were taken.
fn with_progress<T>(what: &'static str, items: impl ExactSizeIterator<Item = T>) -> impl Iterator<Item = T> {
    let (total, mut reported) = (items.len(), Instant::now());
    items.enumerate().map(move |(done, item)| {
        if reported.elapsed() >= REPORT_INTERVAL {
            reported = Instant::now();
            tracing::info!(done, total, "migrating {what}");
        }
        item
    })
}

impl From<EngineError> for Fault {
    fn from(error: EngineError) -> Self {
        match error {
            EngineError::Corrupt { what, .. } => Self::Corrupt(what),
            EngineError::Io { error, .. } => Self::Io(error),
            EngineError::Failed { what } => Self::Failed(what),
        }
    }
}
