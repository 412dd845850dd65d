//! Checks and reads the advisor's settings.

use crate::settings::quantity_of;
use trandb_sql_catalog::advisor::{BUDGET, Mode, Settings, UNUSED_AFTER, is_setting};
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_types::error::{Result, SqlError};

/// PostgreSQL's `cant_change_runtime_param`.
const CANT_CHANGE_RUNTIME_PARAM: &str = "55P02";

/// A value for one session or role would have no effect.
pub(crate) fn refuse_database_setting(name: &str) -> Result<()> {
    if !is_setting(name) {
        return Ok(());
    }
    let message = format!("parameter \"{name}\" can only be set for a database");
    Err(SqlError::new(CANT_CHANGE_RUNTIME_PARAM, message).hint("Use ALTER DATABASE ... SET."))
}

pub fn settings_of(catalog: &Catalog) -> Settings {
    let quantity = |name| quantity_of(name, Settings::stored(catalog, name));
    Settings {
        mode: Mode::of(catalog),
        budget_bytes: quantity(BUDGET).saturating_mul(1024),
        unused_after_micros: i64::try_from(quantity(UNUSED_AFTER).saturating_mul(1000))
            .ok()
            .filter(|micros| *micros > 0),
    }
}
