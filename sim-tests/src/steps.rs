//! The steps of a scenario file, and their validation. Nodes are numbered from 1.

use crate::fault;
use serde::Deserialize;
use std::collections::BTreeSet;
use std::fmt;

/// The longest wait or fault of one step.
const STEP_MS_MAX: u64 = 600_000;

/// One `[[step]]` of a scenario file.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Step {
    /// Lets the workloads run.
    Wait {
        /// For how long.
        ms: u64,
    },
    /// Cuts every link between nodes of different groups.
    Partition {
        /// Each node is in exactly one.
        groups: Vec<Vec<usize>>,
    },
    /// Cuts one link.
    Cut {
        /// One end.
        from: usize,
        /// The other end.
        to: usize,
        /// Whether messages from `to` to `from` still arrive.
        #[serde(default)]
        one_way: bool,
    },
    /// Restores all links.
    Heal {},
    /// Cuts the power of nodes.
    Crash {
        /// The nodes to crash.
        nodes: Vec<usize>,
    },
    /// Starts crashed nodes.
    Restart {
        /// The nodes to start.
        nodes: Vec<usize>,
    },
    /// Runs one of the faults of storms, which undoes itself.
    Fault {
        /// Its name.
        name: String,
        /// The node that it strikes, unless it chooses its own.
        node: usize,
        /// For how long.
        ms: u64,
    },
    /// Checks that nodes read and write keys of all partitions within five seconds.
    ExpectService {
        /// The nodes to check.
        nodes: Vec<usize>,
    },
    /// Checks that nodes refuse all reads and writes.
    ExpectUnavailable {
        /// The nodes to check.
        nodes: Vec<usize>,
    },
}

/// Checks that every step can be executed in a cluster of `nodes` nodes.
///
/// # Errors
/// The first invalid step, with the reason.
pub fn validate(steps: &[Step], nodes: usize) -> Result<(), String> {
    let mut state = State { nodes, crashed: BTreeSet::new(), is_cut: false };
    for (number, step) in (1..).zip(steps) {
        state.apply(step).map_err(|why| format!("step {number}: {why}"))?;
    }
    Ok(())
}

/// The cluster after the steps so far.
struct State {
    nodes: usize,
    crashed: BTreeSet<usize>,
    is_cut: bool,
}

impl State {
    fn apply(&mut self, step: &Step) -> Result<(), String> {
        match step {
            Step::Wait { ms } => check_duration(*ms)?,
            Step::Partition { groups } => {
                if groups.len() < 2 || groups.iter().any(Vec::is_empty) {
                    return Err("a partition needs at least two groups, none of them empty".to_owned());
                }
                let named = self.distinct(&groups.concat())?;
                if let Some(node) = (1..=self.nodes).find(|node| !named.contains(node)) {
                    return Err(format!("node {node} is in no group"));
                }
                self.is_cut = true;
            }
            Step::Cut { from, to, .. } => {
                self.distinct(&[*from, *to])?;
                self.is_cut = true;
            }
            Step::Heal {} if !self.is_cut => return Err("no link is cut".to_owned()),
            Step::Heal {} => self.is_cut = false,
            Step::Crash { nodes } => {
                let running = self.running(nodes)?;
                self.crashed.extend(running);
            }
            Step::Restart { nodes } => {
                for node in self.distinct(nodes)? {
                    if !self.crashed.remove(&node) {
                        return Err(format!("node {node} is running; crash it first"));
                    }
                }
            }
            Step::Fault { name, node, ms } => {
                let nodes_min = fault::find(name)?.nodes_min;
                if self.nodes < nodes_min {
                    return Err(format!("the fault {name} needs at least {nodes_min} nodes"));
                }
                // A fault that ends would restore the links and nodes of earlier steps too.
                if self.is_cut || !self.crashed.is_empty() {
                    return Err("heal all links and restart all nodes before a fault".to_owned());
                }
                self.distinct(&[*node])?;
                check_duration(*ms)?;
            }
            Step::ExpectService { nodes } => drop(self.running(nodes)?),
            Step::ExpectUnavailable { nodes } => drop(self.distinct(nodes)?),
        }
        Ok(())
    }

    /// These nodes, if each exists and is named once.
    fn distinct(&self, nodes: &[usize]) -> Result<BTreeSet<usize>, String> {
        let mut distinct = BTreeSet::new();
        for &node in nodes {
            if !(1..=self.nodes).contains(&node) {
                return Err(format!("there is no node {node}; nodes are numbered 1 to {}", self.nodes));
            }
            if !distinct.insert(node) {
                return Err(format!("node {node} is named twice"));
            }
        }
        if distinct.is_empty() { Err("no node is named".to_owned()) } else { Ok(distinct) }
    }

    /// The same, if none has crashed.
    fn running(&self, nodes: &[usize]) -> Result<BTreeSet<usize>, String> {
        let nodes = self.distinct(nodes)?;
        match nodes.iter().find(|node| self.crashed.contains(node)) {
            Some(node) => Err(format!("node {node} has crashed")),
            None => Ok(nodes),
        }
    }
}

fn check_duration(ms: u64) -> Result<(), String> {
    if (1..=STEP_MS_MAX).contains(&ms) {
        Ok(())
    } else {
        Err(format!("ms must be 1 to {STEP_MS_MAX}, not {ms}"))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Wait { ms } => write!(f, "wait {ms} ms"),
            Self::Partition { groups } => write!(f, "partition into {groups:?}"),
            Self::Cut { from, to, one_way: true } => write!(f, "cut the link from {from} to {to}"),
            Self::Cut { from, to, one_way: false } => write!(f, "cut the link between {from} and {to}"),
            Self::Heal {} => write!(f, "heal"),
            Self::Crash { nodes } => write!(f, "crash {nodes:?}"),
            Self::Restart { nodes } => write!(f, "restart {nodes:?}"),
            Self::Fault { name, node, ms } => write!(f, "fault {name} at node {node} for {ms} ms"),
            Self::ExpectService { nodes } => write!(f, "expect service through {nodes:?}"),
            Self::ExpectUnavailable { nodes } => write!(f, "expect {nodes:?} to be unavailable"),
        }
    }
}
