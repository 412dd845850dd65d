//! The index advisor's observations and decisions. Nothing here reads a clock or makes a request.
//!
//! ```text
//! sessions ─▶ Workload of a node ─▶ Report ─merge─▶ recommendations ─▶ next action ─▶ session::jobs::advisor
//! ```
//!
//! See `docs/internals/automatic-indexes.md`.

mod decide;
mod hypothetical;
mod recommend;
mod report;
mod settings;
#[cfg(test)]
mod tests;
mod workload;

pub use decide::{Action, Situation};
pub use hypothetical::{Hypothetical, Hypotheticals};
pub use recommend::{Candidate, estimated_bytes, is_eligible, is_indexable, recommend};
pub use report::{Analysis, Label, Report, Write};
pub use settings::{BUDGET, MODE, Mode, Settings, UNUSED_AFTER, is_setting};
pub use workload::Workload;

/// Times are in microseconds.
pub const SECOND: i64 = 1_000_000;
const HOUR: i64 = 3600 * SECOND;
