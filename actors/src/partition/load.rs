//! Loading a replica's state from its checkpoint.

use super::slot;
use crate::context::{Fatal, NodeContext, ReplicaState};
use serde::{Deserialize, Serialize};
use std::io;
use trandb_cluster::partition::{PartitionHeader, PartitionState};
use trandb_cluster::raft::MembershipAt;
use trandb_cluster::system::LEVEL;
use trandb_cluster::{Error, PartitionId, wire};

/// The level of what is written here. It rises with the form of checkpoints, not with every release.
const CHECKPOINT_LEVEL: u32 = 1;

/// What a checkpoint says of itself; the versions are beside it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct StoredMeta {
    /// The lowest [`LEVEL`] of a release that can read this checkpoint.
    #[serde(default)]
    pub(super) level: u32,
    pub(super) header: PartitionHeader,
    /// The last entry that it holds, and the members as of it.
    pub(super) at: MembershipAt,
}

impl StoredMeta {
    pub(super) fn new(header: PartitionHeader, at: MembershipAt) -> Self {
        Self { level: CHECKPOINT_LEVEL, header, at }
    }

    /// Decodes one.
    ///
    /// # Errors
    /// `invalid` for one that is damaged, or from a later release.
    pub(super) fn read(bytes: &[u8]) -> Result<Self, Error> {
        #[derive(Deserialize)]
        struct Level {
            #[serde(default)]
            level: u32,
        }
        let Level { level } = wire::decode(bytes)?;
        if level > LEVEL {
            return Err(Error::invalid(format!(
                "a later release wrote it in format level {level}; this release reads up to {LEVEL}"
            )));
        }
        wire::decode(bytes)
    }
}

/// Loads the valid checkpoint; none if there is none.
pub(super) async fn load(
    context: &NodeContext,
    id: PartitionId,
    replica: &ReplicaState,
) -> io::Result<Option<(PartitionState, MembershipAt)>> {
    let _writing = replica.writing().await;
    let (generation, loaded) = context
        .engine
        .run(move |engine| -> io::Result<_> {
            let (generation, meta) = slot::valid_meta(engine, id)?;
            let Some(meta) = meta else { return Ok((generation, None)) };
            let damaged = |error: &dyn std::fmt::Display| {
                let what = format!("the checkpoint of {id} is corrupt: {error}");
                io::Error::new(io::ErrorKind::InvalidData, what)
            };
            let meta = StoredMeta::read(&meta).map_err(|error| damaged(&error))?;
            let mut restore = PartitionState::restore_from_checkpoint(meta.header);
            engine.load(slot::slot(id, generation), &mut |version| restore.add(version))?;
            let state = restore.finish().map_err(|error| damaged(&error))?;
            Ok((generation, Some((state, meta.at))))
        })
        .await
        .inspect_err(|error| {
            // Another try would find the same.
            let damaged = error.kind() == io::ErrorKind::InvalidData;
            context.give_up(if damaged { Fatal::damaged(error) } else { Fatal::unreadable(error) });
        })?;
    replica.set_generation(generation);
    if let Some((_, at)) = &loaded {
        // It was written, synced, and has just been read back whole.
        replica.set_checkpoint(at);
    }
    Ok(loaded)
}
