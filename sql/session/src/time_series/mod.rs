//! Hypertables and continuous aggregates. Their scheduled policies are in `jobs/`.

pub mod continuous;
pub mod hypertables;
