//! The parameters of a run, which the seed determines before the simulation starts.

use crate::background_faults::FaultRates;
use crate::fault::{Fault, Injection, Lane, delays_disk};
use crate::settings::Settings;
use crate::steps::Step;
use crate::workload::{Kind, WORKLOADS};
use clap::ValueEnum;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;
use trandb_client::NewKeyspace;

/// The maximum number of nodes, except in the scenario `scale`.
pub const NODES_MAX: usize = 7;

/// The [`Plan::partitions`] of the default placement: an SQL database starts in one partition, and all leaders stay with the oracle.
pub const COLOCATED: u32 = 0;

/// The parameters of a run.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The seed.
    pub seed: u64,
    /// The number of nodes.
    pub nodes: usize,
    /// Data partitions, over which tables and leaders are spread, or [`COLOCATED`].
    pub partitions: u32,
    /// The zones that nodes are assigned to in turn; zero for none.
    pub zones: usize,
    /// The same for regions.
    pub regions: usize,
    /// The number of replicas per partition.
    pub replication: u32,
    /// The settings, assigned to the nodes round-robin. At each boot a node takes the next entry, because operators change settings node by
    /// node.
    pub settings: Vec<Settings>,
    /// The minimum latency of a message.
    pub latency_min: Duration,
    /// The maximum latency of a message.
    pub latency_max: Duration,
    /// The maximum duration of a log sync; the minimum is a tenth of it. With zero, nothing happens between a write and its sync.
    pub sync_max: Duration,
    /// How far each node's clock is ahead, or behind.
    pub clocks_ms: Vec<i64>,
    /// Whether the scenario sets most clocks wrong, so that timestamps may follow them.
    pub steps_most_clocks: bool,
    /// The workloads, as indexes into [`WORKLOADS`].
    pub workloads: Vec<usize>,
    /// The keyspace of the workloads; `None` means `default`.
    pub keyspace: Option<NewKeyspace>,
    /// How many nodes have a client of each workload: the first ones.
    pub clients: usize,
    /// The request timeout of these clients.
    pub client_timeout: Duration,
    /// The last nodes join the cluster one after the other. Each entry is the delay after the previous node has become a member. Empty if
    /// no node joins.
    pub joins: Vec<Duration>,
    /// The number of uninvited nodes, which come last and do not become members.
    pub uninvited: usize,
    /// Whether the uninvited nodes form a second cluster.
    pub has_second_cluster: bool,
    /// The permanent loss of a machine's disk, if any.
    pub loss: Option<Loss>,
    /// Whether the storm lasts until the nodes that joined are voters.
    pub awaits_votes: bool,
    /// The delay between the last join and the shutdown and removal of the last node. `None` if no node is removed.
    pub removal: Option<Duration>,
    /// Whether a node crashes soon after the membership of a group has changed.
    pub crashes_after_changes: bool,
    /// Periods in which clients send nothing.
    pub quiet: Option<Quiet>,
    /// A single failure after the faults, during which the cluster must serve.
    pub outage: Option<Outage>,
    /// Whether an operator splits, merges and moves partitions during a storm.
    pub reshapes: bool,
    /// The steps of a scenario file.
    pub steps: Vec<Step>,
    /// Whether nodes always start with the original seed addresses, even after those nodes have moved.
    pub keeps_seeds: bool,
    /// The rates of background faults.
    pub climate: FaultRates,
    /// The faults, in order. Each runs in its lane.
    pub faults: Vec<Planned>,
    /// Simulated time after which the run has failed.
    pub limit: Duration,
}

/// The loss of a disk and all its data. The node returns as a new member with an empty disk.
#[derive(Debug, Clone)]
pub struct Loss {
    /// The node, by index.
    pub node: usize,
    /// When, after the cluster has formed.
    pub after: Duration,
    /// How long the machine is off.
    pub lasts: Duration,
    /// How the disk is lost.
    pub fate: DiskFate,
}

/// How a disk is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskFate {
    /// An empty disk takes its place.
    Replaced,
    /// It is emptied as by `trandb-node --repair`, which keeps the identity of the cluster.
    Repaired,
    /// A bit of its log flips. The node must refuse to start, and is then repaired.
    Corrupted,
}

/// Clients alternate between work and rest. Constant load hides faults in state that is saved only along with writes.
#[derive(Debug, Clone, Copy)]
pub struct Quiet {
    /// How long they work.
    pub busy: Duration,
    /// How long they rest.
    pub idle: Duration,
}

/// A single failure that leaves every group a majority.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// The link between two nodes is cut.
    Link,
    /// The same in one direction.
    OneWayLink,
    /// A node is cut off from all others.
    Isolation,
    /// A node loses its power.
    Crash,
}

/// A part of a storm that can be left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Part {
    /// Periods in which clients send nothing.
    Quiet,
    /// The wait until new nodes are voters.
    Votes,
    /// The removal of a node.
    Removal,
    /// Crashes after membership changes.
    CrashesAfterChanges,
    /// The final failure during which service is checked.
    Outage,
    /// Splits, merges, moves and drains.
    Reshapes,
}

impl Part {
    /// The command-line flag that leaves it out.
    pub fn flag(self) -> String {
        format!("--without={}", self.to_possible_value().expect("no part is hidden").get_name())
    }
}

/// A fault of a plan.
#[derive(Clone)]
pub struct Planned {
    /// The kind of fault.
    pub fault: Fault,
    /// Its target and duration.
    pub injection: Injection,
    /// The idle time in its lane before it starts.
    pub after: Duration,
}

impl Plan {
    /// The seed's plan for a cluster of `nodes` nodes with default settings and no faults.
    pub fn calm(seed: u64, nodes: usize) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let latency_max = Duration::from_millis(random.random_range(2..=8));
        let partitions = random.random_range(2..=5);
        Self {
            seed,
            nodes,
            partitions,
            zones: 0,
            regions: 0,
            replication: 3,
            settings: vec![Settings::default()],
            latency_min: Duration::from_millis(1),
            latency_max,
            sync_max: Duration::ZERO,
            clocks_ms: vec![0; nodes],
            steps_most_clocks: false,
            workloads: vec![0],
            keyspace: None,
            clients: nodes,
            client_timeout: Duration::from_secs(2),
            joins: Vec::new(),
            uninvited: 0,
            has_second_cluster: false,
            loss: None,
            awaits_votes: false,
            removal: None,
            crashes_after_changes: false,
            quiet: None,
            outage: None,
            reshapes: false,
            steps: Vec::new(),
            keeps_seeds: false,
            climate: FaultRates::default(),
            faults: Vec::new(),
            limit: Duration::from_secs(90),
        }
    }

    /// Removes the faults at these indexes, to obtain a shorter plan that may still fail.
    pub fn without_faults(&mut self, places: &BTreeSet<usize>) {
        let mut place = 0;
        self.faults.retain(|_| {
            place += 1;
            !places.contains(&(place - 1))
        });
    }

    /// Leaves out a part.
    pub fn without(&mut self, part: Part) {
        match part {
            Part::Quiet => self.quiet = None,
            Part::Votes => self.awaits_votes = false,
            Part::Removal => self.removal = None,
            Part::CrashesAfterChanges => self.crashes_after_changes = false,
            Part::Outage => self.outage = None,
            Part::Reshapes => self.reshapes = false,
        }
    }

    /// Whether the plan has a part.
    pub fn has(&self, part: Part) -> bool {
        match part {
            Part::Quiet => self.quiet.is_some(),
            Part::Votes => self.awaits_votes,
            Part::Removal => self.removal.is_some(),
            Part::CrashesAfterChanges => self.crashes_after_changes,
            Part::Outage => self.outage.is_some(),
            Part::Reshapes => self.reshapes,
        }
    }

    /// Leaves out the workloads of these names.
    pub fn without_workloads(&mut self, names: &BTreeSet<String>) {
        self.workloads.retain(|&place| !names.contains(WORKLOADS[place].name));
    }

    /// Whether a node may change its address. A node that loses its disk may not, because its address then identifies it. Nor may the first
    /// node if some nodes know only their seeds, of which one must stay valid.
    pub fn may_move(&self, node: usize) -> bool {
        let lost = self.loss.as_ref().map(|loss| loss.node);
        let one_stays = self.keeps_seeds || lost.is_some() || !self.joins.is_empty();
        lost != Some(node) && !(one_stays && (node == 0 || lost == Some(0)))
    }

    /// The name of a node's region; empty if the plan has none.
    pub fn region_of(&self, node: usize) -> String {
        node.checked_rem(self.regions).map(|region| format!("r{region}")).unwrap_or_default()
    }

    /// The number of initial members, which are the first nodes.
    pub fn founders(&self) -> usize {
        self.nodes - self.joins.len() - self.uninvited
    }

    /// The number of members at the end, which are the first nodes.
    pub fn members(&self) -> usize {
        self.nodes - self.uninvited - usize::from(self.removal.is_some())
    }

    /// The plan's workloads.
    pub fn kinds(&self) -> impl Iterator<Item = &'static Kind> {
        self.workloads.iter().map(|&place| &WORKLOADS[place])
    }

    /// Whether it has the workload of this name.
    pub fn runs(&self, workload: &str) -> bool {
        self.kinds().any(|kind| kind.name == workload)
    }

    /// Whether the nodes use the default placement.
    pub fn is_colocated(&self) -> bool {
        self.partitions == COLOCATED
    }

    /// Whether disk operations take simulated time. Otherwise they complete within the call, and cannot be delayed.
    pub fn has_timed_disks(&self) -> bool {
        !self.sync_max.is_zero()
            || self.faults.iter().any(|planned| delays_disk(planned.fault.name))
            || self.steps.iter().any(|step| matches!(step, Step::Fault { name, .. } if delays_disk(name)))
    }

    /// The faults of one lane.
    pub fn lane(&self, lane: Lane) -> Vec<Planned> {
        self.faults.iter().filter(|planned| planned.fault.lane == lane).cloned().collect()
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let placement = match self.partitions {
            COLOCATED => "default placement".to_owned(),
            partitions => format!("{partitions} partitions"),
        };
        writeln!(
            f,
            "plan       {} nodes, {placement}, {} replicas, latency {:?} to {:?}, syncs up to {:?}, clocks ahead {:?} ms",
            self.nodes, self.replication, self.latency_min, self.latency_max, self.sync_max, self.clocks_ms
        )?;
        for settings in &self.settings {
            writeln!(f, "settings   {settings}")?;
        }
        let workloads: Vec<&str> = self.kinds().map(|kind| kind.name).collect();
        write!(
            f,
            "workloads  {}, through {} nodes, by clients that wait for {:?}",
            workloads.join(", "),
            self.clients,
            self.client_timeout
        )?;
        if let Some(keyspace) = &self.keyspace {
            let own = if keyspace.settings.replicas.is_some() { ", partitions of its own" } else { "" };
            write!(f, "\nkeyspace   {} {:?}{own}", keyspace.placement, keyspace.bounds)?;
        }
        if self.regions > 0 {
            write!(f, "\nregions    {}, to which nodes are assigned in turn", self.regions)?;
        }
        if !self.joins.is_empty() {
            write!(
                f,
                "\njoins      {} nodes, one after the other, after {:?}",
                self.joins.len(),
                self.joins
            )?;
        }
        if self.uninvited > 0 {
            write!(f, "\nstrangers  {} nodes that nobody has invited", self.uninvited)?;
        }
        if self.keeps_seeds {
            write!(f, "\nseeds      are those of the first day")?;
        }
        if let Some(Loss { node, after, lasts, fate }) = self.loss {
            let how = format!("{fate:?}").to_lowercase();
            write!(f, "\ndisk       of n{} is {how} after {after:?}, within {lasts:?}", node + 1)?;
        }
        if self.awaits_votes {
            write!(f, "\nvotes      of new nodes are waited for")?;
        }
        if let Some(after) = self.removal {
            write!(f, "\nremoval    of n{} after {after:?}", self.nodes)?;
        }
        if self.crashes_after_changes {
            write!(f, "\ncrashes    follow membership changes")?;
        }
        if let Some(Quiet { busy, idle }) = self.quiet {
            write!(f, "\nquiet      for {idle:?} after each {busy:?}")?;
        }
        if let Some(outage) = self.outage {
            write!(f, "\noutage     {outage:?}, at the end")?;
        }
        if self.reshapes {
            write!(f, "\nreshapes   splits, merges, moves and drains")?;
        }
        if self.climate != FaultRates::default() {
            write!(f, "\nweather    {}", self.climate)?;
        }
        for (place, planned) in self.faults.iter().enumerate() {
            write!(f, "\nfault {place}    {planned:?}")?;
        }
        Ok(())
    }
}

impl fmt::Debug for Planned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { fault, injection, after } = self;
        write!(f, "{} at n{} for {:?}, after {after:?}", fault.name, injection.node + 1, injection.lasts)
    }
}
