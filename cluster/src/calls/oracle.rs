//! Calls to the timestamp oracle.

use crate::Timestamp;
use serde::{Deserialize, Serialize};

// Requests.
crate::messages!(GrantCall);

// Answers.
crate::messages!(GrantAnswer);

/// Asks for consecutive timestamps.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct GrantCall {
    /// How many.
    pub count: u64,
}

/// The first timestamp, or why there is none.
pub type GrantAnswer = Result<Timestamp, String>;
