//! SQL on real nodes.

mod activity;
mod advisory_locks;
mod background_jobs;
mod contention;
mod cursors;
mod disconnects;
mod explain;
mod first_table_lock;
mod forwarding;
mod functions;
pub(crate) mod large_schemas;
mod large_values;
mod migrations;
mod pushdown;
mod recency;
pub(crate) mod recorded_scripts;
mod remote_locks;
mod resource_limits;
pub(crate) mod row_locks;
mod schema_changes;
mod sequences;
mod snapshots;
pub(crate) mod statements;
pub(crate) mod states;
mod table_rewrites;
mod triggers;
pub(crate) mod wire;
