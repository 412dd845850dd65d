//! Loading a replica's state from its checkpoint.

use super::manifest::{corrupt, stored_meta};
use crate::context::{Checkpointed, Fatal, NodeContext, ReplicaState};
use std::io;
use std::sync::Arc;
use trandb_cluster::PartitionId;
use trandb_cluster::partition::PartitionState;
use trandb_cluster::raft::MembershipAt;
use trandb_cluster::run::RunError;
use trandb_cluster::stored::StoredMeta;
use trandb_runtime::runs::RunStore;

/// Loads the checkpoint; none if there is none.
pub(super) async fn load(
    context: &NodeContext,
    id: PartitionId,
    replica: &ReplicaState,
) -> io::Result<Option<(PartitionState, MembershipAt)>> {
    let _writing = replica.writing().await;
    let (store, known) = (context.disk.runs.clone(), replica.checkpointed_runs());
    let loaded = context
        .disk
        .engine
        .run(move |engine| -> io::Result<_> {
            let Some(meta) = stored_meta(engine, id)? else { return Ok(None) };
            open_runs(&store, known.as_deref(), meta).map(Some).map_err(|error| match error.is_damage {
                true => corrupt(id, &error),
                false => io::Error::other(format!("the checkpoint of {id} cannot be opened: {error}")),
            })
        })
        .await
        .inspect_err(|error| {
            // A retry would fail the same way.
            let damaged = error.kind() == io::ErrorKind::InvalidData;
            context.lifecycle.fail(if damaged { Fatal::damaged(error) } else { Fatal::unreadable(error) });
        })?;
    let Some((state, checkpointed)) = loaded else { return Ok(None) };
    let at = checkpointed.at.clone();
    // The checkpoint was written, synced, and has just been read back.
    replica.set_checkpoint(&at);
    replica.set_checkpointed_runs(Some(Arc::new(checkpointed)));
    Ok(Some((state, at)))
}

/// Opens a checkpoint's runs and its state. Runs that a previous actor has opened are shared, so that each has one lifetime.
fn open_runs(
    store: &RunStore,
    known: Option<&Checkpointed>,
    StoredMeta { header, at, manifest, slices, .. }: StoredMeta,
) -> Result<(PartitionState, Checkpointed), RunError> {
    let runs = manifest.runs.iter().map(|info| match known.and_then(|known| known.run(info.id)) {
        Some(run) => Ok(run.clone()),
        None => store.open_run(info, slices.get(&info.id)),
    });
    let checkpointed = Checkpointed { runs: runs.collect::<Result<_, _>>()?, header, at, manifest };
    Ok((checkpointed.open()?, checkpointed))
}
