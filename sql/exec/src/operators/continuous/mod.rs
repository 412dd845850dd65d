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

pub(super) use changes::Invalidation;
pub use materialize::materialize;
pub use ranges::{ALL_TIME, Times};
pub use state::{LockedState, State, dumped_state, has_records};
pub(crate) use state::{freeze, watermark};
