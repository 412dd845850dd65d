//! Commits a checkpoint that consists of runs. Callers hold [`ReplicaState::writing`].

use super::slot::{make_valid, next_generation, slot};
use crate::context::{Checkpointed, NodeDisk, ReplicaState};
use std::io;
use std::sync::Arc;
use trandb_cluster::stored::StoredMeta;
use trandb_cluster::{PartitionId, wire};
use trandb_runtime::engine::Engine;

/// Commits a checkpoint in place of the last one, which also consists of runs, and publishes it.
pub(super) async fn commit(
    disk: &NodeDisk,
    id: PartitionId,
    replica: &ReplicaState,
    new: Checkpointed,
) -> io::Result<()> {
    let (place, meta) = (slot(id, replica.generation()), encode(&new));
    // Damage to an engine's last commit can undo it. So runs are deleted only after two commits without them.
    let old = replica.checkpointed_runs();
    let retires_runs = old.is_some_and(|old| old.runs.iter().any(|run| new.run(run.id()).is_none()));
    let commit =
        move |engine: &dyn Engine| (0..=u8::from(retires_runs)).try_for_each(|_| engine.commit(place, &meta));
    disk.engine.run(commit).await?;
    replica.set_checkpointed_runs(Some(Arc::new(new)));
    Ok(())
}

/// Commits a checkpoint as the partition's next generation, which removes the records of the earlier format. Returns the generation.
pub(super) async fn commit_generation(
    disk: &NodeDisk,
    id: PartitionId,
    replica: &ReplicaState,
    new: &Checkpointed,
) -> io::Result<u16> {
    let (old, meta) = (replica.generation(), encode(new));
    let generation = next_generation(old);
    let commit = move |engine: &dyn Engine| {
        engine.drop_partition(slot(id, generation))?;
        engine.commit(slot(id, generation), &meta)?;
        make_valid(engine, id, old, generation)
    };
    disk.engine.run(commit).await?;
    Ok(generation)
}

/// Also keeps the runs from being deleted: a commit that fails may still be durable.
fn encode(checkpointed: &Checkpointed) -> Vec<u8> {
    checkpointed.runs.iter().for_each(|run| run.keep());
    let Checkpointed { header, at, manifest, runs } = checkpointed;
    let slices = runs.iter().filter_map(|run| Some((run.id(), run.run().slice()?.clone()))).collect();
    wire::encode(&StoredMeta::of_runs(header, at, manifest, slices))
}
