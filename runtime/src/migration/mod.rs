//! Migrates the data of commit 7ea5f26, which used openraft, at start.
//!
//! Values, versions, commands and the log's framing are unchanged. Only Raft's own records differ: votes, commit and purge marks,
//! membership entries (see `log.rs`), and the position in each checkpoint's header.
//!
//! [`Migration::plan`] reads and converts everything without writing. [`Migration::run`] then rewrites the checkpoint headers, and after
//! them the log, one atomic batch per group. Old and new records are distinguishable, and an old log triggers the migration, so the next
//! start finishes one that a crash interrupted.
//!
//! **Caveat:** the two Raft libraries cannot talk to each other, so all nodes are stopped and upgraded together.

mod log;
#[cfg(test)]
mod tests;

use crate::engine::{Engine, EngineError};
use crate::wal::{Record, RecoveredGroup, Wal, WalError, WalReader};
use std::collections::BTreeMap;
use trandb_cluster::stored::openraft::Meta;
use trandb_cluster::{PartitionId, wire};

/// A data partition's checkpoints are stored under its number, with their generation above this many bits.
const PARTITION_BITS: u32 = 16;

/// Why a directory is not migrated.
#[derive(Debug, thiserror::Error)]
pub enum MigrationError {
    /// The log failed.
    #[error(transparent)]
    Log(#[from] WalError),
    /// The storage engine failed.
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The data is not in the format of that release.
    #[error("{0}: {1}")]
    Damaged(PartitionId, String),
    /// The node was stopped at a point that the new Raft library cannot safely continue from. Nothing was changed.
    #[error(
        "the members of {0} were being changed when the node stopped. Start the cluster with the release that wrote it and let the \
        change finish; if the other nodes are already upgraded, replace this one with an empty data directory"
    )]
    Changing(PartitionId),
}

/// The writes that migrate a directory, in order.
#[derive(Debug)]
pub struct Migration {
    steps: Vec<Step>,
}

/// One atomic, durable write.
#[derive(Debug)]
enum Step {
    Header(PartitionId, Vec<u8>),
    Log(Vec<Record>),
}

impl Migration {
    /// Converts the data that is still in the old format, without writing. Returns `None` if there is none.
    ///
    /// # Errors
    /// See [`MigrationError`].
    pub fn plan(
        groups: &BTreeMap<PartitionId, RecoveredGroup>,
        reader: &WalReader,
        engine: &dyn Engine,
    ) -> Result<Option<Self>, MigrationError> {
        let old: Vec<_> = groups.iter().filter(|(_, group)| log::is_old(group)).collect();
        if old.is_empty() {
            return Ok(None);
        }

        let mut steps = Vec::new();
        let mut positions = BTreeMap::new();
        for slot in engine.partitions()? {
            // Generation zero holds only the number of the valid generation.
            let is_checkpoint = slot.is_system() || slot.0 >> PARTITION_BITS > 0;
            let Some(meta) = engine.meta(slot)?.filter(|_| is_checkpoint) else { continue };
            let partition = PartitionId(slot.0 & ((1 << PARTITION_BITS) - 1));
            let mut meta: Meta = log::decode(partition, &meta)?;
            if meta.at.is_none() {
                meta.convert();
                steps.push(Step::Header(slot, wire::encode(&meta)));
            }
            positions.insert(slot, meta.at.filter(|at| at.id.index > 0));
        }

        for (&id, group) in old {
            let checkpoint = positions.remove(&valid_slot(engine, id)?).flatten();
            steps.push(Step::Log(log::convert(id, group, reader, checkpoint)?));
        }
        Ok(Some(Self { steps }))
    }

    /// Writes the converted data. The log must be reopened afterwards.
    ///
    /// # Errors
    /// When the log or the engine fails. The next start continues the migration.
    pub fn run(self, log: &mut Wal, engine: &dyn Engine) -> Result<(), MigrationError> {
        for step in self.steps {
            match step {
                Step::Header(slot, meta) => engine.commit(slot, &meta)?,
                Step::Log(records) => drop(log.write(&records)?),
            }
        }
        Ok(())
    }
}

/// Where the engine holds a group's valid checkpoint.
fn valid_slot(engine: &dyn Engine, id: PartitionId) -> Result<PartitionId, MigrationError> {
    if id.is_system() {
        return Ok(id);
    }
    let generation: Option<u16> = engine.meta(id)?.map(|meta| log::decode(id, &meta)).transpose()?;
    Ok(PartitionId(id.0 | u32::from(generation.unwrap_or(1)) << PARTITION_BITS))
}
