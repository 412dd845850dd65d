//! `ANALYZE`, on request and after many changes, and `VACUUM`.

pub mod analyze;
pub(crate) mod modified_rows;
pub(crate) mod vacuum;
