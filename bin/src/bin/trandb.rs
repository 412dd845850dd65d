//! The command-line client. See `trandb --help`.

fn main() -> std::process::ExitCode {
    trandb_cli::main(concat!(env!("CARGO_PKG_VERSION"), " (", env!("TRANDB_COMMIT"), ")"))
}
