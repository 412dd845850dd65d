//! Confirmation prompts for destructive commands.

use super::failure::{FAILED, Failure, USAGE};
use std::io::{BufRead, IsTerminal, Write};

/// An option of each command that destroys something, and of no other.
#[derive(clap::Args)]
pub(crate) struct Confirm {
    /// Do not ask for confirmation.
    #[arg(long, short)]
    yes: bool,
}

impl Confirm {
    /// Succeeds only if the user confirms `question` or has passed `--yes`.
    pub(crate) fn ask(&self, question: &str) -> Result<(), Failure> {
        if self.yes {
            return Ok(());
        }
        if !std::io::stdin().is_terminal() {
            return Err(Failure::new(
                USAGE,
                format!("{question} Cannot ask for confirmation without a terminal: use --yes"),
            ));
        }
        let mut terminal = std::io::stderr().lock();
        write!(terminal, "{question} [y/N] ")?;
        terminal.flush()?;
        let mut answer = String::new();
        std::io::stdin().lock().read_line(&mut answer)?;
        match answer.trim().to_lowercase().as_str() {
            "y" | "yes" => Ok(()),
            _ => Err(Failure::new(FAILED, "canceled; nothing was changed")),
        }
    }
}
