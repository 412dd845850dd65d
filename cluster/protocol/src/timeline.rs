//! The identity of a history, which a standby sends with its position.

use serde::{Deserialize, Serialize};

/// A timeline's random ID.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TimelineId(pub u64);

/// The history in which a position was taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// A timeline that had not ended at the position.
    pub timeline: TimelineId,
    /// The log index of a job command that was applied before that timeline ended, or zero.
    pub revision: u64,
}
