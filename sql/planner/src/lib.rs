//! The SQL binder and optimizer.
//!
//! A module imports only those above it in this table. `sql/tests/engine/layers.rs` enforces that.
//!
//! | module | contents |
//! |---|---|
//! | `optimize` | rewrite rules and physical planning |
//! | `bind` | from syntax trees to logical plans |

#![allow(missing_docs, reason = "only the other layers of the engine import this crate")]

pub mod bind;
pub mod optimize;
