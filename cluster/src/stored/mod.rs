//! The metadata that replicas store in their logs and checkpoints.

pub mod earlier;

use crate::partition::{Manifest, PartitionHeader};
use crate::raft::{MembershipAt, Vote};
use crate::run::Slice;
use crate::system::{LEVEL, SystemState};
use crate::{Error, wire};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

crate::messages!(StoredVote);
crate::messages!(rare: MembershipAt, StoredMeta);

/// A vote as stored in the log.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct StoredVote {
    /// The term, and the candidate that received the vote.
    pub vote: Vote,
    /// Set after a recovery from the loss of all other members: the last log index at which this node continued alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alone_since: Option<u64>,
}

/// The levels of the formats of checkpoints.
const RUNS_LEVEL: u32 = 3;
const SLICES_LEVEL: u32 = 10;

/// The metadata of a data partition's checkpoint.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct StoredMeta {
    /// The lowest [`LEVEL`] of a release that can read this checkpoint.
    #[serde(default)]
    pub level: u32,
    /// The partition's state, without its versions.
    pub header: PartitionHeader,
    /// The last entry that it holds, and the members as of it.
    pub at: MembershipAt,
    /// The runs that hold its versions.
    pub manifest: Manifest,
    /// The slice of each shared run of the manifest, by the run's ID.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub slices: BTreeMap<u64, Slice>,
}

impl StoredMeta {
    /// Describes a checkpoint.
    pub fn new(
        header: &PartitionHeader,
        at: &MembershipAt,
        manifest: &Manifest,
        slices: BTreeMap<u64, Slice>,
    ) -> Self {
        let level = if slices.is_empty() { RUNS_LEVEL } else { SLICES_LEVEL };
        Self { level, header: header.clone(), at: at.clone(), manifest: manifest.clone(), slices }
    }

    /// Decodes one.
    ///
    /// # Errors
    /// `invalid` for one that is damaged, or from a later release.
    pub fn read(bytes: &[u8]) -> Result<Self, Error> {
        #[derive(Deserialize)]
        struct Level {
            #[serde(default)]
            level: u32,
        }
        let Level { level } = wire::generic::decode(bytes)?;
        if level > LEVEL {
            return Err(Error::invalid(format!(
                "a later release wrote it in format level {level}; this release reads up to {LEVEL}"
            )));
        }
        wire::decode(bytes)
    }
}

/// A checkpoint or snapshot of the system group.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Applied {
    /// The state.
    pub state: SystemState,
    /// The last applied entry, and the members as of it.
    pub at: MembershipAt,
}

/// Begins a compressed snapshot. MessagePack never uses this byte.
const COMPRESSED: u8 = 0xC1;

/// Compresses an encoded [`Applied`] for another replica, so that a long journal fits in one message.
pub fn compress_snapshot(encoded: &[u8]) -> Vec<u8> {
    [&[COMPRESSED][..], &lz4_flex::block::compress_prepend_size(encoded)].concat()
}

/// The inverse of [`compress_snapshot`].
///
/// # Errors
/// `invalid` if the snapshot is damaged.
pub fn decompress_snapshot(snapshot: &[u8]) -> Result<Vec<u8>, Error> {
    let Some(block) = snapshot.strip_prefix(&[COMPRESSED]) else { return Ok(snapshot.to_vec()) };
    lz4_flex::block::decompress_size_prepended(block)
        .map_err(|error| Error::invalid(format!("undecodable snapshot: {error}")))
}
