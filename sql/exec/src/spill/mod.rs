//! The forms in which data continues in a temporary file: blocks of rows, and sorted runs of keys.

mod row_file;
pub(crate) mod sorted_runs;

pub use row_file::RowFile;
pub(crate) use row_file::unpack_rows;
