//! Nodes that crash, lose power or run under faults for a long time.

mod chaos;
mod crashes;
pub(crate) mod power_cuts;
mod recovery;
