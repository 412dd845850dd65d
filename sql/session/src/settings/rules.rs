//! Parses the values of settings, and decides who may read and change them.

use super::definitions::{self, Definition, Values};
use super::listed;
use trandb_sql_catalog::definitions::Catalog;
use trandb_sql_catalog::privileges::{Authority, READ_ALL_SETTINGS};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::environment::SettingRules;
use trandb_sql_planner::optimize::{RuleSet, rule_names};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::text_search::configuration_oid;
use trandb_sql_types::value::zone::Zone;
use trandb_sql_types::value::{DateOrder, Interval, OutputStyle, SettingValues, Value, from_text, to_text};

/// An absolute time, or an interval before now.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum AsOf {
    /// Microseconds since 2000.
    Time(i64),
    /// Microseconds.
    Ago(i64),
}

impl AsOf {
    pub(super) fn parse(text: &str) -> Option<Self> {
        if let Some(span) = text.trim().strip_prefix('-') {
            return Interval::parse(span).map(|span| Self::Ago(span.length() as i64));
        }
        match from_text(text, Type::Timestamptz) {
            Ok(Value::Timestamp(time)) => Some(Self::Time(time)),
            _ => None,
        }
    }

    /// Resolves it to an absolute time, relative to `now`.
    pub fn at(self, now: i64) -> i64 {
        match self {
            Self::Time(time) => time,
            Self::Ago(span) => now.saturating_sub(span),
        }
    }
}

/// Parses the value of a time zone setting. A plain number is in hours east of UTC.
pub(crate) fn zone_of(value: &str) -> Option<Zone> {
    match value.trim().parse::<f64>() {
        Ok(hours) if hours.abs() <= 15.0 => Some(Zone::Fixed((hours * 3600.0) as i32)),
        _ => Zone::named(value),
    }
}

/// The text to store, or a hint about the valid values.
pub(super) fn parse(
    &(name, default, values): &Definition,
    value: &str,
    current: &SettingValues,
) -> Result<String, String> {
    Ok(match name {
        "DateStyle" => OutputStyle::of_settings(current)
            .date_style(
                current.get("datestyle").and_then(|style| DateOrder::Mdy.of_style(style)).unwrap_or_default(),
                value,
            )
            .ok_or("Specify ISO, SQL, Postgres or German, and MDY, DMY or YMD.")?,
        // Drivers spell it in many ways.
        "client_encoding" => match &*value.replace(|sign: char| !sign.is_alphanumeric(), "").to_lowercase() {
            "utf8" | "unicode" => "UTF8".to_owned(),
            "sqlascii" => "SQL_ASCII".to_owned(),
            "latin1" | "iso88591" => "LATIN1".to_owned(),
            _ => return Err("Available values: UTF8, SQL_ASCII, LATIN1.".to_owned()),
        },
        "TimeZone" => {
            match zone_of(value).ok_or("SELECT name FROM pg_timezone_names shows all time zones.")? {
                Zone::Named(name, _) => name.to_string(),
                Zone::Fixed(_) => value.to_owned(),
            }
        }
        "default_text_search_config" => {
            configuration_oid(value)
                .map_err(|_| "SELECT cfgname FROM pg_ts_config shows all configurations.")?;
            format!("pg_catalog.{}", value.to_lowercase().trim_start_matches("pg_catalog."))
        }
        "log_min_duration_statement" if value == "-1" => value.to_owned(),
        "trandb.disabled_rules" if RuleSet::parse(value).is_none() => {
            return Err(format!(
                "Available values: all, or a list of {}.",
                rule_names().collect::<Vec<_>>().join(", ")
            ));
        }
        "trandb.as_of" if !value.is_empty() => match AsOf::parse(value)
            .ok_or("Specify a timestamp, or a negative interval such as '-10 min'.")?
        {
            // Stored with its offset, so that a later change of the time zone does not affect it.
            AsOf::Time(time) => to_text(&Value::Timestamp(time), Type::Timestamptz),
            AsOf::Ago(_) => value.to_owned(),
        },
        _ => values.parse(name, value, default)?,
    })
}

/// Whether only a superuser may set it. `name` is in lower case.
pub(crate) fn is_for_superusers(name: &str) -> bool {
    name == "session_replication_role"
        || matches!(definitions::find(name), Some((_, _, Values::Listed(own))) if own.context == "superuser")
}

/// `name` is in lower case.
pub(super) fn may_read(name: &str, authority: &Authority, catalog: &Catalog) -> bool {
    !listed::named(name).is_some_and(|own| own.is_restricted)
        || authority.owns_everything(catalog)
        || authority.rights(catalog).inherits(READ_ALL_SETTINGS)
}

pub(super) fn check_read(name: &str, authority: &Authority, catalog: &Catalog) -> Result<()> {
    if may_read(name, authority, catalog) {
        return Ok(());
    }
    Err(authority.refusal(format!(
        "must be superuser or have privileges of pg_read_all_settings to examine \"{name}\""
    )))
}

/// The same for `current_setting` and `set_config`.
#[derive(Debug)]
pub(crate) struct Rules;

impl SettingRules for Rules {
    fn check_read(&self, name: &str, environment: &Environment) -> Result<()> {
        check_read(name, &environment.authority, &environment.catalog)
    }

    fn may_change(&self, name: &str, environment: &Environment) -> bool {
        !is_for_superusers(name) || environment.authority.owns_everything(&environment.catalog)
    }

    fn stored_form(&self, name: &str, value: &str, environment: &Environment) -> Option<String> {
        parse(definitions::find(name)?, value, &environment.settings).ok()
    }

    fn zone(&self, value: &str) -> Option<Zone> {
        zone_of(value)
    }
}
