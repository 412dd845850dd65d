//! Tracks which of a partition's checkpoints in the engine is the valid one.
//!
//! A received snapshot replaces a partition's entire state. It is written beside the old one, under the next generation, and one small
//! durable write makes it valid. So a crash at any point leaves either the old state or the new, never a mixture.
//!
//! The engine stores each generation as a separate partition, with the generation in the high bits of its number. Generation zero holds the
//! number of the valid generation. Partition numbers above 16 bits leave space only for the generation's parity, which distinguishes the
//! valid generation from the next.

use bytes::Bytes;
use std::io;
#[cfg(test)]
use trandb_cluster::raft::{LogId, MembershipAt};
use trandb_cluster::run::RunInfo;
use trandb_cluster::stored::StoredMeta;
use trandb_cluster::system::PARTITION_NUMBER_MAX;
use trandb_cluster::{PartitionId, wire};
use trandb_runtime::engine::{Engine, EngineError};

/// The bits of an engine partition number that identify the partition.
const PARTITION_BITS: u32 = 16;

/// The same for partitions whose numbers need more. Their numbers in the engine have [`WIDE`] set.
const WIDE_PARTITION_BITS: u32 = 29;
const WIDE: u32 = 1 << 31;

/// The last generation before wrapping around to 1. It leaves [`WIDE`] clear, and is even.
const GENERATION_MAX: u16 = 0x7ffe;

const _: () = assert!(PARTITION_NUMBER_MAX < 1 << WIDE_PARTITION_BITS);

/// The engine's partition number for a generation of a partition.
pub(super) fn slot(partition: PartitionId, generation: u16) -> PartitionId {
    if partition.0 < 1 << PARTITION_BITS {
        return PartitionId(partition.0 | u32::from(generation) << PARTITION_BITS);
    }
    let place = if generation == 0 { 0 } else { 1 + u32::from(generation % 2) };
    PartitionId(WIDE | place << WIDE_PARTITION_BITS | partition.0)
}

/// Whether a number in the engine is that of a checkpoint, and not of generation zero.
fn is_checkpoint(slot: PartitionId) -> bool {
    if slot.0 & WIDE == 0 {
        slot.0 >> PARTITION_BITS > 0
    } else {
        (slot.0 & !WIDE) >> WIDE_PARTITION_BITS > 0
    }
}

/// The valid generation; 1 for a partition that was never replaced.
pub(super) fn valid_generation(engine: &dyn Engine, partition: PartitionId) -> Result<u16, EngineError> {
    Ok(match engine.meta(slot(partition, 0))? {
        Some(bytes) => wire::decode(&bytes).unwrap_or(1),
        None => 1,
    })
}

/// The generation after `generation`; never zero.
pub(super) fn next_generation(generation: u16) -> u16 {
    if generation < GENERATION_MAX { generation + 1 } else { 1 }
}

/// Makes `generation` the valid one and deletes the previous one.
pub(crate) fn make_valid(
    engine: &dyn Engine,
    partition: PartitionId,
    old: u16,
    generation: u16,
) -> Result<(), EngineError> {
    engine.commit(slot(partition, 0), &wire::encode(&generation))?;
    engine.drop_partition(slot(partition, old))
}

/// Deletes all generations of a partition.
pub(crate) fn forget(engine: &dyn Engine, partition: PartitionId) -> Result<(), EngineError> {
    let generation = valid_generation(engine, partition)?;
    engine.drop_partition(slot(partition, generation))?;
    engine.drop_partition(slot(partition, next_generation(generation)))?;
    engine.drop_partition(slot(partition, 0))
}

/// The valid generation and its checkpoint's metadata.
///
/// # Errors
/// When the engine fails.
pub(super) fn valid_meta(engine: &dyn Engine, partition: PartitionId) -> io::Result<(u16, Option<Bytes>)> {
    let generation = valid_generation(engine, partition).map_err(io::Error::other)?;
    // A crash may have left a partial replacement that never became valid.
    engine.drop_partition(slot(partition, next_generation(generation))).map_err(io::Error::other)?;
    let meta = engine.meta(slot(partition, generation)).map_err(io::Error::other)?;
    Ok((generation, meta))
}

/// The last log index that the valid checkpoint holds; none if there is no checkpoint.
///
/// # Errors
/// When the engine fails or the checkpoint cannot be decoded.
pub(crate) fn checkpoint_index(engine: &dyn Engine, partition: PartitionId) -> io::Result<Option<u64>> {
    let generation = valid_generation(engine, partition)?;
    let Some(meta) = engine.meta(slot(partition, generation))? else { return Ok(None) };
    let undecodable = |error| {
        io::Error::new(
            io::ErrorKind::InvalidData,
            format!("the checkpoint of {partition} cannot be read: {error}"),
        )
    };
    let meta = StoredMeta::read(&meta).map_err(undecodable)?;
    Ok(Some(meta.at.id.index))
}

/// The runs that any stored checkpoint lists.
///
/// # Errors
/// When the engine fails or a checkpoint cannot be decoded.
pub(crate) fn listed_runs(engine: &dyn Engine) -> io::Result<Vec<RunInfo>> {
    let mut runs = Vec::new();
    for slot in engine.partitions()?.into_iter().filter(|slot| is_checkpoint(*slot)) {
        let meta =
            engine.meta(slot)?.map(|meta| StoredMeta::read(&meta)).transpose().map_err(io::Error::other)?;
        runs.extend(meta.and_then(|meta| meta.manifest).into_iter().flat_map(|manifest| manifest.runs));
    }
    Ok(runs)
}

/// The metadata of a checkpoint up to `index`.
#[cfg(test)]
pub(crate) fn checkpoint_meta(index: u64) -> Vec<u8> {
    let at = MembershipAt { id: LogId { term: 1, index }, ..MembershipAt::default() };
    wire::encode(&StoredMeta { at, ..StoredMeta::default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn partitions_of_any_number_keep_their_generations_apart() {
        let partitions = [1, 65_535, 65_536, 65_537, 1 << 17 | 1, PARTITION_NUMBER_MAX].map(PartitionId);
        for valid in [1, 2, 3, GENERATION_MAX - 1, GENERATION_MAX] {
            let mut slots = BTreeSet::new();
            for (partition, generation) in
                partitions.into_iter().flat_map(|id| [0, valid, next_generation(valid)].map(|it| (id, it)))
            {
                assert!(slots.insert(slot(partition, generation)), "{partition}, generation {generation}");
                assert_eq!(is_checkpoint(slot(partition, generation)), generation > 0);
            }
        }
    }
}
