//! Checks recorded histories of client requests and responses for isolation anomalies.
//!
//! The crate is independent of TranDB. A [`Recorder`] builds a [`History`], whose format `history.rs` describes; read that module first.
//! [`anomalies`] lists the anomalies of a history, and [`judge`] only those that a [`Level`] forbids. The check has three steps:
//!
//! 1. Check each read for values that were never written, were written by an aborted transaction, or are intermediate.
//! 2. Infer the version order of each key, as far as the reads determine it.
//! 3. Build the dependency graph of the transactions. Each cycle is an anomaly, classified by the kinds of its edges.
//!
//! Based on A. Adya, "Weak Consistency" (1999), and K. Kingsbury, P. Alvaro, "Elle: Inferring Isolation Anomalies from Experimental
//! Observations" (VLDB 2020). Histories use Elle's file format.

#![warn(missing_docs)]

mod cycles;
mod graph;
mod history;
mod level;
mod lists;
mod read_anomalies;
mod recorder;
mod registers;
mod transactions;
mod versions;

pub use history::{Event, History, Kind, Malformed, Micro, Seen};
pub use level::Level;
pub use lists::{Lists, list_from_value, list_to_value};
pub use recorder::Recorder;

use std::fmt;

/// An anomaly found in a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Anomaly {
    /// Its name in the literature, such as `G0`, `G1a`, `G-single` or `lost-update`. The suffix `-realtime` means that it depends on
    /// real-time order.
    pub name: &'static str,
    /// The transactions involved, and an explanation.
    pub message: String,
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.name, self.message)
    }
}

/// Returns the anomalies of a history, with one example per kind of cycle, regardless of isolation level. A cycle is omitted if it adds
/// nothing to a more severe one.
///
/// Blind writes to registers leave the version order partly unknown, so such a history may contain undetectable anomalies. Detection is
/// complete for lists that are all read at the end, and for registers that are read before they are written.
pub fn anomalies(history: &History) -> Vec<Anomaly> {
    let run = transactions::Run::of(history);
    let mut found = read_anomalies::anomalies(&run);
    found.extend(registers::anomalies(&run));
    let (edges, of_versions) = versions::edges(&run);
    found.extend(of_versions);
    found.extend(cycles::anomalies(&run, edges));
    found
}

/// Returns the anomalies that `level` forbids. The result is empty if no violation is detectable.
pub fn judge(history: &History, level: Level) -> Vec<Anomaly> {
    anomalies(history).into_iter().filter(|anomaly| level.forbids(anomaly.name)).collect()
}
