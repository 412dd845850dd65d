//! Calls to the timestamp oracle.

use crate::Timestamp;
use crate::txn::Revocations;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

// Requests.
crate::messages!(GrantCall);

// Answers.
crate::messages!(GrantAnswer, GrantWithRevocations);

/// Asks for consecutive timestamps.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct GrantCall {
    /// How many.
    pub count: u64,
    /// The log index of the [fence](crate::switchover::Fence) that the caller knows, which must be the current one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<u64>,
    /// The [`Revocations::index`] that the caller knows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revocations: Option<u64>,
}

/// The first timestamp, or why there is none.
pub type GrantAnswer = Result<Timestamp, String>;

/// The same with the revocations that precede the timestamps, unless the caller knows them.
pub type GrantWithRevocations = Result<(Timestamp, Option<Arc<Revocations>>), String>;
