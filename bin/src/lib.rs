//! The `trandb-node` process: its configuration, signals and exit codes.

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
