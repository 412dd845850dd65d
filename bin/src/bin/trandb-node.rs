//! The database's server. See `trandb-node --help`.

#[path = "../allocator.rs"]
mod allocator;

fn main() -> std::process::ExitCode {
    trandb::main(std::sync::Arc::new(allocator::JemallocMeter))
}
