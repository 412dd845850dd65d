//! `cluster placement|databases|gather|split|merge|move|drain|decommission|rebalance`. The cluster does the work, and these commands wait for it.

use super::args::Format;
use super::confirm::Confirm;
use super::failure::{FAILED, Failure, USAGE};
use super::output::{self, Rows};
use super::rows::Meter;
use serde_json::json;
use std::io::{IsTerminal, Write};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_client::{Client, NodeId};
use trandb_cluster::PartitionId;
use trandb_cluster::colocation::{DatabasePlacement, DatabaseRequest};
use trandb_cluster::layout::{Departure, LayoutReport, LayoutRequest, PartitionReport};
use trandb_cluster::placement::{Move, Reason};

/// The interval between polls of the layout report.
const POLL: Duration = Duration::from_millis(100);

/// The interval between progress lines if stderr is not a terminal.
const PROGRESS: Duration = Duration::from_secs(5);

/// How long the cluster may be unreachable during a wait.
const OUTAGE_MAX: Duration = Duration::from_secs(120);

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Show each node's region, zone, replicas and data.
    Placement,
    /// List SQL databases with their partitions and leaders.
    Databases,
    /// Move an SQL database into one partition while it serves, so that each commit is one log entry.
    Gather {
        /// The database.
        database: String,
        /// Return once the move has started. It also continues after ctrl-c.
        #[arg(long)]
        detach: bool,
    },
    /// Split a partition in two.
    Split {
        /// The partition, as shown by `cluster partitions`: 3 or p3.
        partition: PartitionId,
        /// The first key of the second half, in an ordered keyspace; defaults to the middle of the data.
        #[arg(long, value_name = "KEY")]
        at: Option<String>,
    },
    /// Merge a partition with the next one.
    Merge {
        /// The first of the two.
        partition: PartitionId,
    },
    /// Move one replica. Balancing then leaves the partition alone until `cluster rebalance`.
    Move {
        /// The partition.
        partition: PartitionId,
        /// The node that has the replica.
        #[arg(long, value_name = "NODE")]
        from: NodeId,
        /// The node that gets it.
        #[arg(long, value_name = "NODE")]
        to: NodeId,
    },
    /// Move all leaders off a node, and all replicas that another node can take. It stays a member.
    Drain {
        /// The node: 3 or n3.
        node: NodeId,
        /// End the drain or decommission, so that the node takes replicas again.
        #[arg(long)]
        undo: bool,
    },
    /// Drain a node, shut it down and remove it permanently.
    Decommission {
        /// The node: 3 or n3, or its advertised host, or its peer address. If the node at that address is removed already, nothing is done.
        node: String,
        /// Do nothing if there is no such node.
        #[arg(long)]
        if_member: bool,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Balance the nodes now, regardless of the maintenance window and of earlier moves.
    Rebalance {
        /// Only show the moves that would start next.
        #[arg(long)]
        dry_run: bool,
    },
}

pub(crate) async fn run(
    command: Command,
    format: Format,
    client: &Client,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let report = match command {
        Command::Placement => client.layout(LayoutRequest::Report).await?,
        Command::Databases => {
            return Ok(databases(&client.databases(DatabaseRequest::List).await?).print(format, out)?);
        }
        Command::Gather { database, detach } => {
            return Ok(databases(&gather(client, database, detach).await?).print(format, out)?);
        }
        Command::Split { partition, at } => {
            return reshape(LayoutRequest::Split(partition, at.map(Into::into)), partition, client, out)
                .await;
        }
        Command::Merge { partition } => {
            return reshape(LayoutRequest::Merge(partition), partition, client, out).await;
        }
        Command::Move { partition, from, to } => {
            let is_done = |report: &LayoutReport| report.moves.iter().all(|step| step.partition != partition);
            let report = wait(client, LayoutRequest::Move(partition, from, to), is_done).await?;
            if report.partitions.iter().any(|it| it.id == partition && !it.replicas.contains(&to)) {
                return Err(Failure::new(
                    FAILED,
                    format!("the move was given up: {to} has no replica of {partition}"),
                ));
            }
            report
        }
        Command::Drain { node, undo: true } => client.layout(LayoutRequest::Depart(node, None)).await?,
        Command::Drain { node, undo: false } => depart(client, node, Departure::Drain).await?,
        Command::Decommission { node, if_member, confirm } => {
            confirm.ask(&format!(
                "Decommission {node}? It shuts down, and its data directory cannot rejoin the cluster."
            ))?;
            match find_member(client, &node, if_member).await? {
                Some(node) => depart(client, node, Departure::Decommission).await?,
                None => client.layout(LayoutRequest::Report).await?,
            }
        }
        Command::Rebalance { dry_run: true } => {
            return Ok(moves(&client.layout(LayoutRequest::Report).await?.planned).print(format, out)?);
        }
        Command::Rebalance { dry_run: false } => {
            wait(client, LayoutRequest::Rebalance, |report| !report.is_rebalancing).await?
        }
    };
    match format {
        Format::Json => Ok(output::print_json(&json!(report), out)?),
        _ => Ok(nodes(&report).print(format, out)?),
    }
}

async fn reshape(
    request: LayoutRequest,
    partition: PartitionId,
    client: &Client,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let before = client.layout(LayoutRequest::Report).await?.partitions;
    let is_done =
        |report: &LayoutReport| report.reshapes.iter().all(|reshape| !reshape.sources.contains(&partition));
    let after = wait(client, request, is_done).await?.partitions;
    if after.iter().any(|it| it.id == partition) {
        return Err(Failure::new(
            FAILED,
            format!("{partition} is unchanged: the log of the system leader has the reason"),
        ));
    }
    let missing = |from: &[PartitionReport], other: &[PartitionReport]| {
        let ids = from.iter().filter(|it| other.iter().all(|kept| kept.id != it.id));
        ids.map(|it| it.id.to_string()).collect::<Vec<_>>().join(" and ")
    };
    Ok(writeln!(out, "replaced {} with {}", missing(&before, &after), missing(&after, &before))?)
}

async fn gather(client: &Client, name: String, detach: bool) -> Result<Vec<DatabasePlacement>, Failure> {
    let mut placed = client.databases(DatabaseRequest::Gather(name.clone())).await?;
    while !detach && placed.iter().any(|database| database.is_gathering) {
        let holders = &placed[0].partitions;
        let is_done = |report: &LayoutReport| {
            report
                .reshapes
                .iter()
                .all(|it| !it.sources.iter().chain(&it.targets).any(|id| holders.contains(id)))
        };
        wait(client, LayoutRequest::Report, is_done).await?;
        sleep(POLL).await;
        placed = client.databases(DatabaseRequest::List).await?;
        placed.retain(|database| database.name == name);
    }
    if !detach && !placed.iter().any(|database| database.is_colocated) {
        let why = "the move was cancelled, or a table was created meanwhile; run the command again";
        return Err(Failure::new(FAILED, format!("{name} is not colocated: {why}")));
    }
    Ok(placed)
}

/// Resolves an ID or an address. Returns none if only removed nodes had the address.
async fn find_member(client: &Client, name: &str, may_be_unknown: bool) -> Result<Option<NodeId>, Failure> {
    let members = client.layout(LayoutRequest::Report).await?.nodes;
    if let Ok(id) = name.parse() {
        return Ok(Some(id).filter(|&id| !may_be_unknown || members.iter().any(|member| member.id == id)));
    }
    let mut known = client.cluster_status().await?.nodes;
    if members.iter().any(|member| known.iter().all(|node| node.id != member.id)) {
        return Err(Failure::new(FAILED, "the membership is changing: try again"));
    }

    known.retain(|node| {
        let host = node.peer.rsplit_once(':').map_or("", |(host, _)| host);
        name.eq_ignore_ascii_case(&node.peer) || name.eq_ignore_ascii_case(host)
    });
    let mut found =
        members.iter().map(|member| member.id).filter(|&id| known.iter().any(|node| node.id == id));
    match (found.next(), found.next()) {
        _ if known.is_empty() && !may_be_unknown => {
            Err(Failure::new(USAGE, format!("no node has the address {name}: see `trandb cluster nodes`")))
        }
        (_, Some(_)) => Err(Failure::new(USAGE, format!("several nodes are on {name}: add the peer port"))),
        (only, None) => Ok(only),
    }
}

async fn depart(client: &Client, node: NodeId, departure: Departure) -> Result<LayoutReport, Failure> {
    let is_done = |report: &LayoutReport| {
        report.nodes.iter().find(|it| it.id == node).is_none_or(|it| {
            let is_planned =
                report.planned.iter().any(|step| step.from == Some(node) && step.reason != Reason::Balance);
            let is_idle = it.leads + it.retired_leads == 0
                && !is_planned
                && report.moves.is_empty()
                && report.reshapes.is_empty();
            it.departure != Some(departure) || departure == Departure::Drain && is_idle
        })
    };
    let report = wait(client, LayoutRequest::Depart(node, Some(departure)), is_done).await?;
    match report.nodes.iter().any(|it| it.id == node && it.departure != Some(departure)) {
        true => Err(Failure::new(FAILED, format!("the departure of {node} was undone"))),
        false => Ok(report),
    }
}

/// Sends a request, and shows the cluster's progress until a report says that it is done.
async fn wait(
    client: &Client,
    request: LayoutRequest,
    is_done: impl Fn(&LayoutReport) -> bool,
) -> Result<LayoutReport, Failure> {
    let (mut report, meter, mut answered) = (client.layout(request).await?, Meter::new(None), Instant::now());
    let mut printed = Instant::now();
    while !is_done(&report) {
        let (copied, total) =
            report.reshapes.iter().fold((0, 0), |sum, it| (sum.0 + it.copied_bytes, sum.1 + it.bytes));
        let copying =
            (copied * 100).checked_div(total).map(|percent| format!("{} % copied, ", percent.min(100)));
        let (moving, planned) = (report.moves.len(), report.planned.len());
        let progress = format!("{}{moving} replicas moving, {planned} planned", copying.unwrap_or_default());
        if printed.elapsed() >= PROGRESS && !std::io::stderr().is_terminal() {
            meter.say(&progress);
            printed = Instant::now();
        }
        meter.show(copied, format!("{progress} (continues after ctrl-c)"));
        sleep(POLL).await;
        match client.layout(LayoutRequest::Report).await {
            Ok(next) => (report, answered) = (next, Instant::now()),
            Err(error) if error.is_retryable() && answered.elapsed() < OUTAGE_MAX => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(report)
}

fn nodes(report: &LayoutReport) -> Rows {
    let mut rows = Rows::new(&["id", "state", "zone", "replicas", "leads", "bytes", "region"]);
    for node in &report.nodes {
        let state = match node.departure {
            _ if !node.is_up => "down",
            Some(Departure::Drain) => "draining",
            Some(Departure::Decommission) => "decommissioning",
            None => "up",
        };
        let zone = Some(&node.zone).filter(|zone| !zone.is_empty());
        rows.push(vec![
            json!(node.id.0),
            json!(state),
            json!(zone),
            json!(node.replicas),
            json!(node.leads),
            json!(node.bytes),
            json!(Some(&node.region).filter(|region| !region.is_empty())),
        ]);
    }
    rows
}

fn databases(databases: &[DatabasePlacement]) -> Rows {
    let mut rows = Rows::new(&["name", "placement", "partitions", "leaders"]);
    for database in databases {
        let placement = match database.partitions.len() {
            _ if database.is_gathering => "gathering",
            0 => "empty",
            1 => "colocated",
            _ => "spread",
        };
        rows.push(vec![
            json!(database.name),
            json!(placement),
            json!(database.partitions),
            json!(database.leaders),
        ]);
    }
    rows
}

fn moves(moves: &[Move]) -> Rows {
    let mut rows = Rows::new(&["partition", "from", "to", "reason"]);
    moves.iter().for_each(|step| {
        rows.push(vec![json!(step.partition), json!(step.from), json!(step.to), json!(step.reason)])
    });
    rows
}
