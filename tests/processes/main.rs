//! Tests that start real processes, with one module for each feature.
//!
//! A test without `#[ignore]` runs in `cargo test`. For all others, the prefix of the reason names the step of `.ci/run` that
//! runs them: see docs/internals/testing.md.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "these tests are never simulated")]

mod backups;
mod cli;
mod cluster;
mod console;
mod differential;
mod drivers;
mod faults;
mod grpc;
mod harness;
mod histories;
mod kv;
mod monitoring;
mod operations;
mod security;
mod single_node;
mod sql;
mod transactions;
mod upgrades;
