//! `cluster status|nodes|partitions|verify|forecast|remove`, `checkpoint` and `health`.

mod forecast;

use super::args::{Format, Global};
use super::confirm::Confirm;
use super::failure::{FAILED, Failure, UNAVAILABLE};
use super::invite::{self, Invitations, Invite};
use super::output::{self, Rows};
use super::upgrade;
use serde_json::{Value, json};
use std::io::Write;
use std::process::ExitCode;
use trandb_client::{Client, ClusterView, NodeId, VerifyReport};
use trandb_cluster::health::{Health, PartitionsHealth};

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Show a summary of nodes and partitions.
    Status,
    /// List nodes.
    Nodes,
    /// List partitions with their leaders, replicas and progress.
    Partitions,
    /// Compare all replicas by digest; exit 1 if they differ.
    Verify,
    /// Predict when CPU or disk capacity runs out, and how many nodes to add.
    Forecast(forecast::Args),
    /// Invite a new node. A node cannot join without an invitation.
    Invite(Invite),
    /// List invitations, or revoke one.
    Invitations(Invitations),
    /// Show or finalize a rolling upgrade.
    #[command(subcommand)]
    Upgrade(upgrade::Command),
    #[command(flatten)]
    Placement(super::placement::Command),
    /// Show and set the regions, replica count and leader region of the cluster's data.
    #[command(subcommand)]
    Policy(super::policies::Command),
    /// Remove a member permanently. It must be down, and cannot rejoin.
    Remove {
        /// The node id, as shown by `cluster nodes`: 3 or n3.
        node: NodeId,
        #[command(flatten)]
        confirm: Confirm,
    },
}

pub(crate) async fn run(
    command: Command,
    global: &Global,
    client: &Client,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    match command {
        Command::Status => status(&client.cluster_status().await?, global.output, out)?,
        Command::Nodes => nodes(&client.cluster_status().await?).print(global.output, out)?,
        Command::Forecast(args) => forecast::run(args, global.output, client, out).await?,
        Command::Invite(args) => invite::invite(args, global, client, out).await?,
        Command::Invitations(args) => invite::invitations(args, global, client, out).await?,
        Command::Partitions => partitions(&client.cluster_status().await?).print(global.output, out)?,
        Command::Upgrade(command) => upgrade::run(command, global, client, out).await?,
        Command::Remove { node, confirm } => {
            confirm
                .ask(&format!("Remove {node} permanently? Its data directory cannot rejoin the cluster."))?;
            client.remove_node(node).await?;
            eprintln!("trandb: {node} is removed; the other nodes take over its replicas");
        }
        Command::Placement(command) => super::placement::run(command, global.output, client, out).await?,
        Command::Policy(command) => super::policies::run(command, global.output, client, out).await?,
        Command::Verify => {
            let report = client.verify().await?;
            verified(&report, global.output, out)?;
            if !report.identical {
                return Err(Failure::new(FAILED, "not all replicas reported the same digest"));
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn status(view: &ClusterView, format: Format, out: &mut dyn Write) -> std::io::Result<()> {
    match format {
        Format::Json => output::print_json(&json!(view), out),
        Format::Csv => nodes(view).print(format, out),
        Format::Table => {
            let cluster = view.cluster_id.map_or("forming".to_owned(), |id| id.to_string());
            let up = view.nodes.iter().filter(|node| node.state == "up").count();
            let health = &view.health.partitions;
            writeln!(out, "cluster     {cluster}")?;
            writeln!(out, "answered by {}", view.answered_by)?;
            writeln!(out, "nodes       {up} of {} up", view.nodes.len())?;
            writeln!(out, "partitions  {}", served(health))?;
            writeln!(out)?;
            nodes(view).print(format, out)
        }
    }
}

fn nodes(view: &ClusterView) -> Rows {
    let mut rows =
        Rows::new(&["id", "state", "leads", "native", "http", "peer", "group", "grpc", "postgres"]);
    for node in &view.nodes {
        rows.push(vec![
            json!(node.id.0),
            json!(node.state),
            json!(node.leads),
            json!(node.native),
            json!(node.http),
            json!(node.peer),
            if node.group.is_empty() { Value::Null } else { json!(node.group) },
            json!(node.grpc),
            json!(node.postgres),
        ]);
    }
    rows
}

fn partitions(view: &ClusterView) -> Rows {
    let mut rows = Rows::new(&["id", "leader", "term", "applied", "replicas", "voters", "start", "keyspace"]);
    for partition in &view.partitions {
        rows.push(vec![
            json!(partition.id.0),
            partition.leader.map_or(Value::Null, |leader| json!(leader.0)),
            json!(partition.term),
            json!(partition.applied),
            json!(partition.replicas),
            json!(partition.voters),
            match (partition.start.as_str(), &partition.first_key) {
                ("", Some(first)) => json!(String::from_utf8_lossy(first)),
                ("", None) => Value::Null,
                (start, _) => json!(start),
            },
            json!(partition.keyspace),
        ]);
    }
    rows
}

fn verified(report: &VerifyReport, format: Format, out: &mut dyn Write) -> std::io::Result<()> {
    if format == Format::Json {
        return output::print_json(&json!(report), out);
    }
    let mut rows = Rows::new(&["partition", "applied", "keys", "identical", "node", "digest"]);
    for partition in &report.partitions {
        for (node, digest) in &partition.replicas {
            rows.push(vec![
                json!(partition.id.0),
                json!(partition.applied),
                json!(partition.keys),
                json!(partition.identical),
                json!(node.0),
                json!(digest.as_ref().unwrap_or_else(|reason| reason)),
            ]);
        }
    }
    rows.print(format, out)
}

pub(crate) async fn checkpoint(
    global: &Global,
    client: &Client,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    let report = client.checkpoint().await?;
    if global.output == Format::Json {
        output::print_json(&json!(report), out)?;
    } else {
        let mut rows = Rows::new(&["partition", "node", "index", "error"]);
        for (partition, node, reached) in &report.replicas {
            let (index, error) = match reached {
                Ok(index) => (json!(index), Value::Null),
                Err(why) => (Value::Null, json!(why)),
            };
            rows.push(vec![json!(partition.0), json!(node.0), index, error]);
        }
        rows.print(global.output, out)?;
    }
    match report.complete {
        true => Ok(ExitCode::SUCCESS),
        false => Err(Failure::new(FAILED, "not every replica has written its checkpoint")),
    }
}

/// A one-line summary of the partitions' availability.
fn served(health: &PartitionsHealth) -> String {
    let PartitionsHealth { total, reads_and_writes, reads_only, nothing, .. } = health;
    if reads_and_writes == total {
        return format!("all {total} take reads and writes");
    }
    format!("{reads_and_writes} of {total} take reads and writes, {reads_only} only reads, {nothing} nothing")
}

/// Lists the reported partitions that serve only reads (`reads`) or nothing, and counts the rest.
fn named(health: &PartitionsHealth, reads: bool) -> Option<String> {
    let ids = health.affected.iter().filter(|partition| partition.reads == reads);
    let ids: Vec<String> = ids.map(|partition| partition.id.to_string()).collect();
    let of = if reads { health.reads_only } else { health.nothing };
    let more = match of as usize - ids.len().min(of as usize) {
        0 => String::new(),
        more => format!(" and {more} more"),
    };
    (!ids.is_empty()).then(|| format!("{}{more}", ids.join(" ")))
}

pub(crate) async fn health(
    global: &Global,
    client: &Client,
    out: &mut dyn Write,
) -> Result<ExitCode, Failure> {
    let view = client.cluster_status_nearby().await?;
    let unfit = view.health.unfit_nodes();
    let Health { ready, mut reasons, details, partitions } = view.health;
    if !ready && reasons.is_empty() {
        reasons.push(format!("{} does not report its health: it runs an older version", view.answered_by));
    }
    // A node stays ready beside a partition that no other node could serve either.
    if ready && partitions.reads_and_writes < partitions.total {
        reasons.push(format!("partitions: {}", served(&partitions)));
    }
    let is_healthy = ready && reasons.is_empty();
    // A missing node is reported, but does not by itself make the cluster unhealthy.
    let missing: Vec<_> = view
        .nodes
        .iter()
        .filter(|node| node.state != "up" && node.state != "removed")
        .map(|node| format!("{} is {}", node.id, node.state))
        .collect();
    match global.output {
        Format::Table => {
            let serving = if unfit.is_empty() { "healthy" } else { "degraded" };
            writeln!(out, "{}", if is_healthy { serving } else { "unhealthy" })?;
            unfit.into_iter().try_for_each(|line| writeln!(out, "{line}"))?;
            writeln!(out, "partitions: {}", served(&partitions))?;
            for (what, reads) in [("only reads", true), ("nothing", false)] {
                if let Some(ids) = named(&partitions, reads) {
                    writeln!(out, "{what}: {ids}")?;
                }
            }
        }
        format => {
            let headings = &[
                "healthy",
                "answered_by",
                "reasons",
                "details",
                "nodes_missing",
                "partitions",
                "reads_and_writes",
                "reads_only",
                "nothing",
                "affected",
            ];
            let fields = vec![
                json!(is_healthy),
                json!(view.answered_by),
                json!(reasons),
                json!(details),
                json!(missing),
                json!(partitions.total),
                json!(partitions.reads_and_writes),
                json!(partitions.reads_only),
                json!(partitions.nothing),
                json!(partitions.affected),
            ];
            output::print_fields(headings, fields, format, out)?;
        }
    }
    out.flush()?;
    for line in missing.iter().chain(&details) {
        eprintln!("trandb: {line}");
    }
    match is_healthy {
        true => Ok(ExitCode::SUCCESS),
        false => Err(Failure::new(UNAVAILABLE, reasons.join("; "))),
    }
}
