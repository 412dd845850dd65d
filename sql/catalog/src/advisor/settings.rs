//! The advisor's settings. They belong to a database, and apply to its open sessions too.

use crate::definitions::{AccessData, AccessRecord, Catalog, PUBLIC_ROLE};

pub const MODE: &str = "trandb.auto_index";
pub const BUDGET: &str = "trandb.auto_index_budget";
pub const UNUSED_AFTER: &str = "trandb.auto_index_unused_after";

pub fn is_setting(name: &str) -> bool {
    [MODE, BUDGET, UNUSED_AFTER].iter().any(|known| known.eq_ignore_ascii_case(name))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    Off,
    Recommend,
    On,
}

impl Mode {
    pub fn of(catalog: &Catalog) -> Self {
        match Settings::stored(catalog, MODE) {
            Some(value) if value.eq_ignore_ascii_case("on") => Self::On,
            Some(value) if value.eq_ignore_ascii_case("off") => Self::Off,
            _ => Self::Recommend,
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Settings {
    pub mode: Mode,
    /// For the estimated sizes of all automatic indexes of the database.
    pub budget_bytes: u64,
    /// None: unused indexes stay.
    pub unused_after_micros: Option<i64>,
}

impl Settings {
    /// The value that `ALTER DATABASE` has stored.
    pub fn stored<'a>(catalog: &'a Catalog, name: &str) -> Option<&'a str> {
        let record = catalog.access_data(AccessRecord::id_for_database(catalog.own_database_key()))?;
        let AccessData::Database(database) = record else { return None };
        let mut settings = database.settings.get(&PUBLIC_ROLE)?.iter();
        settings.find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }
}
