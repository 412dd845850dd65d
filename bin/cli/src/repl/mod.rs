//! The interactive prompt (REPL).
//!
//! A line has the syntax of the command line, without the program name and without shell processing ([`words`], [`grammar`]). A terminal
//! gets line editing, completion and history ([`terminal`]). Lines from a file or pipe run concurrently ([`piped`]). Both modes use the
//! same [`Session`], with one connection pool.

mod block;
mod complete;
mod grammar;
mod piped;
mod session;
mod terminal;
mod words;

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

/// Connects, and runs lines until the input ends.
pub(crate) fn run(global: &Global, args: Args) -> Result<ExitCode, Failure> {
    let runtime = runtime()?;
    let client = runtime.block_on(crate::setup::connect(global))?;
    let mut session = Session::new(client, global, None);
    if !std::io::stdin().is_terminal() {
        return runtime.block_on(piped::run(&mut session, piped::standard_input()));
    }
    eprintln!("connected to {}; `help` lists the commands, tab completes them, ctrl-d exits", global.addr);
    terminal::run(&runtime, &mut session, &format!("trandb {}", global.addr), args.history)
}

/// Runs the REPL on an existing session with a custom prompt, as the demo does.
pub(crate) fn run_session(
    runtime: &tokio::runtime::Runtime,
    session: &mut Session,
    prompt: &str,
) -> Result<ExitCode, Failure> {
    match std::io::stdin().is_terminal() {
        true => terminal::run(runtime, session, prompt, None),
        false => runtime.block_on(piped::run(session, piped::standard_input())),
    }
}

/// A runtime with a worker thread, so that a connection that closes while the prompt is idle is detected before the next request.
pub(crate) fn runtime() -> Result<tokio::runtime::Runtime, Failure> {
    Ok(tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?)
}
