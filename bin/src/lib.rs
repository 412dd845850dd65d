//! The `trandb-node` process: its allocator, signals and exit codes.

mod allocator;
mod build;
pub mod node;

use std::process::ExitCode;
use std::sync::Arc;

/// Runs the server.
pub fn main() -> ExitCode {
    node::run(|launch| node::serve(launch, Arc::new(allocator::JemallocMeter)))
}
