//! Cluster settings. The system group stores them, so a change reaches every node without a restart.

use crate::times::parse_ms;
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

const DAY_MS: u64 = 24 * 60 * 60_000;

/// The kinds of SQL jobs that can wait for the maintenance window. Their positions are stored.
const DEFERRABLE: &[&str] =
    &["analyze", "auto_index", "compression", "orphan_cleanup", "refresh", "retention"];

/// Changes of settings that are remembered for backups. The settings of a moment before the oldest one cannot be restored.
const CHANGES_MAX: usize = 256;

#[derive(Debug, Clone, Copy)]
enum Kind {
    Flag,
    /// One of these words, stored as its position.
    Choice(&'static [&'static str]),
    /// Any of these words, stored as one bit for each position.
    List(&'static [&'static str]),
    /// Each of these three has a minimum and a maximum.
    Count(u64, u64),
    Bytes(u64, u64),
    Millis(u64, u64),
    /// Zero means always.
    Window,
}

/// The text of sizes and of maintenance windows. `runtime` provides it, because windows need the time zone database.
#[derive(Debug, Clone, Copy)]
pub struct Notation {
    /// Returns bytes.
    pub parse_size: fn(&str) -> Option<u64>,
    /// Parses a maintenance window. The error says what is expected.
    pub parse_window: fn(&str) -> Result<u64, &'static str>,
    /// The inverse of `parse_window`.
    pub format_window: fn(u64) -> String,
}

/// The definition of a setting. Every value is stored as a number.
#[derive(Debug, Clone, Copy)]
pub struct Setting {
    /// The setting's name.
    pub name: &'static str,
    kind: Kind,
    /// The value that applies unless the setting is set.
    pub default: u64,
    /// A human-readable description.
    pub about: &'static str,
}

macro_rules! settings {
    ($($constant:ident $name:literal, $kind:expr, $default:expr, $about:literal;)*) => {
        $(#[doc = $about] pub const $constant: Setting = Setting { name: $name, kind: $kind, default: $default, about: $about };)*

        /// All settings, by name.
        pub const ALL: &[Setting] = &[$($constant),*];
    };
}

settings! {
    BACKUP_RATE "backup.read_rate", Kind::Bytes(1 << 16, 1 << 40), 128 << 20, "bytes per second that a backup reads";
    BALANCE "balance.enabled", Kind::Flag, 1, "move replicas to even out the nodes";
    MOVES_MAX "balance.moves_max", Kind::Count(1, 64), 2, "replicas that a node receives at a time, except for repairs";
    FEEDS "feature.change_feeds", Kind::Flag, 1, "serve change feeds";
    FOLLOWER_READS "feature.follower_reads", Kind::Flag, 1, "if off, leaders serve all follower reads";
    FORWARDING "feature.forwarding", Kind::Flag, 1, "run autocommit statements and batches at their leader";
    DEFER "maintenance.defer", Kind::List(DEFERRABLE), 0, "SQL jobs that also wait for the maintenance window";
    WINDOW "maintenance.window", Kind::Window, 0, "days and hours for balancing, splits and merges";
    MERGE "merge.enabled", Kind::Flag, 1, "undo automatic splits that are no longer needed";
    MERGE_AFTER "merge.idle_after", Kind::Millis(1000, 30 * DAY_MS), 300_000, "age of a partition before it can be merged";
    DEAD_AFTER "node.dead_after", Kind::Millis(1000, 365 * DAY_MS), 600_000, "downtime after which replicas are replaced";
    PLACEMENT "placement.mode", Kind::Choice(&["auto", "colocate", "spread"]), PLACEMENT_AUTO, "of new SQL databases and of leaders";
    SLOT_TIMEOUT "replication.idle_slot_timeout", Kind::Millis(1000, 365 * DAY_MS), DAY_MS, "time after which an unused replication slot expires";
    RESTORE_REGIONS "restore.regions", Kind::Flag, 1, "if off, a restore may store data outside the regions of its policy";
    COPY_RATE "split.copy_rate", Kind::Bytes(1 << 16, 1 << 40), 32 << 20, "bytes per second that a split or merge copies, of data that it cannot share";
    SPLIT "split.enabled", Kind::Flag, 1, "split by size, load and node count";
    RETIRED_KEEP "split.keep_outcomes", Kind::Millis(180_000, DAY_MS), DAY_MS, "lifetime of a retired partition";
    SPLIT_RATE "split.requests_per_second", Kind::Count(10, 1 << 32), 2500, "load above which a hot partition splits";
    SPLIT_BYTES "split.size", Kind::Bytes(1 << 16, 1 << 40), 512 << 20, "live data above which a partition splits";
}

/// The value of [`PLACEMENT`] that colocates unless the cluster was started with a number of partitions.
pub const PLACEMENT_AUTO: u64 = 0;

/// The value of [`PLACEMENT`] that colocates regardless.
pub const PLACEMENT_COLOCATE: u64 = 1;

/// The setting of that name.
///
/// # Errors
/// A sentence that lists the names.
pub fn find(name: &str) -> Result<Setting, String> {
    ALL.iter().copied().find(|setting| setting.name == name).ok_or_else(|| {
        let names: Vec<&str> = ALL.iter().map(|setting| setting.name).collect();
        format!("there is no setting {name:.64}; there are {}", names.join(", "))
    })
}

fn listed(words: &[&'static str], value: u64) -> Vec<&'static str> {
    words.iter().enumerate().filter(|(nth, _)| value & (1 << nth) != 0).map(|(_, word)| *word).collect()
}

/// A number in the largest unit that divides it.
fn in_units(value: u64, units: &[(u64, &str)]) -> String {
    let (size, name) = units.iter().find(|(size, _)| value.is_multiple_of(*size)).unwrap_or(&(1, ""));
    format!("{}{name}", value / size)
}

impl Setting {
    /// Parses and validates a value.
    ///
    /// # Errors
    /// A sentence that says what is expected.
    pub fn parse(&self, text: &str, notation: &Notation) -> Result<u64, String> {
        let within = |value: Option<u64>, min: u64, max: u64| {
            (
                value.filter(|value| (min..=max).contains(value)),
                format!("{} to {}", self.format(min, notation), self.format(max, notation)),
            )
        };
        let (value, expected) = match self.kind {
            Kind::Flag => (
                ["off", "on", "false", "true"]
                    .iter()
                    .position(|word| *word == text)
                    .map(|nth| nth as u64 % 2),
                "on or off".to_owned(),
            ),
            Kind::Choice(words) => {
                (words.iter().position(|word| *word == text).map(|nth| nth as u64), words.join(" or "))
            }
            Kind::List(words) => {
                let bit =
                    |item: &str| words.iter().position(|word| *word == item.trim()).map(|nth| 1_u64 << nth);
                let value = text.split(',').try_fold(0, |bits, item| Some(bits | bit(item)?));
                (value.or((text == "none").then_some(0)), format!("none, or any of {}", words.join(",")))
            }
            Kind::Count(min, max) => within(text.parse().ok(), min, max),
            Kind::Bytes(min, max) => {
                let (value, range) = within((notation.parse_size)(text), min, max);
                (value, format!("{range}, in KiB, MiB or GiB"))
            }
            Kind::Millis(min, max) => within(parse_ms(text).ok(), min, max),
            Kind::Window => {
                let parsed = (notation.parse_window)(text);
                (parsed.ok(), parsed.err().unwrap_or_default().to_owned())
            }
        };
        value.ok_or_else(|| format!("invalid value {text:.64?} for {}: expected {expected}", self.name))
    }

    /// A value as [`Self::parse`] accepts it.
    pub fn format(&self, value: u64, notation: &Notation) -> String {
        match self.kind {
            Kind::Flag => if value == 0 { "off" } else { "on" }.to_owned(),
            Kind::Choice(words) => {
                words.get(value as usize).map_or_else(|| value.to_string(), ToString::to_string)
            }
            Kind::List(_) if value == 0 => "none".to_owned(),
            Kind::List(words) => listed(words, value).join(","),
            Kind::Count(..) => value.to_string(),
            Kind::Bytes(..) => in_units(value, &[(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")]),
            Kind::Millis(..) => {
                in_units(value, &[(DAY_MS, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s"), (1, "ms")])
            }
            Kind::Window => (notation.format_window)(value),
        }
    }
}

/// The settings that are set, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Settings(pub BTreeMap<String, u64>);

impl Settings {
    /// The value of a setting.
    pub fn get(&self, setting: Setting) -> u64 {
        self.0.get(setting.name).copied().unwrap_or(setting.default)
    }

    /// Sets or resets a setting, and returns the value that was set before.
    #[doc(hidden)]
    pub fn set(&mut self, name: &str, value: Option<u64>) -> Option<u64> {
        match value {
            Some(value) => self.0.insert(name.to_owned(), value),
            None => self.0.remove(name),
        }
    }

    /// The value of a setting, if an operator has set it.
    pub fn explicit(&self, setting: Setting) -> Option<u64> {
        self.0.get(setting.name).copied()
    }

    /// The value of a flag.
    pub fn is_on(&self, setting: Setting) -> bool {
        self.get(setting) != 0
    }

    /// Whether the value of a list includes a word.
    pub fn lists(&self, setting: Setting, word: &str) -> bool {
        matches!(setting.kind, Kind::List(words) if listed(words, self.get(setting)).contains(&word))
    }
}

/// Recent changes of settings, oldest first: the time, the setting's name, and the value that was set before.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SettingChanges(VecDeque<(Timestamp, String, Option<u64>)>);

impl SettingChanges {
    #[doc(hidden)]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[doc(hidden)]
    pub fn push(&mut self, at: Timestamp, name: String, previous: Option<u64>) {
        if self.0.len() >= CHANGES_MAX {
            self.0.pop_front();
        }
        self.0.push_back((at, name, previous));
    }

    /// The history from `since` on of settings that these changes have led to.
    pub fn history(&self, current: &Settings, since: Timestamp) -> SettingsHistory {
        let changes = self.0.iter().filter(|(at, ..)| *at > since).cloned().collect();
        SettingsHistory { last: current.clone(), changes: Self(changes) }
    }
}

/// The settings during a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingsHistory {
    last: Settings,
    changes: SettingChanges,
}

impl SettingsHistory {
    /// The settings at a moment of the period. None if changes after it may have been forgotten.
    pub fn at(&self, moment: Timestamp) -> Option<Settings> {
        if self.changes.0.len() >= CHANGES_MAX && self.changes.0.iter().all(|(at, ..)| *at > moment) {
            return None;
        }

        let mut settings = self.last.clone();
        for (_, name, previous) in self.changes.0.iter().rev().take_while(|(at, ..)| *at > moment) {
            settings.set(name, *previous);
        }
        Some(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_before_a_forgotten_change_are_unknown() {
        let (setting, mut changes) = (ALL[0], SettingChanges::default());
        for nth in 1..=CHANGES_MAX as u64 + 10 {
            changes.push(Timestamp(nth), setting.name.to_owned(), Some(nth));
        }

        let history = changes.history(&Settings::default(), Timestamp(0));
        assert_eq!(history.at(Timestamp(5)), None);
        assert_eq!(history.at(Timestamp(20)).map(|settings| settings.get(setting)), Some(21));
    }
}
