//! The state of a REPL session, and the execution of its commands.
//!
//! Between `begin` and `commit` or `abort`, data commands run in the transaction, which the prompt shows. A failed transaction stays open
//! until it is ended explicitly, so that a script's remaining commands are rejected instead of running outside it.

use super::super::args::Global;
use super::super::failure::{Failure, USAGE};
use super::super::online::online;
use super::super::place::Place;
use super::super::playground::Playground;
use super::super::txn;
use super::grammar::{Grammar, LineCommand};
use std::io::{IsTerminal, Write};
use std::process::ExitCode;
use std::sync::Arc;
use trandb_client::{Client, Txn};

/// Connections, settings, and the open transaction.
pub(crate) struct Session {
    pub(super) client: Client,
    /// The open transaction, if any.
    pub(super) txn: Option<Txn>,
    pub(super) global: Arc<Global>,
    pub(super) grammar: Grammar,
    /// The demo's nodes, which `kill` and `start` control.
    nodes: Option<Playground>,
}

/// The escape sequence that clears a terminal and moves the cursor to the top.
const CLEAR: &[u8] = b"\x1b[2J\x1b[H";

/// The outcome of a line: continue with an exit code, or end the session.
pub(super) enum Turn {
    Next(ExitCode),
    End,
}

impl Session {
    pub(crate) fn new(client: Client, global: &Global, nodes: Option<Playground>) -> Self {
        let global = Arc::new(Global { in_lines: true, ..global.clone() });
        Self { client, txn: None, global, grammar: Grammar::new(nodes.is_some()), nodes }
    }

    /// Aborts the open transaction, and returns whether there was one.
    pub(super) async fn abort_open_txn(&mut self) -> bool {
        let Some(txn) = self.txn.take() else { return false };
        eprintln!("trandb: transaction {} is aborted because it was not committed", txn.id());
        // If the request fails, the node aborts the transaction on its own.
        let _ = txn.abort().await;
        true
    }

    /// Reports the nodes that have exited since the last call.
    pub(super) fn report_exits(&mut self) {
        if let Some(nodes) = &mut self.nodes {
            nodes.report_exits();
        }
    }

    pub(super) async fn run(&mut self, command: LineCommand, out: &mut dyn Write) -> Result<Turn, Failure> {
        match command {
            LineCommand::Exit => return Ok(Turn::End),
            LineCommand::Help { words } => write!(out, "{}", self.grammar.help(&words))?,
            LineCommand::Clear if std::io::stdout().is_terminal() => out.write_all(CLEAR)?,
            LineCommand::Clear => {}
            LineCommand::Output { format } => Arc::make_mut(&mut self.global).output = format,
            LineCommand::Begin { words } => {
                if let Some(txn) = &self.txn {
                    let reason = format!("transaction {} is open: commit or abort it first", txn.id());
                    return Err(Failure::new(USAGE, reason));
                }
                let begun = self.client.begin_with(txn::options(&words)?).await?;
                txn::begun(&begun, &self.global, out)?;
                self.txn = Some(begun);
            }
            LineCommand::Commit => {
                let ended = self.txn.take().ok_or_else(none_open)?;
                txn::committed(ended.commit().await?, &self.global, out)?;
            }
            LineCommand::Abort => self.txn.take().ok_or_else(none_open)?.abort().await?,
            LineCommand::Lock { key } => self.txn.as_ref().ok_or_else(none_open)?.lock(key).await?,
            LineCommand::Nodes(command) => {
                let nodes = self.nodes.as_mut().ok_or_else(|| {
                    Failure::new(USAGE, "this command is available only in `trandb demo` and `trandb local`")
                })?;
                nodes.run(command, out).await?;
            }
            LineCommand::Sql(text) => {
                let nodes = self.nodes.as_ref().filter(|_| self.txn.is_none()).ok_or_else(|| {
                    Failure::new(
                        USAGE,
                        "this transaction takes no SQL: commit or abort it, or use `trandb sql`",
                    )
                })?;
                nodes.run_sql(&text, self.global.output, out).await?;
            }
            LineCommand::Online(command) => {
                let place = match &self.txn {
                    Some(txn) => Place::Txn(&self.client, txn),
                    None => Place::Cluster(&self.client),
                };
                return online(command, &self.global, place, out).await.map(Turn::Next);
            }
        }
        Ok(Turn::Next(ExitCode::SUCCESS))
    }
}

fn none_open() -> Failure {
    Failure::new(USAGE, "no transaction is open: `begin` opens one")
}
