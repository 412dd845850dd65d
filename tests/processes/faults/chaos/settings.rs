//! The settings of a run, from environment variables.

use std::path::PathBuf;
use std::str::FromStr;

/// A number from the environment.
///
/// # Panics
/// If the variable is set but invalid: a run with other bounds than the requested ones would be misleading.
pub(crate) fn number<T: FromStr>(variable: &str, default: T) -> T {
    match std::env::var(variable) {
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{variable}: {text:?} is no number in range")),
        Err(_) => default,
    }
}

/// The seed of all random choices in this run.
pub(crate) fn seed() -> u64 {
    let seed = number("TRANDB_CHAOS_SEED", rand::random());
    println!("TRANDB_CHAOS_SEED={seed}");
    seed
}

/// How many clients write at the same time.
pub(crate) fn clients() -> usize {
    number("TRANDB_CHAOS_CLIENTS", 64)
}

/// How long steady load is measured.
pub(crate) fn seconds() -> u64 {
    number("TRANDB_CHAOS_SECONDS", 20)
}

/// Whether a figure over its limit is only printed.
pub(crate) fn is_lenient() -> bool {
    std::env::var_os("TRANDB_CHAOS_LENIENT").is_some_and(|value| !value.is_empty())
}

/// The path of the node binary, for the heading of a run.
pub(crate) fn programs() -> PathBuf {
    match std::env::var_os("TRANDB_BIN_DIR") {
        Some(directory) => PathBuf::from(directory).join("trandb-node"),
        None => PathBuf::from(env!("CARGO_BIN_EXE_trandb-node")),
    }
}
