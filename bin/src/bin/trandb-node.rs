//! The database's server. See `trandb-node --help`.

fn main() -> std::process::ExitCode {
    trandb::main()
}
