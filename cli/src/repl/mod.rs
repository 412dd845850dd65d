//! The prompt.
//!
//! A line is a command as on the command line, without the program's name and without a shell in between ([`words`],
//! [`grammar`]). On a terminal it is edited, completed and remembered ([`terminal`]); else lines come from a file or a program,
//! and many are under way at once ([`piped`]). Both run them in the same [`Session`], over one pool of connections.

mod complete;
mod grammar;
mod history;
mod piped;
mod session;
mod terminal;
mod words;

pub(crate) use history::with_history;
pub(crate) use session::Session;

use super::args::Global;
use super::failure::Failure;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(clap::Args, Default)]
pub(crate) struct Args {
    /// Command history file; defaults to trandb/history in the user's state directory.
    #[arg(long, env = "TRANDB_HISTORY")]
    history: Option<PathBuf>,
}

/// Reads and runs lines until the end.
pub(crate) fn run(global: &Global, args: Args) -> Result<ExitCode, Failure> {
    let runtime = runtime()?;
    let client = runtime.block_on(super::connect(global))?;
    let mut session = Session::new(client, global, None);
    if !std::io::stdin().is_terminal() {
        return runtime.block_on(piped::run(&mut session, piped::standard_input()));
    }
    eprintln!("connected to {}; `help` lists the commands, tab completes them, ctrl-d exits", global.addr);
    terminal::run(&runtime, &mut session, &format!("trandb {}", global.addr), args.history)
}

/// Runs the lines of a session that has been opened for something else, under a prompt of its own.
pub(crate) fn converse(
    runtime: &tokio::runtime::Runtime,
    session: &mut Session,
    prompt: &str,
) -> Result<ExitCode, Failure> {
    match std::io::stdin().is_terminal() {
        true => terminal::run(runtime, session, prompt, None),
        false => runtime.block_on(piped::run(session, piped::standard_input())),
    }
}

/// With a thread of its own for connections, so that one that ends while a person thinks is noticed before the next request.
pub(crate) fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    Ok(tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?)
}
