//! Changes of hypertables: whole chunks, and single rows that are compressed.
//!
//! A row keeps its key and its values when it moves into or out of a batch. Such moves bypass the `Writer`, so they fire no triggers and
//! invalidate no aggregates.

mod access;
mod pack;
mod plain;
mod task;
mod unique;
mod unpack;
mod views;

pub(super) use access::ChunkedTable;
pub use plain::list_chunks;
pub use task::{Operation, Task};
pub use views::require_all_rows;
pub(crate) use views::view_rows;
