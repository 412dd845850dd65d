//! The error message and exit code of a failed command.

use std::io;
use std::process::ExitCode;

/// The command line was wrong.
pub(crate) const USAGE: u8 = 2;
/// The command ran with a negative result, such as a missing key or replicas that differ.
pub(crate) const FAILED: u8 = 1;
/// An input file is malformed.
pub(crate) const CORRUPT: u8 = 65;
/// The cluster is unreachable or unavailable.
pub(crate) const UNAVAILABLE: u8 = 69;
/// Reading or writing failed on this machine.
pub(crate) const IO: u8 = 74;

/// The program was interrupted by a signal.
pub(crate) const INTERRUPTED: u8 = 130;

/// A message for stderr and an exit code. Exit code zero marks a notice rather than an error.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) message: String,
    pub(crate) exit: u8,
    /// The SQLSTATE, if an SQL server has reported the error.
    pub(crate) sqlstate: Option<String>,
}

impl Failure {
    pub(crate) fn new(exit: u8, message: impl Into<String>) -> Self {
        Self { message: message.into(), exit, sqlstate: None }
    }

    /// Prints the message to stderr, and returns the exit code.
    pub(crate) fn report(&self) -> ExitCode {
        self.print();
        ExitCode::from(self.exit)
    }

    /// Prints a failure that does not end the program.
    pub(crate) fn print(&self) {
        if !self.message.is_empty() {
            eprintln!("trandb: {}", self.message);
        }
    }
}

impl From<trandb_client::Error> for Failure {
    fn from(error: trandb_client::Error) -> Self {
        Self::new(error.code.row().exit, error.to_string())
    }
}

impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        // The reader closed the pipe early, as `head` does. This is not an error, so nothing is printed.
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self::new(0, "");
        }
        Self::new(IO, error.to_string())
    }
}
