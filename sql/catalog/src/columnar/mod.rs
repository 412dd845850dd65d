//! The formats of compressed chunks: batches of rows stored by column, and their keys. See `docs/internals/time-series.md`.

mod batch;
mod column;
mod keys;
mod stream;
#[cfg(test)]
mod tests;

pub use batch::{BATCH_ROWS_MAX, Batch};
pub use keys::{
    BatchKey, KeyRange, SeriesHash, batches_of, chunk_key, chunk_of_key, chunks_from, hash_of, series_of,
};
