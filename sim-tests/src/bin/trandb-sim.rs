//! Runs simulations and reports their results.

use clap::Parser;
use clap::builder::{PossibleValuesParser, RangedU64ValueParser};
use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;
use trandb_runtime::fault::{PLANTED, plant_named};
use trandb_sim::allocator::CountingAllocator;
use trandb_sim::background_faults::FaultRates;
use trandb_sim::coverage::Coverage;
use trandb_sim::entries::Entries;
use trandb_sim::fault::{self, FAULTS};
use trandb_sim::listen::Listeners;
use trandb_sim::observe::Observer;
use trandb_sim::plan::{Part, Plan};
use trandb_sim::run::{Observers, run};
use trandb_sim::scenario::{SCENARIOS, STORM, Scenario, file, find, scale};
use trandb_sim::sweep::{COVERED, Sweep, USAGE, VIOLATED};
use trandb_sim::trace::Trace;
use trandb_sim::workload::{WORKLOADS, places};
use trandb_sim::{draw, planted_search, watchdog};

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Simulates a whole cluster with its network, clocks and disks. The same seed gives the same run.
#[derive(Debug, Parser)]
#[command(version)]
struct Arguments {
    /// The seed of every random choice.
    #[arg(long, default_value_t = 1, conflicts_with = "seeds")]
    seed: u64,
    /// Run these seeds, each in its own process. TO is excluded.
    #[arg(long, value_name = "FROM..TO", value_parser = seeds, conflicts_with = "minimise")]
    seeds: Option<Range<u64>>,
    /// Number of parallel processes for `--seeds` [default: 2].
    #[arg(long, value_parser = RangedU64ValueParser::<usize>::new().range(1..=1024))]
    jobs: Option<usize>,
    /// Stop after the first seed that fails; with `--hunt`, after the first that finds each fault.
    #[arg(long)]
    fail_fast: bool,
    /// Fail if a coverage counter stays at zero over all seeds.
    #[arg(long, conflicts_with = "hunt")]
    require_coverage: bool,
    /// Find the smallest part of the seed's plan that still fails.
    #[arg(long)]
    minimise: bool,
    /// A built-in scenario. `--list` names them.
    #[arg(long, default_value = STORM)]
    scenario: String,
    /// The number of nodes in the scenario `scale` [default: 4].
    #[arg(long, value_parser = RangedU64ValueParser::<usize>::new().range(3..=128))]
    nodes: Option<usize>,
    /// Run the scenario in this TOML file. config/simulation.toml is an example.
    #[arg(long, value_name = "FILE", conflicts_with = "scenario")]
    file: Option<PathBuf>,
    /// Run this workload instead of the plan's. May be repeated.
    #[arg(long, value_name = "NAME", value_parser = workload_names())]
    workload: Vec<String>,
    /// Omit this workload.
    #[arg(long, value_name = "NAME", value_parser = workload_names())]
    without_workload: Vec<String>,
    /// Replace every fault of a storm by this one.
    #[arg(long, value_name = "NAME")]
    only_fault: Option<String>,
    /// Spread a storm over so many partitions. 0 selects the default placement.
    #[arg(long, value_parser = RangedU64ValueParser::<u32>::new().range(0..=8))]
    partitions: Option<u32>,
    /// Omit the storm's fault with this number.
    #[arg(long, value_name = "NUMBER", conflicts_with_all = ["seeds", "minimise"])]
    without_fault: Vec<usize>,
    /// Start all nodes of a storm together.
    #[arg(long)]
    without_joins: bool,
    /// Do not lose or corrupt disks in a storm.
    #[arg(long)]
    without_disk_loss: bool,
    /// Omit a storm's background faults: lost segments, slow syncs and delayed messages.
    #[arg(long)]
    without_weather: bool,
    /// Omit another part of a storm.
    #[arg(long, value_name = "PART")]
    without: Vec<Part>,
    /// Inject a known bug into the nodes (debug builds only). `--list` names them.
    #[arg(long, value_name = "NAME")]
    plant: Option<String>,
    /// Inject each known bug in turn, or that of `--plant`, and count the seeds that detect it (debug builds
    /// only).
    #[arg(long, conflicts_with_all = ["scenario", "file", "workload", "without_workload"])]
    hunt: bool,
    /// List the scenarios, workloads, faults and planted faults.
    #[arg(long, exclusive = true)]
    list: bool,
    /// Write every event to this file.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seeds", "minimise"])]
    trace: Option<PathBuf>,
    /// Show the nodes' logs at this level and above: error, warn, info, debug.
    #[arg(long, value_name = "LEVEL", conflicts_with_all = ["seeds", "minimise"])]
    log: Option<tracing::Level>,
}

impl Arguments {
    /// The given flags that change a storm's plan.
    fn storm_flags(&self) -> Vec<String> {
        let switches = [
            ("--without-joins", self.without_joins),
            ("--without-disk-loss", self.without_disk_loss),
            ("--without-weather", self.without_weather),
        ];
        let switches = switches.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag.to_owned());
        switches
            .chain(self.only_fault.iter().map(|name| format!("--only-fault={name}")))
            .chain(self.partitions.iter().map(|count| format!("--partitions={count}")))
            .chain(self.without_fault.iter().map(|number| format!("--without-fault={number}")))
            .chain(self.without.iter().map(|part| part.flag()))
            .collect()
    }

    /// The sweep whose runs get the same scenario, plan and planted fault.
    fn sweep(&self) -> Sweep {
        let mut arguments = vec![match &self.file {
            Some(path) => format!("--file={}", path.display()),
            None => format!("--scenario={}", self.scenario),
        }];
        arguments.extend(self.plant.iter().map(|name| format!("--plant={name}")));
        arguments.extend(self.workload.iter().map(|name| format!("--workload={name}")));
        arguments.extend(self.without_workload.iter().map(|name| format!("--without-workload={name}")));
        arguments.extend(self.nodes.iter().map(|nodes| format!("--nodes={nodes}")));
        arguments.extend(self.storm_flags());
        Sweep { jobs: self.jobs.unwrap_or(2), fail_fast: self.fail_fast, arguments }
    }

    /// Refuses flags that would have no effect.
    fn check(&self) -> Result<(), String> {
        let need_seeds = [
            ("--jobs", self.jobs.is_some()),
            ("--fail-fast", self.fail_fast),
            ("--hunt", self.hunt),
            ("--require-coverage", self.require_coverage),
        ];
        if let Some((flag, _)) = need_seeds.iter().find(|(_, is_set)| *is_set && self.seeds.is_none()) {
            return Err(format!("{flag} needs --seeds"));
        }

        if self.nodes.is_some() && self.scenario != scale::SCENARIO.name {
            return Err("--nodes applies only to the scenario scale".to_owned());
        }

        match self.storm_flags().first() {
            Some(flag) if self.hunt => Err(format!("{flag} cannot be used with --hunt")),
            Some(flag) if self.file.is_some() || self.scenario != STORM => {
                Err(format!("{flag} applies only to the scenario {STORM}"))
            }
            _ => Ok(()),
        }
    }

    fn plan(&self) -> Result<(Scenario, Plan), String> {
        let (scenario, mut plan) = match &self.file {
            Some(path) => (file::SCENARIO, file::load(path, self.seed)?),
            None => {
                let unknown = || format!("no such scenario: {} (see --list)", self.scenario);
                let scenario = find(&self.scenario).ok_or_else(unknown)?;
                match &self.only_fault {
                    Some(name) => (scenario, draw::storm_of(self.seed, fault::find(name)?)),
                    None if let Some(nodes) = self.nodes => (scenario, scale::plan(self.seed, nodes)),
                    None => (scenario, (scenario.plan)(self.seed)),
                }
            }
        };

        if let Some(number) = self.without_fault.iter().find(|&&number| number >= plan.faults.len()) {
            return Err(format!("the plan of seed {} has no fault {number}", self.seed));
        }
        plan.without_faults(&self.without_fault.iter().copied().collect());
        if !self.workload.is_empty() {
            plan.workloads = places(&self.workload);
        }
        plan.without_workloads(&self.without_workload.iter().cloned().collect());
        plan.partitions = self.partitions.unwrap_or(plan.partitions);
        if self.without_joins {
            plan.joins.clear();
        }
        if self.without_disk_loss {
            plan.loss = None;
        }
        if self.without_weather {
            plan.climate = FaultRates::default();
        }
        self.without.iter().for_each(|&part| plan.without(part));
        Ok((scenario, plan))
    }
}

fn main() -> ExitCode {
    simulate(&Arguments::parse()).unwrap_or_else(|error| {
        eprintln!("error: {error}");
        ExitCode::from(USAGE)
    })
}

fn simulate(arguments: &Arguments) -> Result<ExitCode, String> {
    if arguments.list {
        list();
        return Ok(ExitCode::SUCCESS);
    }

    arguments.check()?;
    let sweep = arguments.sweep();
    if let Some(seeds) = arguments.seeds.as_ref().filter(|_| arguments.hunt) {
        return planted_search::run(&sweep, arguments.plant.as_deref(), seeds);
    }
    if let Some(name) = &arguments.plant {
        planted_search::plantable(Some(name))?;
        assert!(plant_named(name), "a plantable fault can be planted");
    }

    let (scenario, plan) = arguments.plan()?;
    match &arguments.seeds {
        Some(seeds) => sweep.run(seeds.clone(), arguments.require_coverage),
        None if arguments.minimise => sweep.minimise(&plan, scenario.name == STORM),
        None => one(arguments, &sweep, scenario, &plan),
    }
}

fn one(arguments: &Arguments, sweep: &Sweep, scenario: Scenario, plan: &Plan) -> Result<ExitCode, String> {
    // The allocator requests huge pages, and zeroing them costs as much as the allocator saves. If they cannot be disabled, the run is only
    // slower.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    let witnesses = Observers {
        observer: Observer::default(),
        entries: Entries::default(),
        coverage: Coverage::install(),
    };
    let (observer, entries) = (witnesses.observer.clone(), witnesses.entries.clone());
    let trace =
        Trace::new(arguments.trace.as_deref()).map_err(|error| format!("cannot write the trace: {error}"))?;
    let listeners = Listeners { trace: trace.clone(), observer, entries, shown: arguments.log };
    listeners.start().expect("a simulation is the only thing in its process");

    println!("seed       {}", plan.seed);
    println!("scenario   {}", scenario.name);
    println!("{plan}");
    watchdog::watch(witnesses.observer.clone(), plan.nodes);
    let outcome = run(scenario, plan, &trace, &witnesses);
    if let Err(error) = trace.flush() {
        eprintln!("warning: the trace is incomplete: {error}");
    }

    let counts = outcome.counts;
    println!(
        "operations {} reads, {} writes, {} of unknown outcome, {} refused",
        counts.read, counts.wrote, counts.unknown, counts.refused
    );
    println!("elapsed    {:.3} simulated seconds", outcome.elapsed.as_secs_f64());
    for (path, times) in witnesses.coverage.paths(&witnesses.observer, &trace) {
        println!("{COVERED}{path} {times}");
    }
    println!("trace      {:032x} of {} events", outcome.trace, outcome.events);
    for violation in &outcome.violations {
        println!("violation  {violation}");
    }
    if outcome.violations.is_empty() {
        println!("verdict    ok");
        return Ok(ExitCode::SUCCESS);
    }
    println!("verdict    violated; again with: {}", sweep.command(plan.seed));
    Ok(ExitCode::from(VIOLATED))
}

fn list() {
    for scenario in SCENARIOS {
        println!("scenario {:28} {}", scenario.name, scenario.about);
    }
    for kind in WORKLOADS {
        println!("workload {:14} {}", kind.name, kind.about);
    }
    for (name, _) in PLANTED.iter().filter(|(_, fault)| planted_search::is_simulated(*fault)) {
        println!("planted  {name}");
    }
    for fault in FAULTS {
        println!("fault    {:14} {}", fault.name, fault.about);
    }
}

fn workload_names() -> PossibleValuesParser {
    PossibleValuesParser::new(WORKLOADS.iter().map(|kind| kind.name))
}

fn seeds(text: &str) -> Result<Range<u64>, String> {
    let (from, to) = text.split_once("..").ok_or("not FROM..TO")?;
    let number = |text: &str| text.parse().map_err(|_| format!("not a number: {text}"));
    let range = number(from)?..number(to)?;
    if range.is_empty() { Err("the end is not after the beginning".into()) } else { Ok(range) }
}
