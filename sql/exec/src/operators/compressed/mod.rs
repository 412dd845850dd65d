//! Reads hypertables whose chunks may be compressed. At any timestamp, a row is either in its table's keyspace or in one batch.

mod batches;
mod ordered;
mod scan;
mod selection;
mod source;

pub use batches::{Batches, compressed_chunks};
pub(super) use scan::{CompressedScan, current_rows};
pub use selection::Selection;
