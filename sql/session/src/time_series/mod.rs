//! Hypertables and continuous aggregates. Their scheduled policies are in `jobs/`.

pub(crate) mod continuous;
pub(crate) mod hypertables;
