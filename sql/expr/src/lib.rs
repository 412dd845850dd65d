//! SQL functions, expressions and plans, and their evaluation without a transaction.
//! The main types are [`plan::Plan`], [`plan::Expr`] and [`pushdown::Fragment`]. Read `plan/mod.rs` first.
//!
//! A module imports only those above it in this table. `sql/tests/engine/layers.rs` enforces that.
//!
//! | module | contents |
//! |---|---|
//! | `functions` | functions, operators and casts |
//! | `plan` | plans and expressions as data |
//! | `eval` | evaluation for one row |
//! | `vectorized` | evaluation for a batch of rows |
//! | `pushdown` | plan fragments that run at the partition leaders |

#![allow(missing_docs, reason = "only the other layers of the engine import this crate")]

pub mod eval;
pub mod functions;
pub mod plan;
pub mod pushdown;
mod vectorized;
