//! Runs one scenario with one seed.

use crate::cluster::{Cluster, client_host};
use crate::coverage::Coverage;
use crate::entries::Entries;
use crate::history::Counts;
use crate::invariant::{self, Evidence};
use crate::observe::Observer;
use crate::plan::Plan;
use crate::scenario::Scenario;
use crate::trace::Trace;
use crate::workload::Board;
use futures_util::future::try_join_all;
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::rc::Rc;
use std::time::Duration;

/// The result of a run.
#[derive(Debug)]
pub struct Outcome {
    /// The violations found; empty if the run passed.
    pub violations: Vec<String>,
    /// How the clients' operations ended.
    pub counts: Counts,
    /// Simulated time that it took.
    pub elapsed: Duration,
    /// The hash of all events, which is the same for every run of the seed.
    pub trace: u128,
    /// The number of events.
    pub events: u64,
}

/// The observers of a run's nodes.
pub struct Observers {
    /// Observes their logs.
    pub observer: Observer,
    /// Observes the entries that their replicas append and apply.
    pub entries: Entries,
    /// Records their metrics.
    pub coverage: Coverage,
}

/// Runs a scenario. Call it only once per process, because it pins entropy and clocks permanently.
///
/// # Panics
/// When called a second time.
pub fn run(scenario: Scenario, plan: &Plan, trace: &Trace, witnesses: &Observers) -> Outcome {
    invariant::watch_panics();
    mad_turmoil::rand::set_rng(StdRng::seed_from_u64(plan.seed));
    let _clocks = mad_turmoil::time::SimClocksGuard::init();
    crate::history::reset_time();
    let board = Board::new(witnesses.entries.clone(), witnesses.observer.clone(), witnesses.coverage.clone());
    let (mut sim, cluster, crew) = Cluster::new(plan);
    let workloads: Vec<_> = plan.kinds().map(|kind| (kind.make)(board.clone())).collect();
    for node in 0..plan.clients {
        // A node's clients share one host, because the cost of simulation grows with the number of hosts.
        let clients = workloads.iter().enumerate().map(|(place, workload)| {
            let seed = plan.seed.wrapping_add((1 + node + place * 1_000) as u64);
            Rc::clone(workload).client(cluster.clone(), node, StdRng::seed_from_u64(seed))
        });
        let clients = try_join_all(clients.collect::<Vec<_>>());
        sim.client(client_host(node), async { clients.await.map(drop) });
    }
    sim.client("scenario", (scenario.script)(cluster, plan.clone(), board.clone()));
    let ended = crew.run(&mut sim, trace);
    let history = board.history.borrow();
    let mut violations = history.violations();
    violations.extend(workloads.iter().flat_map(|workload| workload.violations(&history)));
    let Observers { observer, entries, coverage } = witnesses;
    violations.extend(invariant::violations(&Evidence {
        plan,
        history: &history,
        observer,
        entries,
        coverage,
    }));
    violations.extend(ended.err().map(|error| error.to_string()));
    let (hash, events) = trace.digest();
    Outcome { violations, counts: history.counts(), elapsed: sim.elapsed(), trace: hash, events }
}
