//! The preconditions of writes.

use crate::Timestamp;
use serde::{Deserialize, Serialize};

/// The precondition of a write.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Condition {
    /// The write is unconditional.
    #[default]
    Any,
    /// The key has no live value.
    Absent,
    /// The key has a live value of any version.
    Present,
    /// The key's live value has exactly this version.
    Version(Timestamp),
}

impl Condition {
    /// Whether the write is unconditional. Messages and logs then omit the condition.
    #[inline]
    pub fn is_any(&self) -> bool {
        *self == Self::Any
    }

    /// Whether it holds for a key whose live value has this version.
    #[doc(hidden)]
    #[inline]
    pub fn holds(self, current: Option<Timestamp>) -> bool {
        match self {
            Self::Any => true,
            Self::Absent => current.is_none(),
            Self::Present => current.is_some(),
            Self::Version(version) => current == Some(version),
        }
    }
}
