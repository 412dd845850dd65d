//! The index advisor's part in a session. [`trandb_sql_catalog::advisor`] makes the decisions.

mod backfill;
mod hypopg;
mod settings;
mod step;
mod watch;

pub(super) use backfill::Backfills;
pub(super) use hypopg::NATIVES;
pub(super) use settings::refuse_database_setting;
pub(super) use watch::{Execution, Watch};
