//! Decodes the transactions from before a database's change log, by reconstructing their net changes from the committed rows.
//!
//! ```text
//! stored versions ──writes──▶ old and new rows ──image──▶ images ──order──▶ changes ──output──▶ messages
//! ```

mod image;
mod order;
mod output;
mod records;
mod schema_change;
mod send;
mod sources;
mod writes;
