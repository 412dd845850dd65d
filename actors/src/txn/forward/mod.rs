//! Runs an autocommit statement or a batch on the node that leads its partitions.
//!
//! ```text
//! origin ── Forward(transaction ID, work) ──▶ leader runs it
//!        ◀─ Progress ───────────────────────  while it is slow; the answer may cancel it
//!        ◀─ Progress(result) ───────────────  before the commit, unless the log entry carries the result
//!        ◀─ reply ──────────────────────────
//! ```
//!
//! The origin chooses the transaction ID, and the leader commits nothing else. After a lost reply the origin inquires at the partitions.
//! That either finds the commit, whose result is retained or was delivered, or makes a commit impossible. The origin then runs the work itself.

mod batch;
mod leader;
mod origin;

pub(crate) use batch::only_writes;
pub(crate) use leader::serve;

use crate::kv::handles;
use std::time::Duration;

/// The interval of a leader's progress reports, and so the delay of a cancellation.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
handles! {
    /// Sends work to the leader of its partitions.
    Forwarder;
}
