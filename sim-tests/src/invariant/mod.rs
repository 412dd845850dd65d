//! Invariants that hold for every run regardless of its workloads, one per file. They cover the internal state of nodes, and all writes
//! together. [`crate::liveness`] checks that replicas are identical.

mod alarms;
mod bounds;
mod entries;
mod leaders;
mod memory;
mod panics;
mod timestamps;

pub use panics::watch as watch_panics;

use crate::coverage::Coverage;
use crate::entries::Entries;
use crate::history::History;
use crate::observe::Observer;
use crate::plan::Plan;

/// The data of a finished run that the invariants check.
pub struct Evidence<'a> {
    /// The run's plan.
    pub plan: &'a Plan,
    /// The requests and responses of clients.
    pub history: &'a History,
    /// The logs of nodes.
    pub observer: &'a Observer,
    /// The entries that replicas appended and applied.
    pub entries: &'a Entries,
    /// The metrics of nodes.
    pub coverage: &'a Coverage,
}

/// Checks one invariant and returns its violations.
type Invariant = fn(&Evidence<'_>) -> Vec<String>;

/// All invariants.
const INVARIANTS: &[Invariant] = &[
    leaders::violations,
    entries::violations,
    timestamps::violations,
    bounds::violations,
    memory::violations,
    alarms::violations,
    panics::violations,
];

/// Returns the violations of all invariants.
pub fn violations(evidence: &Evidence<'_>) -> Vec<String> {
    INVARIANTS.iter().flat_map(|invariant| invariant(evidence)).collect()
}
