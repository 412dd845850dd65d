//! The index advisor's part in a session. [`trandb_sql_catalog::advisor`] makes the decisions.

mod backfill;
pub(crate) mod hypopg;
mod settings;
pub(crate) mod step;

pub(crate) use backfill::Backfills;
pub(crate) use hypopg::NATIVES;
pub(crate) use settings::refuse_database_setting;
