//! The options of every command.

use clap::{Args, ValueEnum};
use std::path::PathBuf;

/// The address of a local node with the default configuration.
pub(crate) const ADDR_DEFAULT: &str = "127.0.0.1:7400";

/// Options of every command.
#[derive(Args, Clone)]
pub(crate) struct Global {
    /// Comma-separated node addresses; the default port is 7400.
    #[arg(long, global = true, env = "TRANDB_ADDR", default_value = ADDR_DEFAULT, value_parser = addresses)]
    pub(crate) addr: String,
    /// Use TLS: directory with ca.pem and, if nodes require one, a client certificate (see
    /// `trandb cert create`).
    #[arg(long, global = true, env = "TRANDB_CERTS", value_name = "DIR")]
    pub(crate) tls_dir: Option<PathBuf>,
    /// Authenticate as this user, with the password from --password-file or the variable TRANDB_PASSWORD.
    #[arg(long = "user", global = true, env = "TRANDB_USER", value_name = "NAME")]
    pub(crate) login: Option<String>,
    /// File containing the password; a trailing newline is ignored.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// File containing a token to authenticate with instead of a user; defaults to the variable TRANDB_TOKEN.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// Output format.
    #[arg(long, short, global = true, value_enum, default_value = "table")]
    pub(crate) output: Format,
    /// Request timeout, including retries: 500ms, 2s, 1m.
    #[arg(long = "timeout", global = true, default_value = "10s", value_name = "TIME",
          value_parser = trandb_cluster::times::parse_ms)]
    pub(crate) timeout_ms: u64,
    /// The keyspace; `default` if omitted.
    #[arg(long, global = true, value_parser = keyspace)]
    pub(crate) keyspace: Option<String>,
    /// Set in the REPL, where every result, including a raw value, ends with a newline.
    #[arg(skip)]
    pub(crate) in_lines: bool,
}

/// Validates and normalizes a comma-separated list of node addresses.
pub(super) fn addresses(text: &str) -> Result<String, String> {
    let parse = |addr: &str| trandb_client::parse_address(addr.trim()).map_err(|error| error.message);
    Ok(text.split(',').map(parse).collect::<Result<Vec<_>, _>>()?.join(","))
}

/// Validates a keyspace name. The keyspace need not exist.
fn keyspace(name: &str) -> Result<String, String> {
    trandb_cluster::keyspace::check_name(name).map(|()| name.to_owned())
}

/// How results are printed.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Format {
    /// Human-readable text.
    Table,
    /// Machine-readable JSON.
    Json,
    /// CSV for spreadsheets; text that would be read as a formula is prefixed with an apostrophe.
    Csv,
}
