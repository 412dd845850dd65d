//! The `trandb-node` process: its configuration, signals and exit codes.
//!
//! [`node::run()`] sets up the process and drives a [`node::Service`] until it stops. [`node::serve()`] starts the real service,
//! a [`node::Node`], through `trandb_server`. Read `node/mod.rs` first.
//!
//! The package also builds `trandb`, the command-line client, whose code is in `trandb_cli`.

mod build;
#[cfg(target_os = "linux")]
mod huge_pages;
pub mod node;
mod pressure;

use std::process::ExitCode;
use std::sync::Arc;
use trandb_runtime::memory::Meter;

/// Runs the server.
pub fn main(meter: Arc<dyn Meter>) -> ExitCode {
    let meter = pressure::meter(meter);
    node::run(|launch| node::serve(launch, meter.clone()))
}
