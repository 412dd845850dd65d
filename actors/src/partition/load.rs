//! Loading a replica's state from its checkpoint.

use super::slot;
use crate::context::{Checkpointed, Fatal, NodeContext, ReplicaState};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use trandb_cluster::PartitionId;
use trandb_cluster::partition::{Manifest, PartitionHeader, PartitionState};
use trandb_cluster::raft::MembershipAt;
use trandb_cluster::run::{RunError, Slice};
use trandb_cluster::stored::StoredMeta;
use trandb_runtime::runs::RunStore;

/// Loads the valid checkpoint; none if there is none.
pub(super) async fn load(
    context: &NodeContext,
    id: PartitionId,
    replica: &ReplicaState,
) -> io::Result<Option<(PartitionState, MembershipAt)>> {
    let _writing = replica.writing().await;
    let (store, known) = (context.disk.runs.clone(), replica.checkpointed_runs());
    let (generation, loaded) = context
        .disk
        .engine
        .run(move |engine| -> io::Result<_> {
            let (generation, meta) = slot::valid_meta(engine, id)?;
            let Some(meta) = meta else { return Ok((generation, None)) };
            let damaged = |error: &dyn std::fmt::Display| {
                let what = format!("the checkpoint of {id} is corrupt: {error}");
                io::Error::new(io::ErrorKind::InvalidData, what)
            };
            let meta = StoredMeta::read(&meta).map_err(|error| damaged(&error))?;
            if let Some(manifest) = meta.manifest {
                let opened =
                    open_runs(&store, known.as_deref(), meta.header, meta.at.clone(), manifest, &meta.slices);
                let (state, runs) = opened.map_err(|error| match error.is_damage {
                    true => damaged(&error),
                    false => io::Error::other(format!("the checkpoint of {id} cannot be opened: {error}")),
                })?;
                return Ok((generation, Some((state, meta.at, Some(Arc::new(runs))))));
            }
            let mut restore = PartitionState::restore_from_checkpoint(meta.header);
            engine.load(slot::slot(id, generation), &mut |version| restore.add(version))?;
            let state = restore.finish().map_err(|error| damaged(&error))?;
            Ok((generation, Some((state, meta.at, None))))
        })
        .await
        .inspect_err(|error| {
            // A retry would fail the same way.
            let damaged = error.kind() == io::ErrorKind::InvalidData;
            context.lifecycle.fail(if damaged { Fatal::damaged(error) } else { Fatal::unreadable(error) });
        })?;
    replica.set_generation(generation);
    let Some((state, at, runs)) = loaded else { return Ok(None) };
    // It was written, synced, and has just been read back.
    replica.set_checkpoint(&at);
    replica.set_checkpointed_runs(runs);
    Ok(Some((state, at)))
}

/// Opens a checkpoint's runs and its state. Runs that a previous actor has opened are shared, so that each has one lifetime.
fn open_runs(
    store: &RunStore,
    known: Option<&Checkpointed>,
    header: PartitionHeader,
    at: MembershipAt,
    manifest: Manifest,
    slices: &BTreeMap<u64, Slice>,
) -> Result<(PartitionState, Checkpointed), RunError> {
    let runs = manifest.runs.iter().map(|info| match known.and_then(|known| known.run(info.id)) {
        Some(run) => Ok(run.clone()),
        None => store.open_run(info, slices.get(&info.id)),
    });
    let checkpointed = Checkpointed { runs: runs.collect::<Result<_, _>>()?, header, at, manifest };
    let state = PartitionState::open(&checkpointed.header, &checkpointed.manifest, &checkpointed.readable())?;
    Ok((state, checkpointed))
}
