//! Changes of hypertables: whole chunks, and single rows that are compressed.
//!
//! A row keeps its key and its values when it moves into or out of a batch. Such moves bypass the `Writer`, so they fire no triggers and
//! invalidate no aggregates.

mod pack;
mod plain;
mod task;
mod unique;
mod unpack;
mod views;

pub(crate) use plain::list_chunks;
pub(crate) use task::{Operation, Task};
pub(super) use unique::{NewKeys, check_new_keys, compressed_conflict, note_new_keys};
pub(super) use unpack::{lock_row, lock_rows};
pub(crate) use views::{require_all_rows, view_rows};
