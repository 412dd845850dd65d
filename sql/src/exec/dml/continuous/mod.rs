//! The storage of continuous aggregates.
//!
//! ```text
//! a statement's rows ─▶ one log record ─▶ the state's invalid ranges ─▶ recomputed buckets
//!        (`changes`)          (`state`)                  (`materialize`)
//! ```
//!
//! Each arrow is one transaction, so a committed change is always in one of these places.

mod changes;
mod materialize;
mod ranges;
mod state;

pub(super) use changes::{ChangedTimes, follow_catalog, log_changes, note_deleted, note_row};
pub(crate) use materialize::materialize;
pub(crate) use ranges::{ALL_TIME, Times};
pub(crate) use state::{LockedState, freeze, has_records, watermark};
