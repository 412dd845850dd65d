//! What lines are run in.
//!
//! Between `begin` and `commit` or `abort` data commands work within the transaction, which the prompt shows. One that
//! has failed stays there until it is ended, so that what follows in a script is refused and not done outside of it.

use super::super::args::Global;
use super::super::failure::{Failure, USAGE};
use super::super::place::Place;
use super::super::playground::Playground;
use super::super::{online, txn};
use super::grammar::{Grammar, LineCommand};
use std::io::{IsTerminal, Write};
use std::process::ExitCode;
use std::sync::Arc;
use trandb_client::{Client, Txn};

/// Connections, settings, and the open transaction.
pub(crate) struct Session {
    pub(super) client: Client,
    /// The one that is open.
    pub(super) txn: Option<Txn>,
    pub(super) global: Arc<Global>,
    pub(super) grammar: Grammar,
    /// The nodes that `kill` and `start` are for, in the demo.
    nodes: Option<Playground>,
}

/// Empties a terminal, and puts its cursor at the top.
const CLEAR: &[u8] = b"\x1b[2J\x1b[H";

/// What a line came to.
pub(super) enum Turn {
    Next(ExitCode),
    End,
}

impl Session {
    pub(crate) fn new(client: Client, global: &Global, nodes: Option<Playground>) -> Self {
        let global = Arc::new(Global { in_lines: true, ..global.clone() });
        Self { client, txn: None, global, grammar: Grammar::new(nodes.is_some()), nodes }
    }

    /// Ends the open transaction, if there is one: whether there was.
    pub(super) async fn leave(&mut self) -> bool {
        let Some(txn) = self.txn.take() else { return false };
        eprintln!("trandb: transaction {} is aborted because it was not committed", txn.id());
        // Its node ends it by itself if it cannot be told.
        let _ = txn.abort().await;
        true
    }

    /// Says which nodes have ended since it was last asked.
    pub(super) fn notice(&mut self) {
        if let Some(nodes) = &mut self.nodes {
            nodes.notice();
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
