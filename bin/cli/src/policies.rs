//! `cluster policy`: shows and sets placement policies.

use super::args::Format;
use super::failure::{FAILED, Failure, USAGE};
use super::output::Rows;
use super::rows::Meter;
use serde_json::json;
use std::io::{IsTerminal, Write};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use trandb_client::Client;
use trandb_cluster::regions::{
    Compliance, Policy, PolicyAlteration, PolicyOption, PolicyReport, PolicyRequest,
};

/// The interval between polls of the policy reports.
const POLL: Duration = Duration::from_millis(250);

/// The interval between progress lines if stderr is not a terminal.
const PROGRESS: Duration = Duration::from_secs(5);

/// How long the cluster may be unreachable, or a policy unmet, before the wait fails.
const WAIT_MAX: Duration = Duration::from_secs(15);

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// List the policies of the cluster, and of the keyspaces, databases and tables that have one.
    List {
        /// First wait until all are met.
        #[arg(long)]
        wait: bool,
    },
    /// Change the named options of the policy of the cluster or a keyspace, keep the others, and wait until it is met.
    Set {
        /// The keyspace. Without it, the cluster's policy is set: the default for all data, and the region of the timestamp oracle.
        #[arg(value_name = "KEYSPACE")]
        name: Option<String>,
        /// The regions that may have replicas, separated by commas.
        #[arg(long, value_name = "NAMES")]
        regions: Option<String>,
        /// The number of replicas, which must be odd.
        #[arg(long, value_name = "COUNT")]
        replicas: Option<String>,
        /// The region that leads while it is up.
        #[arg(long, value_name = "NAME")]
        leader_region: Option<String>,
        /// Comma-separated options to remove from the policy.
        #[arg(long, value_name = "OPTIONS", value_delimiter = ',')]
        reset: Vec<Reset>,
        /// Return at once. The moves also continue after ctrl-c.
        #[arg(long)]
        detach: bool,
    },
}

/// An option that `--reset` can name.
#[derive(Clone, Copy, clap::ValueEnum)]
pub(crate) enum Reset {
    Regions,
    Replicas,
    LeaderRegion,
}

impl From<Reset> for PolicyOption {
    fn from(option: Reset) -> Self {
        match option {
            Reset::Regions => Self::Regions,
            Reset::Replicas => Self::Replicas,
            Reset::LeaderRegion => Self::LeaderRegion,
        }
    }
}

pub(crate) async fn run(
    command: Command,
    format: Format,
    client: &Client,
    out: &mut dyn Write,
) -> Result<(), Failure> {
    let reports = match command {
        Command::List { wait: false } => client.policies(PolicyRequest::List).await?,
        Command::List { wait: true } => {
            wait(client, client.policies(PolicyRequest::List).await?, None).await?
        }
        Command::Set { name, regions, replicas, leader_region, reset, detach } => {
            let set = Policy::parse(regions.as_deref(), replicas.as_deref(), leader_region.as_deref());
            let set = set.map_err(|why| Failure::new(USAGE, why))?;
            if set.is_empty() && reset.is_empty() {
                let why =
                    "name an option to change; --reset regions,replicas,leader-region removes the policy";
                return Err(Failure::new(USAGE, why));
            }

            let target = name.as_ref().map(|name| format!("keyspace {name}"));
            let alteration = PolicyAlteration { set, reset: reset.into_iter().map(Into::into).collect() };
            let reports = client.policies(PolicyRequest::Alter(name, alteration)).await?;
            // The cluster's row covers a keyspace without a policy.
            let target = target.filter(|target| reports.iter().any(|report| report.target == *target));
            let target = target.unwrap_or_else(|| "cluster".to_owned());
            if detach { reports } else { wait(client, reports, Some(&target)).await? }
        }
    };
    rows(&reports).print(format, out)?;
    for report in reports.iter().filter(|_| !matches!(format, Format::Json)) {
        if let Compliance::Unmet(why) = &report.compliance {
            eprintln!("trandb: {}: {why}", report.target);
        }
    }
    Ok(())
}

/// Waits until the policy of a target is met, or all are.
async fn wait(
    client: &Client,
    mut reports: Vec<PolicyReport>,
    target: Option<&str>,
) -> Result<Vec<PolicyReport>, Failure> {
    let (meter, mut answered, mut was_moving) = (Meter::new(None), Instant::now(), Instant::now());
    let mut printed = Instant::now();
    loop {
        let awaited = reports.iter().filter(|report| target.is_none_or(|target| report.target == target));
        let mut open = awaited.filter(|report| report.compliance != Compliance::Met);
        let progress =
            match open.clone().find(|report| report.compliance == Compliance::Moving).or_else(|| open.next())
            {
                None => return Ok(reports),
                Some(PolicyReport { target, compliance: Compliance::Unmet(why), .. }) => {
                    if was_moving.elapsed() >= WAIT_MAX {
                        return Err(Failure::new(
                            FAILED,
                            format!("the policy for {target} is set, but not met: {why}"),
                        ));
                    }
                    format!("waiting for {target}: {why}")
                }
                Some(report) => {
                    was_moving = Instant::now();
                    format!("moving {}", report.target)
                }
            };
        if printed.elapsed() >= PROGRESS && !std::io::stderr().is_terminal() {
            meter.say(&progress);
            printed = Instant::now();
        }
        meter.show(0, format!("{progress} (continues after ctrl-c)"));
        sleep(POLL).await;
        match client.policies(PolicyRequest::List).await {
            Ok(next) => (reports, answered) = (next, Instant::now()),
            Err(error) if error.is_retryable() && answered.elapsed() < WAIT_MAX => {}
            Err(error) => return Err(error.into()),
        }
    }
}

fn rows(reports: &[PolicyReport]) -> Rows {
    let mut rows = Rows::new(&[
        "target",
        "regions",
        "replicas",
        "leader_region",
        "state",
        "partitions",
        "nodes",
        "leaders",
    ]);
    for report in reports {
        let state = match &report.compliance {
            Compliance::Met => "met".to_owned(),
            Compliance::Moving => "moving".to_owned(),
            Compliance::Unmet(why) => format!("unmet: {why}"),
        };
        rows.push(vec![
            json!(report.target),
            json!(Some(&report.policy.regions).filter(|regions| !regions.is_empty())),
            json!(report.policy.replicas),
            json!(report.policy.leader_region),
            json!(state),
            json!(report.partitions.len()),
            json!(report.nodes),
            json!(report.leaders),
        ]);
    }
    rows
}
