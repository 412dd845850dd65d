//! Makes the lines of a command file from `begin` to `commit` take effect together or not at all.
//!
//! Nobody reads an error before the next line runs. So after a failure, also one of `begin` itself, the remaining lines of the block are
//! refused, and its `commit` aborts.

use super::super::failure::{FAILED, Failure, USAGE};
use super::super::online::Online;
use super::grammar::LineCommand;
use super::session::{Session, Turn};
use std::io::Write;
use std::process::ExitCode;

/// A line that is not a command.
pub(super) struct Invalid {
    pub(super) reason: String,
    /// The line resembles `begin`, so the following lines must not run outside a transaction.
    pub(super) may_mean_begin: bool,
}

/// The state of the current block.
#[derive(Default)]
pub(super) struct Block {
    /// The block's first line that failed.
    failed_line: Option<u64>,
}

impl Block {
    /// Whether lines are outside any block.
    pub(super) fn is_closed(&self, session: &Session) -> bool {
        self.failed_line.is_none() && session.txn.is_none()
    }

    pub(super) async fn run(
        &mut self,
        session: &mut Session,
        line: u64,
        command: Result<LineCommand, Invalid>,
        out: &mut dyn Write,
    ) -> Result<Turn, Failure> {
        let command = command.map_err(|Invalid { reason, may_mean_begin }| {
            if may_mean_begin || session.txn.is_some() {
                self.failed_line.get_or_insert(line);
            }
            Failure::new(USAGE, reason)
        })?;
        if let Some(failed_line) = self.failed_line {
            return self.run_after_failure(session, failed_line, command, out).await;
        }

        let is_begin = matches!(command, LineCommand::Begin { .. });
        let is_lookup = matches!(command, LineCommand::Online(Online::Get(_) | Online::Exists(_)));
        let result = session.run(command, out).await;
        // A missing key is a result, and so is a notice.
        let has_failed =
            result.as_ref().is_err_and(|failure| failure.exit != 0 && !(is_lookup && failure.exit == FAILED));
        if has_failed && (is_begin || session.txn.is_some()) {
            self.failed_line = Some(line);
        }
        result
    }

    async fn run_after_failure(
        &mut self,
        session: &mut Session,
        failed_line: u64,
        command: LineCommand,
        out: &mut dyn Write,
    ) -> Result<Turn, Failure> {
        match command {
            LineCommand::Commit | LineCommand::Abort => {
                self.failed_line = None;
                if let Some(txn) = session.txn.take() {
                    // If the request fails, the node aborts the transaction on its own.
                    let _ = txn.abort().await;
                }
                match command {
                    LineCommand::Abort => Ok(Turn::Next(ExitCode::SUCCESS)),
                    _ => {
                        Err(Failure::new(FAILED, format!("not committed, because line {failed_line} failed")))
                    }
                }
            }
            LineCommand::Exit => Ok(Turn::End),
            // The session names the transaction that is still open.
            LineCommand::Begin { .. } if session.txn.is_some() => session.run(command, out).await,
            _ => Err(Failure::new(
                FAILED,
                format!("skipped until commit or abort, because line {failed_line} failed"),
            )),
        }
    }
}
