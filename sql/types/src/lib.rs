//! SQL types, values and errors.
//! The main types are [`data_types::Type`], [`value::Value`] and [`error::SqlError`]. Read `data_types/mod.rs` first.
//!
//! A module imports only those above it in this table. `sql/tests/engine/layers.rs` enforces that.
//!
//! | module | contents |
//! |---|---|
//! | `error` | errors and SQLSTATE codes |
//! | `budget` | the work budget of a statement |
//! | `parse` | the parser's entry points |
//! | `data_types` | types |
//! | `value` | values, with their text and binary formats |
//! | `hashing` | hash maps |
//! | `pgoutput` | the messages of logical replication |

#![allow(missing_docs, reason = "only the other layers of the engine import this crate")]

pub mod budget;
pub mod data_types;
pub mod error;
pub mod hashing;
pub mod parse;
pub mod pgoutput;
pub mod value;

/// The name of the default database.
pub const DATABASE: &str = "trandb";

/// The stack that a thread needs for the deepest statement that is accepted, in an unoptimized build. Only the part in use takes memory.
pub const STACK_BYTES: usize = 256 << 20;
