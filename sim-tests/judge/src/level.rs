//! Isolation levels and the anomalies that they forbid.

use std::fmt;
use std::str::FromStr;

/// The isolation level against which a history is checked.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// No uncommitted data is read (Adya's PL-2).
    ReadCommitted,
    /// Strong snapshot isolation: snapshot isolation in which a snapshot includes all earlier commits.
    Snapshot,
    /// Equivalent to some serial order of the transactions (PL-3).
    Serializable,
    /// Equivalent to a serial order that is consistent with real time (PL-SS). For single-key transactions, this is linearizability.
    #[default]
    StrictSerializable,
}

/// Anomalies that every level forbids, because no version order explains them.
const ALWAYS: [&str; 6] = ["duplicate", "garbage", "incompatible-order", "cyclic-versions", "G0", "G1a"];

impl Level {
    /// All levels, the weakest first.
    pub const ALL: [Self; 4] =
        [Self::ReadCommitted, Self::Snapshot, Self::Serializable, Self::StrictSerializable];

    /// The level's name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ReadCommitted => "read_committed",
            Self::Snapshot => "snapshot",
            Self::Serializable => "serializable",
            Self::StrictSerializable => "strict_serializable",
        }
    }

    /// Whether this level forbids the named anomaly.
    pub fn forbids(self, name: &str) -> bool {
        let (plain, realtime) = match name.strip_suffix("-realtime") {
            Some(plain) => (plain, true),
            None => (name, false),
        };
        if realtime && !matches!(self, Self::Snapshot | Self::StrictSerializable) {
            return false;
        }
        ALWAYS.contains(&plain)
            || match plain {
                "G1b" | "G1c" => true,
                "internal" | "lost-update" | "G-single" | "G-nonadjacent" => self != Self::ReadCommitted,
                "G2" => matches!(self, Self::Serializable | Self::StrictSerializable),
                "not-linearizable" => self == Self::StrictSerializable,
                _ => unreachable!("unknown anomaly {plain}"),
            }
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Level {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known = Self::ALL.into_iter().find(|level| level.name() == text);
        known.ok_or_else(|| format!("{text:?} is none of {}", Self::ALL.map(Self::name).join(", ")))
    }
}
