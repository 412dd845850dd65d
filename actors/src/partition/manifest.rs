//! Reads and commits the metadata of checkpoints, which the storage engine holds.

use crate::context::{Checkpointed, NodeDisk, ReplicaState};
use std::io;
use std::sync::Arc;
use trandb_cluster::run::RunInfo;
use trandb_cluster::stored::StoredMeta;
use trandb_cluster::{PartitionId, wire};
use trandb_runtime::engine::Engine;

/// The metadata of a data partition's checkpoint; none if it has no checkpoint.
///
/// # Errors
/// When the engine fails or the metadata cannot be decoded.
pub(crate) fn stored_meta(engine: &dyn Engine, id: PartitionId) -> io::Result<Option<StoredMeta>> {
    let meta = engine.meta(id)?.map(|meta| StoredMeta::read(&meta)).transpose();
    meta.map_err(|error| corrupt(id, &error))
}

pub(super) fn corrupt(id: PartitionId, why: &dyn std::fmt::Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the checkpoint of {id} is corrupt: {why}"))
}

/// The runs that any checkpoint lists.
///
/// # Errors
/// As [`stored_meta`].
pub(crate) fn listed_runs(engine: &dyn Engine) -> io::Result<Vec<RunInfo>> {
    let mut runs = Vec::new();
    for id in engine.partitions()?.into_iter().filter(|id| !id.is_system()) {
        runs.extend(stored_meta(engine, id)?.into_iter().flat_map(|meta| meta.manifest.runs));
    }
    Ok(runs)
}

/// Commits a checkpoint in place of the last one. The caller holds [`ReplicaState::writing`].
pub(super) async fn store(disk: &NodeDisk, id: PartitionId, new: &Checkpointed) -> io::Result<()> {
    let Checkpointed { header, at, manifest, runs } = new;
    // A commit that fails may still be durable.
    runs.iter().for_each(|run| run.keep());
    let slices = runs.iter().filter_map(|run| Some((run.id(), run.run().slice()?.clone()))).collect();
    let meta = wire::encode(&StoredMeta::new(header, at, manifest, slices));
    Ok(disk.engine.run(move |engine| engine.commit(id, &meta)).await?)
}

/// [Stores](store) a checkpoint, and publishes it to the replica's readers.
pub(super) async fn commit(
    disk: &NodeDisk,
    id: PartitionId,
    replica: &ReplicaState,
    new: Checkpointed,
) -> io::Result<()> {
    store(disk, id, &new).await?;
    replica.set_checkpointed_runs(Some(Arc::new(new)));
    Ok(())
}
