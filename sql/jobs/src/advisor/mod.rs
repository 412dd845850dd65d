//! The index advisor's part in a session. [`trandb_sql_catalog::advisor`] makes the decisions.

mod backfill;
pub(crate) mod step;
