//! The SQL binder and optimizer.
//! [`bind::Binder`] turns a syntax tree into a logical plan, and [`optimize::Optimizer`] rewrites it. Read `bind/mod.rs` first.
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
