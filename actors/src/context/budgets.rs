//! The memory and bandwidth that requests may use.

use super::{Headroom, LargeResponses, Memory};
use crate::large::LargeWrites;
use std::sync::Arc;
use trandb_memory::Accounts;

/// See the [module](self).
pub(crate) struct Budgets {
    /// Memory admission control for puts.
    pub(crate) memory: Memory,
    /// The memory that is left for requests.
    pub(crate) headroom: Arc<Headroom>,
    /// The memory that clients hold.
    pub(crate) accounts: Accounts,
    /// Limits the concurrency and rate of large values written through this node.
    pub(crate) large_writes: LargeWrites,
    /// Responses that clients are fetching in parts.
    pub(crate) large_responses: LargeResponses,
}
