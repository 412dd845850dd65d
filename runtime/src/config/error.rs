//! Configuration errors. Each message names the key and where it was set.

use super::rules::Violation;
use std::io;
use std::path::PathBuf;

/// Exit code of a program that refuses its configuration (sysexits `EX_CONFIG`).
pub const EX_CONFIG: u8 = 78;

/// The reason why a configuration is rejected.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file, or a secret's file, cannot be read.
    #[error("cannot read {what} {path}: {error}", path = path.display())]
    Unreadable {
        /// `configuration file` or `secret file`.
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        error: io::Error,
    },
    /// The file is not valid TOML, or has an unknown key or an invalid value.
    #[error("{file}:{line}: {key}{separator}{message}", separator = if key.is_empty() { "" } else { ": " })]
    File {
        /// The file.
        file: String,
        /// The line number, starting at 1.
        line: usize,
        /// The dotted key. Empty if the text is not valid TOML.
        key: String,
        /// A description of the problem.
        message: String,
    },
    /// A variable or flag names an unknown key, or has an invalid value.
    #[error("{origin}: {key}: {message}")]
    Setting {
        /// The variable or flag.
        origin: String,
        /// The dotted key.
        key: String,
        /// A description of the problem.
        message: String,
    },
    /// A variable would have no effect, although its name closely resembles that of a key.
    #[error("{variable} has no effect: {key} is {right}, with two underscores after the section")]
    Misspelt {
        /// The variable.
        variable: String,
        /// The dotted key that was probably intended.
        key: String,
        /// The correct name of the variable.
        right: String,
    },
    /// A validation rule is violated.
    #[error(transparent)]
    Violation(#[from] Violation),
}
