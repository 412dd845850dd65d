//! Commands that list, kill and restart the nodes of a local cluster, in `trandb demo` and `trandb local`.

use super::args::Format;
use super::failure::{Failure, UNAVAILABLE, USAGE};
use super::output::Rows;
use super::processes::{Cluster, Nodes, all_ready};
use super::sql::connect::simple_query;
use super::sql::session::print;
use super::takeover;
use clap::Parser;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::io::Write;
use std::time::Duration;
use tokio::time::Instant;
use trandb_client::Client;

/// The timeout for fetching the partition leaders.
const VIEW_TIMEOUT: Duration = Duration::from_secs(2);

/// Words for nodes.
#[derive(clap::Subcommand)]
pub(crate) enum NodeCommand {
    /// List the nodes, their state, and how many partitions each leads.
    Nodes,
    /// Crash a node, as `kill -9` does: `kill 2`.
    Kill {
        /// The node number.
        node: u16,
    },
    /// Restart a node: `start 2`.
    Start {
        /// The node number.
        node: u16,
    },
}

impl NodeCommand {
    /// The command names.
    pub(crate) const WORDS: [&'static str; 3] = ["nodes", "kill", "start"];
}

/// A line of them and nothing else.
#[derive(Parser)]
#[command(name = "", no_binary_name = true, disable_help_flag = true, disable_help_subcommand = true)]
struct Line {
    #[command(subcommand)]
    command: NodeCommand,
}

/// Parses a node command. Returns none for an empty line.
pub(super) fn parse(line: &str) -> Result<Option<NodeCommand>, Failure> {
    if line.is_empty() {
        return Ok(None);
    }
    let words = line.split_whitespace().map(str::to_lowercase);
    let command = Line::try_parse_from(words).map_err(|_| {
        let known = "available commands are `nodes`, `kill 2` and `start 2`; for data, run `trandb` in another terminal";
        Failure::new(USAGE, format!("no such command: {line}; {known}"))
    })?;
    Ok(Some(command.command))
}

/// Nodes that can be killed and started.
pub(crate) struct Playground {
    pub(super) cluster: Cluster,
    pub(super) nodes: Nodes,
    pub(super) client: Client,
    /// Whether this is the demo, where `kill` also measures the failover and verifies the data.
    pub(super) is_demo: bool,
}

impl Playground {
    /// Runs a node command.
    pub(crate) async fn run(&mut self, command: NodeCommand, out: &mut dyn Write) -> Result<(), Failure> {
        match command {
            NodeCommand::Nodes => self.table().await.print_table(out)?,
            NodeCommand::Kill { node } => self.kill(node, out).await?,
            NodeCommand::Start { node } => self.start(node, out).await?,
        }
        Ok(())
    }

    /// Runs SQL in a new session on the first node that is running, and prints the results.
    pub(crate) async fn run_sql(
        &self,
        text: &str,
        format: Format,
        out: &mut dyn Write,
    ) -> Result<(), Failure> {
        let at = self.nodes.0.iter().position(|node| !node.exited).filter(|_| self.has_majority());
        let at = at.ok_or_else(|| Failure::new(UNAVAILABLE, "no majority of the nodes is running"))?;
        Ok(print(simple_query(self.cluster.postgres_addr(at).port(), text).await?, format, out)?)
    }

    /// Reports the nodes that have exited since the last call.
    pub(crate) fn report_exits(&mut self) {
        for (at, node) in self.nodes.0.iter_mut().enumerate() {
            if let Some(status) = node.ended() {
                eprintln!(
                    "trandb: node {} has exited ({status}); `start {}` starts it again",
                    at + 1,
                    at + 1
                );
            }
        }
    }

    /// The number of running nodes.
    pub(super) fn running(&self) -> usize {
        self.nodes.0.iter().filter(|node| !node.exited).count()
    }

    fn has_majority(&self) -> bool {
        2 * self.running() > self.nodes.0.len()
    }

    fn index(&self, node: u16) -> Result<usize, Failure> {
        let nodes = self.nodes.0.len();
        let index = usize::from(node).checked_sub(1).filter(|&at| at < nodes);
        index.ok_or_else(|| Failure::new(USAGE, format!("there is no node {node}, they are 1 to {nodes}")))
    }

    pub(super) async fn table(&mut self) -> Rows {
        let view = self.client.with_timeout(VIEW_TIMEOUT).cluster_status().await.ok();
        let mut rows = Rows::new(&["node", "state", "leads", "pid", "native", "http", "postgres"]);
        for (at, node) in self.nodes.0.iter_mut().enumerate() {
            let _ = node.ended();
            let leads = if node.exited {
                None
            } else {
                view.as_ref().and_then(|view| takeover::leads(view, &node.addresses().native))
            };
            rows.push(vec![
                json!(at + 1),
                json!(if node.exited { "dead" } else { "runs" }),
                leads.map_or(Value::Null, |leads| json!(leads)),
                if node.exited { Value::Null } else { json!(node.process.id()) },
                json!(node.addresses().native),
                json!(node.addresses().http),
                json!(self.cluster.postgres_addr(at).to_string()),
            ]);
        }
        rows
    }

    async fn kill(&mut self, node: u16, out: &mut dyn Write) -> Result<(), Failure> {
        let at = self.index(node)?;
        if self.nodes.0[at].exited {
            return Err(Failure::new(
                USAGE,
                format!("node {node} is already down: `start {node}` starts it again"),
            ));
        }
        // Without a majority, the data cannot be read for the comparison.
        let before = match self.is_demo && self.has_majority() {
            true => Some(takeover::capture(&self.client, &self.nodes.0[at].addresses().native).await?),
            false => None,
        };
        let killed = Instant::now();
        let victim = &mut self.nodes.0[at];
        victim.signal(Signal::KILL);
        victim.process.wait()?;
        victim.exited = true;
        if !self.has_majority() {
            writeln!(
                out,
                "node {node} was killed, and {} of {} are left: no majority.",
                self.running(),
                self.nodes.0.len()
            )?;
            writeln!(out, "To preserve consistency, requests are rejected until `start {node}`.")?;
            return Ok(());
        }
        match before {
            Some(before) => {
                writeln!(out, "node {node} was killed. It led {} partitions …", before.led)?;
                out.flush()?;
                takeover::watch(&self.client, before, killed, out).await?;
            }
            None => writeln!(out, "node {node} was killed; the others take over")?,
        }
        writeln!(out, "`start {node}` starts it again.")?;
        Ok(())
    }

    async fn start(&mut self, node: u16, out: &mut dyn Write) -> Result<(), Failure> {
        let at = self.index(node)?;
        // The process may have exited since the last check.
        let _ = self.nodes.0[at].ended();
        if !self.nodes.0[at].exited {
            return Err(Failure::new(USAGE, format!("node {node} is already running")));
        }
        let started = Instant::now();
        self.nodes.0[at] = self.cluster.start_node(at as u16)?;
        if !self.has_majority() {
            writeln!(
                out,
                "node {node} is running again; requests are served once a majority of the nodes is up"
            )?;
            return Ok(());
        }
        all_ready(std::slice::from_mut(&mut self.nodes.0[at])).await?;
        writeln!(
            out,
            "node {node} is back after {:.1} s and has caught up on all writes",
            started.elapsed().as_secs_f64()
        )?;
        Ok(())
    }
}
