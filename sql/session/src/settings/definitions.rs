//! The names, defaults and valid values of settings.

use self::Values::{Duration, Fixed, Integer, Keepalive, Locale, Memory, OneOf, Real, Special, Switch, Text};
use super::ONLINE_DDL;
use super::listed::{self, Listed};
use std::collections::BTreeMap;
use std::sync::LazyLock;
use trandb_sql_catalog::advisor;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::from_text;

/// The values that a setting accepts.
#[derive(Debug, Clone, Copy)]
pub(super) enum Values {
    Text,
    /// Only its default.
    Fixed,
    /// Only the names of the C locale.
    Locale,
    Switch,
    OneOf(&'static [&'static str]),
    Integer(i32, i32),
    /// From zero up to this.
    Real(f64),
    /// Stored in milliseconds.
    Duration,
    Memory,
    /// It has a parser of its own.
    Special,
    /// As in PostgreSQL, where zero stands for the default.
    Keepalive,
    /// As in PostgreSQL.
    Listed(&'static Listed),
}

/// The name, the default and the valid values.
pub(super) type Definition = (&'static str, &'static str, Values);

/// The values of `client_min_messages`, the most verbose first.
pub(super) const MESSAGE_LEVELS: [&str; 11] =
    ["debug5", "debug4", "debug3", "debug2", "debug", "debug1", "log", "info", "notice", "warning", "error"];

const ISOLATION_LEVELS: [&str; 4] = ["serializable", "repeatable read", "read committed", "read uncommitted"];

/// These are reported to clients at startup, and after a change.
pub(super) const REPORTED: &[&str] = &[
    "application_name",
    "client_encoding",
    "DateStyle",
    "default_transaction_read_only",
    "in_hot_standby",
    "integer_datetimes",
    "IntervalStyle",
    "is_superuser",
    "server_encoding",
    "server_version",
    "session_authorization",
    "standard_conforming_strings",
    "TimeZone",
];

const SETTINGS: &[Definition] = &[
    ("application_name", "", Text),
    ("array_nulls", "on", Fixed),
    ("backslash_quote", "safe_encoding", Fixed),
    ("block_size", "8192", Fixed),
    ("bytea_output", "hex", OneOf(&["hex", "escape"])),
    ("check_function_bodies", "on", Switch),
    ("client_encoding", "UTF8", Special),
    ("client_min_messages", "notice", OneOf(&MESSAGE_LEVELS)),
    ("data_directory_mode", "0700", Fixed),
    ("DateStyle", "ISO, MDY", Special),
    ("default_table_access_method", "heap", Fixed),
    ("default_tablespace", "", Fixed),
    ("default_text_search_config", "pg_catalog.english", Special),
    ("default_transaction_deferrable", "off", Switch),
    ("default_transaction_isolation", "read committed", OneOf(&ISOLATION_LEVELS)),
    ("default_transaction_read_only", "off", Switch),
    ("default_with_oids", "off", Fixed),
    ("extra_float_digits", "1", Integer(-15, 3)),
    ("gin_fuzzy_search_limit", "0", Fixed),
    ("idle_in_transaction_session_timeout", "0", Duration),
    ("idle_session_timeout", "0", Duration),
    ("in_hot_standby", "off", Fixed),
    ("integer_datetimes", "on", Fixed),
    ("IntervalStyle", "postgres", OneOf(&["postgres", "postgres_verbose", "sql_standard", "iso_8601"])),
    ("is_superuser", "on", Fixed),
    ("lc_collate", "C", Locale),
    ("lc_ctype", "C.UTF-8", Locale),
    ("lc_messages", "C", Locale),
    ("lc_monetary", "C", Locale),
    ("lc_numeric", "C", Locale),
    ("lc_time", "C", Locale),
    ("lock_timeout", "0", Duration),
    ("log_min_duration_statement", "1000", Duration),
    ("max_identifier_length", "63", Fixed),
    ("max_index_keys", "32", Fixed),
    ("max_prepared_transactions", "0", Fixed),
    ("max_replication_slots", "64", Fixed),
    ("max_wal_senders", "64", Fixed),
    ("password_encryption", "scram-sha-256", Fixed),
    ("pg_trgm.similarity_threshold", "0.3", Real(1.0)),
    ("pg_trgm.strict_word_similarity_threshold", "0.5", Real(1.0)),
    ("pg_trgm.word_similarity_threshold", "0.6", Real(1.0)),
    ("quote_all_identifiers", "off", Fixed),
    ("role", "none", Text),
    ("row_security", "on", Switch),
    ("search_path", "\"$user\", public", Text),
    ("server_encoding", "UTF8", Fixed),
    ("server_version", "15.18", Fixed),
    ("server_version_num", "150018", Fixed),
    ("session_authorization", "", Text),
    ("session_replication_role", "origin", OneOf(&["origin", "replica", "local"])),
    ("standard_conforming_strings", "on", Fixed),
    ("statement_timeout", "0", Duration),
    ("tcp_keepalives_count", "3", Keepalive),
    ("tcp_keepalives_idle", "30", Keepalive),
    ("tcp_keepalives_interval", "10", Keepalive),
    ("tcp_user_timeout", "0", Keepalive),
    ("temp_tablespaces", "", Fixed),
    ("TimeZone", "UTC", Special),
    ("track_counts", "on", Fixed),
    ("track_functions", "none", Fixed),
    ("trandb.as_of", "", Special),
    (advisor::MODE, "recommend", OneOf(&["off", "recommend", "on"])),
    (advisor::BUDGET, "1GB", Memory),
    (advisor::UNUSED_AFTER, "2592000000", Duration),
    ("trandb.disabled_rules", "", Special),
    (ONLINE_DDL, "off", Switch),
    ("trandb.restore_regions", "on", Switch),
    ("trandb.staleness", "0", Duration),
    ("trandb.strict_subscriber", "on", Switch),
    ("transaction_deferrable", "off", Switch),
    ("transaction_isolation", "read committed", OneOf(&ISOLATION_LEVELS)),
    ("transaction_read_only", "off", Switch),
    // The dumps of PostgreSQL 17 and later turn it off.
    ("transaction_timeout", "0", Fixed),
    ("transform_null_equals", "off", Fixed),
    ("wal_level", "logical", Fixed),
    ("wal_sender_timeout", "1min", Fixed),
];

/// These have no effect, like most in `listed.rs`. Every role may set them, to more values than in PostgreSQL.
pub(super) const LENIENT: &[Definition] = &[
    ("deadlock_timeout", "1000", Duration),
    ("effective_cache_size", "4GB", Memory),
    ("gin_pending_list_limit", "4MB", Memory),
    ("maintenance_work_mem", "64MB", Memory),
    ("synchronous_commit", "on", Text),
    ("temp_buffers", "8MB", Memory),
    ("work_mem", "4MB", Memory),
];

/// The settings that are defined here.
pub(super) fn own() -> impl Iterator<Item = &'static Definition> {
    SETTINGS.iter().chain(LENIENT)
}

/// These and the other settings of PostgreSQL, by their lower-case names.
pub(super) fn all() -> &'static BTreeMap<String, Definition> {
    static ALL: LazyLock<BTreeMap<String, Definition>> = LazyLock::new(|| {
        let others = listed::all().iter().map(|own| (own.name, &*own.default, Values::Listed(own)));
        others.chain(own().copied()).map(|definition| (definition.0.to_lowercase(), definition)).collect()
    });
    &ALL
}

pub(super) fn find(name: &str) -> Option<&'static Definition> {
    all().get(name).or_else(|| all().get(&name.to_lowercase()))
}

/// A Boolean setting as it is shown.
/// The kernel's limit.
fn keepalive_max(name: &str) -> f64 {
    match name {
        "tcp_keepalives_count" => 127.0,
        "tcp_user_timeout" => i32::MAX.into(),
        _ => i16::MAX.into(),
    }
}

pub(super) fn switch(value: &str) -> Option<&'static str> {
    from_text(value, Type::Bool).ok().map(|value| if value.is_true() { "on" } else { "off" })
}

fn same(left: &str, right: &str) -> bool {
    let plain = |text: &str| text.to_lowercase().replace(['-', ' ', '"'], "");
    plain(left) == plain(right)
}

/// A number with an optional unit, in the base unit.
fn quantity(text: &str, units: &[(&str, f64)]) -> Option<u64> {
    let number = text.trim().trim_end_matches(char::is_alphabetic);
    let unit = &text.trim()[number.len()..];
    let factor = if unit.is_empty() { 1.0 } else { units.iter().find(|(name, _)| *name == unit)?.1 };
    let value = (number.trim().parse::<f64>().ok()? * factor).round();
    (0.0..u64::MAX as f64).contains(&value).then_some(value as u64)
}

/// The units of times in milliseconds, and of sizes in kilobytes.
const TIME: [(&str, f64); 6] =
    [("us", 1e-3), ("ms", 1.0), ("s", 1e3), ("min", 6e4), ("h", 3.6e6), ("d", 8.64e7)];
const SIZE: [(&str, f64); 4] = [("B", 1.0 / 1024.0), ("kB", 1.0), ("MB", 1024.0), ("GB", 1024.0 * 1024.0)];

/// A time or a size in its base unit. The default stands in for a missing or invalid value.
pub(crate) fn quantity_of(name: &str, value: Option<&str>) -> u64 {
    let (_, default, values) = find(name).expect("the setting is defined");
    let parse = |text| quantity(text, if matches!(values, Memory) { &SIZE } else { &TIME });
    value.and_then(parse).or_else(|| parse(default)).expect("the default is a quantity")
}

impl Values {
    /// The text to store, or a hint about the valid values.
    pub(super) fn parse(self, name: &str, value: &str, default: &str) -> Result<String, String> {
        let parsed = match self {
            Self::Listed(listed) => return listed.parse(value),
            Keepalive => listed::named(name)
                .and_then(|listed| listed.number(value))
                .filter(|number| *number <= keepalive_max(name))
                .map(|number| if number == 0.0 { default.to_owned() } else { number.to_string() }),
            Text | Special => Some(value.to_owned()),
            Fixed => (same(value, default) || switch(value) == Some(default)).then(|| default.to_owned()),
            Locale => (value.is_empty() || trandb_sql_catalog::definitions::is_bytewise(value))
                .then(|| value.to_owned()),
            Switch => switch(value).map(str::to_owned),
            OneOf(names) => {
                names.iter().find(|name| name.eq_ignore_ascii_case(value)).map(|&name| name.to_owned())
            }
            Integer(min, max) => value
                .trim()
                .parse()
                .ok()
                .filter(|number| (min..=max).contains(number))
                .map(|number: i32| number.to_string()),
            Real(max) => value
                .trim()
                .parse()
                .ok()
                .filter(|number| (0.0..=max).contains(number))
                .map(|number: f64| number.to_string()),
            Duration => quantity(value, &TIME).map(|ms| ms.to_string()),
            Memory => quantity(value, &SIZE).map(|kb| match kb.trailing_zeros() {
                20.. => format!("{}GB", kb >> 20),
                10.. => format!("{}MB", kb >> 10),
                _ => format!("{kb}kB"),
            }),
        };
        parsed.ok_or_else(|| match self {
            Keepalive => format!("Specify a number from 0 to {}.", keepalive_max(name)),
            Text | Special | Fixed | Locale | Self::Listed(_) => format!("Only \"{default}\" is supported."),
            Switch => "Available values: on, off.".to_owned(),
            OneOf(names) => format!("Available values: {}.", names.join(", ")),
            Integer(min, max) => format!("Specify an integer from {min} to {max}."),
            Real(max) => format!("Specify a number from 0 to {max:?}."),
            Duration => "Valid units for this parameter are us, ms, s, min, h and d.".to_owned(),
            Memory => "Valid units for this parameter are B, kB, MB and GB.".to_owned(),
        })
    }
}
