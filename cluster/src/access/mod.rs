//! The enforcement of access control: the [`Rules`] that a node checks requests against, and rate limits.
//!
//! [`trandb_protocol::access`] defines users, roles and grants.

mod grant_times;
mod meter;
mod rules;

pub use grant_times::GrantTimes;
pub use meter::Meter;
pub use rules::{KeyspaceRules, Permission, Rules, is_sql_keyspace};
pub use trandb_protocol::access::*;
pub use trandb_protocol::limits::Rate;
