//! Moves changes and rows into and out of the cluster.
//!
//! | file | contents |
//! |---|---|
//! | `change_log.rs` | records the changes of published tables |
//! | `decoding/` | replication slots, and the `pgoutput` messages for those changes |
//! | `subscriptions/` | applies the changes of a publisher |
//! | `external/` | table data for change feeds and restores |

pub(crate) mod change_log;
pub mod decoding;
pub mod external;
pub(crate) mod subscriptions;
