//! A scenario that is described in a TOML file. `config/simulation.toml` is an example.

use super::{Scenario, Script};
use crate::cluster::Cluster;
use crate::fault::{self, Injection};
use crate::history::now;
use crate::liveness::{CUT_OFF_KNOWN, Liveness};
use crate::plan::{NODES_MAX, Plan};
use crate::settings::Settings;
use crate::steps::{self, Step};
use crate::workload::{Board, WORKLOADS, places};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::io::Read;
use std::path::Path;
use std::time::Duration;
use tokio::time::sleep;
use trandb_client::ErrorCode;

/// The scenario. Its plan comes from [`load`].
pub const SCENARIO: Scenario = Scenario {
    name: "file",
    about: "the steps of a TOML file",
    plan: |seed| Plan::calm(seed, 3),
    script: |cluster, plan, board| -> Script { Box::pin(script(cluster, plan, board)) },
};

/// The largest scenario file.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The most data partitions. With more, the sixteen registers that are probed would miss too many of them.
const PARTITIONS_MAX: u64 = 8;

/// The highest latency. Probes and clients wait two seconds for a request, which takes several round trips.
const LATENCY_MS_MAX: u64 = 100;

/// Simulated time for a step beyond its own duration, and for each of forming and the final checks.
const STEP_ALLOWANCE: Duration = Duration::from_secs(90);

#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct File {
    nodes: usize,
    replicas: Option<u32>,
    partitions: u32,
    latency_ms: u64,
    workloads: Vec<String>,
    /// Parsed one by one: the parser would report every error in a step at the line of the first step.
    step: Vec<toml::Table>,
}

impl Default for File {
    fn default() -> Self {
        let workloads = vec!["register".to_owned()];
        Self { nodes: 3, replicas: None, partitions: 3, latency_ms: 5, workloads, step: Vec::new() }
    }
}

/// Reads and validates a scenario file.
///
/// # Errors
/// A description of the problem, with the file's name and the line or step.
pub fn load(path: &Path, seed: u64) -> Result<Plan, String> {
    let read = || {
        let mut text = String::new();
        let file = std::fs::File::open(path).map_err(|error| error.to_string())?;
        file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text).map_err(|error| error.to_string())?;
        if text.len() as u64 > FILE_BYTES_MAX {
            return Err(format!("the file is larger than {FILE_BYTES_MAX} bytes"));
        }
        parse(&text, seed)
    };
    read().map_err(|why| format!("{}: {}", path.display(), why.trim_end()))
}

fn parse(text: &str, seed: u64) -> Result<Plan, String> {
    let file: File = toml::from_str(text).map_err(|error| error.to_string())?;
    let replicas = file.replicas.unwrap_or(file.nodes.min(3) as u32);
    let bounds = [
        ("nodes", file.nodes as u64, NODES_MAX as u64),
        ("replicas", replicas.into(), file.nodes as u64),
        ("partitions", file.partitions.into(), PARTITIONS_MAX),
        ("latency_ms", file.latency_ms, LATENCY_MS_MAX),
    ];
    if let Some((key, value, max)) = bounds.iter().find(|(_, value, max)| !(1..=*max).contains(value)) {
        return Err(format!("{key} must be 1 to {max}, not {value}"));
    }
    if let Some(name) = file.workloads.iter().find(|&name| WORKLOADS.iter().all(|kind| kind.name != name)) {
        return Err(format!("no such workload: {name} (see --list)"));
    }
    if file.step.is_empty() {
        return Err("there is no [[step]]".to_owned());
    }
    let mut parsed: Vec<Step> = Vec::new();
    for (number, table) in (1..).zip(file.step) {
        let step = Step::deserialize(toml::Value::Table(table));
        parsed.push(step.map_err(|error| format!("step {number}: {error}"))?);
    }
    steps::validate(&parsed, file.nodes)?;

    let duration = |step: &Step| match step {
        Step::Wait { ms } | Step::Fault { ms, .. } => STEP_ALLOWANCE + Duration::from_millis(*ms),
        _ => STEP_ALLOWANCE,
    };
    Ok(Plan {
        partitions: file.partitions,
        replication: replicas,
        settings: vec![Settings::shipped()],
        latency_max: Duration::from_millis(file.latency_ms),
        workloads: places(&file.workloads),
        limit: 2 * STEP_ALLOWANCE + parsed.iter().map(duration).sum::<Duration>(),
        steps: parsed,
        ..Plan::calm(seed, file.nodes)
    })
}

async fn script(cluster: Cluster, plan: Plan, board: Board) -> turmoil::Result {
    let liveness = Liveness::new(&cluster, &plan, board)?;
    let random = StdRng::seed_from_u64(!plan.seed);
    let mut run = Run { cluster, liveness, random, crashed: BTreeSet::new() };
    run.liveness.whole("after forming").await?;

    for (number, step) in (1..).zip(&plan.steps) {
        println!("step {number:<5} at {:.3} s: {step}", now().as_secs_f64());
        run.step(number, step).await.map_err(|why| format!("step {number}: {why}"))?;
    }

    run.cluster.heal_all();
    for &node in &run.crashed {
        run.cluster.bounce(node).await;
    }
    run.liveness.ends_well().await
}

/// The state of a running scenario file.
struct Run {
    cluster: Cluster,
    liveness: Liveness,
    random: StdRng,
    /// By index.
    crashed: BTreeSet<usize>,
}

impl Run {
    async fn step(&mut self, number: usize, step: &Step) -> turmoil::Result {
        let Self { cluster, liveness, random, crashed } = self;
        let indexes = |nodes: &[usize]| nodes.iter().map(|node| node - 1).collect::<Vec<_>>();
        match step {
            Step::Wait { ms } => sleep(Duration::from_millis(*ms)).await,
            Step::Partition { groups } => {
                for (position, group) in groups.iter().enumerate() {
                    for other in indexes(&groups[..position].concat()) {
                        indexes(group).into_iter().for_each(|node| cluster.part(node, other));
                    }
                }
            }
            Step::Cut { from, to, one_way: true } => cluster.silence(from - 1, to - 1),
            Step::Cut { from, to, one_way: false } => cluster.part(from - 1, to - 1),
            Step::Heal {} => cluster.heal_all(),
            Step::Crash { nodes } => {
                for node in indexes(nodes) {
                    cluster.crash(node).await;
                    crashed.insert(node);
                }
            }
            Step::Restart { nodes } => {
                for node in indexes(nodes) {
                    cluster.bounce(node).await;
                    crashed.remove(&node);
                }
            }
            Step::Fault { name, node, ms } => {
                let lasts = Duration::from_millis(*ms);
                let injection = Injection { node: node - 1, lasts, random: random.random() };
                (fault::find(name)?.inflict)(cluster.clone(), injection).await;
            }
            Step::ExpectService { nodes } => {
                liveness.serves(indexes(nodes), &format!("in step {number}")).await?;
            }
            Step::ExpectUnavailable { nodes } => {
                sleep(CUT_OFF_KNOWN).await;
                // A leader that still reaches a follower may append a write that it cannot commit.
                let codes = [ErrorCode::Unavailable, ErrorCode::Unknown];
                let refusals = indexes(nodes).into_iter().map(|node| liveness.refuses(node, &codes));
                futures_util::future::try_join_all(refusals).await?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(text: &str) -> String {
        parse(text, 1).expect_err(text)
    }

    #[test]
    fn bad_settings_are_refused_with_their_name() {
        for (text, expected) in [
            ("", "there is no [[step]]"),
            ("nodes = 8", "nodes must be 1 to 7, not 8"),
            ("nodes = 0", "nodes must be 1 to 7, not 0"),
            ("nodes = -1", "line 1"),
            ("\nnode = 3", "unknown field `node`"),
            ("replicas = 5", "replicas must be 1 to 3, not 5"),
            ("latency_ms = 0", "latency_ms must be 1 to 100, not 0"),
            ("workloads = ['bnak']", "no such workload: bnak"),
            ("nodes = ", "line 1"),
        ] {
            assert!(refusal(text).contains(expected), "{text}: {}", refusal(text));
        }
    }

    #[test]
    fn bad_steps_are_refused_with_their_position() {
        for (step, expected) in [
            ("action = 'explode'", "step 2: unknown variant `explode`"),
            ("action = 'wait'", "step 2: missing field `ms`"),
            ("action = 'wait'\nms = 'long'", "step 2: invalid type"),
            ("action = 'heal'\nms = 5", "unknown field `ms`"),
            ("action = 'heal'", "step 2: no link is cut"),
            ("action = 'wait'\nms = 600001", "step 2: ms must be 1 to 600000"),
            ("action = 'partition'\ngroups = [[1], [2]]", "step 2: node 3 is in no group"),
            ("action = 'partition'\ngroups = [[1, 2], [2, 3]]", "step 2: node 2 is named twice"),
            ("action = 'partition'\ngroups = [[1, 2, 3]]", "at least two groups"),
            ("action = 'cut'\nfrom = 0\nto = 1", "there is no node 0; nodes are numbered 1 to 3"),
            ("action = 'crash'\nnodes = [1]", "node 1 has crashed"),
            ("action = 'crash'\nnodes = []", "no node is named"),
            ("action = 'restart'\nnodes = [2]", "node 2 is running"),
            ("action = 'expect-service'\nnodes = [1]", "node 1 has crashed"),
            ("action = 'fault'\nname = 'flood'\nnode = 2\nms = 5", "no such fault: flood"),
            ("action = 'fault'\nname = 'flap'\nnode = 2\nms = 5", "restart all nodes before a fault"),
        ] {
            let text = format!("[[step]]\naction = 'crash'\nnodes = [1]\n[[step]]\n{step}");
            assert!(refusal(&text).contains(expected), "{step}: {}", refusal(&text));
        }
    }
}
