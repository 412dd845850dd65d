//! All settings of PostgreSQL, from `postgres.tsv`. Those that `definitions.rs` lacks have no effect, or only describe the server.

use super::definitions::switch;
use std::sync::LazyLock;

/// The values that describe TranDB better than PostgreSQL's defaults do. The node adds those of its configuration.
const VALUES: &str = "authentication_timeout=30s data_checksums=on jit=off jit_provider= krb_server_keyfile= log_checkpoints=off \
    log_timezone=UTC max_connections=10000 shared_preload_libraries=pg_stat_statements ssl_cert_file= ssl_ciphers= ssl_ecdh_curve= \
    ssl_key_file= ssl_library=rustls stats_fetch_consistency=none timezone_abbreviations=Default unix_socket_directories= \
    update_process_title=off wal_buffers=4MB";

/// Another value would change what a client sees, or what is logged. So it is refused.
const UNCHANGEABLE: &str = "allow_in_place_tablespaces allow_system_table_mods debug_print_parse debug_print_plan \
    debug_print_rewritten exit_on_error ignore_checksum_failure lo_compat_privileges local_preload_libraries log_duration \
    log_executor_stats log_lock_waits log_min_duration_sample log_parameter_max_length_on_error log_parser_stats \
    log_planner_stats log_replication_commands log_statement log_statement_stats log_temp_files log_transaction_sample_rate \
    session_preload_libraries stats_fetch_consistency temp_file_limit timezone_abbreviations track_activities zero_damaged_pages";

/// The units of times in microseconds, and of sizes in bytes, the largest first.
const TIMES: &[(&str, f64)] =
    &[("d", 8.64e10), ("h", 3.6e9), ("min", 6e7), ("s", 1e6), ("ms", 1e3), ("us", 1.0)];
const SIZES: &[(&str, f64)] =
    &[("TB", 1_099_511_627_776.0), ("GB", 1_073_741_824.0), ("MB", 1_048_576.0), ("kB", 1024.0), ("B", 1.0)];

/// A setting, with the columns of `pg_settings`. Those that it lacks are empty.
#[derive(Debug)]
pub(super) struct Listed {
    pub(super) name: &'static str,
    pub(super) context: &'static str,
    pub(super) vartype: &'static str,
    pub(super) unit: &'static str,
    pub(super) limits: [&'static str; 2],
    pub(super) labels: Vec<&'static str>,
    pub(super) category: &'static str,
    /// Only superusers and `pg_read_all_settings` may read it.
    pub(super) is_restricted: bool,
    /// As `SHOW` displays it.
    pub(super) default: String,
}

pub(super) fn all() -> &'static [Listed] {
    static ALL: LazyLock<Vec<Listed>> = LazyLock::new(|| {
        include_str!("postgres.tsv")
            .lines()
            .filter(|line| !line.starts_with('#'))
            .map(Listed::of_line)
            .collect()
    });
    &ALL
}

/// `name` is in lower case, by which the file is sorted.
pub(super) fn named(name: &str) -> Option<&'static Listed> {
    let lower = |own: &Listed| own.name.bytes().map(|letter| letter.to_ascii_lowercase()).cmp(name.bytes());
    all().binary_search_by(lower).ok().map(|at| &all()[at])
}

impl Listed {
    fn of_line(line: &'static str) -> Self {
        let fields: Vec<&str> = line.split('\t').collect();
        let [name, context, vartype, unit, default, min, max, labels, readers, category] = fields[..] else {
            panic!("postgres.tsv has an invalid line: {line}");
        };
        let listed = Self {
            name,
            context,
            vartype,
            unit,
            limits: [min, max],
            labels: labels.split_terminator(',').collect(),
            category,
            is_restricted: readers == "restricted",
            default: String::new(),
        };
        let own = VALUES.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
        let shown = || listed.stored_form(default).unwrap_or_else(|| default.to_owned());
        Self { default: own.map_or_else(shown, str::to_owned), ..listed }
    }

    /// Whether a session can change it.
    pub(super) fn is_settable(&self) -> bool {
        matches!(self.context, "user" | "superuser")
    }

    pub(super) fn is_unchangeable(&self) -> bool {
        UNCHANGEABLE.split(' ').any(|name| name == self.name)
    }

    /// The units that it accepts, and the size of its own.
    fn units(&self) -> (&'static [(&'static str, f64)], f64) {
        let (unit, count) = self.unit.strip_prefix('8').map_or((self.unit, 1.0), |unit| (unit, 8.0));
        let find =
            |units: &'static [(&str, f64)]| Some((units, count * units.iter().find(|own| own.0 == unit)?.1));
        find(TIMES).or_else(|| find(SIZES)).unwrap_or((&[], 1.0))
    }

    /// A valid number in its own unit.
    pub(super) fn number(&self, text: &str) -> Option<f64> {
        let ((units, own), text) = (self.units(), text.trim());
        let digits = text.trim_end_matches(char::is_alphabetic);
        let factor = match &text[digits.len()..] {
            "" => 1.0,
            unit => units.iter().find(|(name, _)| *name == unit)?.1 / own,
        };
        let number = digits.trim().parse::<f64>().ok()? * factor;
        let number = if self.vartype == "integer" { number.round_ties_even() } else { number };
        let [min, max] = self.limits.map(|limit| limit.parse::<f64>().ok());
        (min?..=max?).contains(&number).then_some(number + 0.0)
    }

    /// A number with the largest unit that divides it.
    fn shown_number(&self, number: f64) -> String {
        let (units, own) = self.units();
        match units.iter().find(|(_, size)| number > 0.0 && (number * own / size).fract() == 0.0) {
            Some((unit, size)) => format!("{}{unit}", number * own / size),
            None => number.to_string(),
        }
    }

    fn stored_form(&self, value: &str) -> Option<String> {
        let label = |value: &str| self.labels.iter().find(|label| label.eq_ignore_ascii_case(value)).copied();
        match self.vartype {
            "bool" => switch(value).map(str::to_owned),
            "enum" => label(value).or_else(|| label(switch(value)?)).map(str::to_owned),
            "string" => Some(value.to_owned()),
            _ => self.number(value).map(|number| self.shown_number(number)),
        }
    }

    /// The text to store, or a hint about the valid values.
    pub(super) fn parse(&self, value: &str) -> Result<String, String> {
        match self.stored_form(value) {
            Some(stored) if stored == self.default || !self.is_unchangeable() => Ok(stored),
            _ if self.is_unchangeable() => Err(format!("Only \"{}\" is supported.", self.default)),
            _ => Err(match self.vartype {
                "bool" => "Available values: on, off.".to_owned(),
                "enum" => format!("Available values: {}.", self.labels.join(", ")),
                _ => format!("Specify a number from {} to {}.", self.limits[0], self.limits[1]),
            }),
        }
    }
}
