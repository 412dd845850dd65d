//! Runs many seeds, each in its own process, and minimises the plan of a failing seed.

use clap::ValueEnum;
use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};
use std::ops::Range;
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::Duration;

use crate::background_faults::FaultRates;
use crate::coverage::FAULT;
use crate::plan::{Part, Plan};

/// The interval between polls of the running processes.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The prefix of the output lines in which a run reports how often it took a rare path.
pub const COVERED: &str = "covered    ";

/// Exit code of a run that found a violation.
pub const VIOLATED: u8 = 1;

/// Exit code for a wrong command line, scenario file or environment.
pub const USAGE: u8 = 2;

/// The parameters of a sweep, apart from the seeds.
#[derive(Debug, Clone)]
pub struct Sweep {
    /// The number of concurrent processes.
    pub jobs: usize,
    /// Whether to start no more seeds after the first failure.
    pub fail_fast: bool,
    /// The arguments of each run.
    pub arguments: Vec<String>,
}

/// How a run ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// Every check passed.
    Held,
    /// An invariant was violated.
    Violated,
    /// The simulation did not start.
    Refused,
    /// The simulation hung or was killed before its checks completed.
    Aborted,
}

impl Verdict {
    fn of(exit_code: Option<i32>) -> Self {
        match exit_code.and_then(|code| u8::try_from(code).ok()) {
            Some(0) => Self::Held,
            Some(VIOLATED) => Self::Violated,
            Some(USAGE) => Self::Refused,
            _ => Self::Aborted,
        }
    }
}

/// The result of one seed.
struct Ended {
    seed: u64,
    verdict: Verdict,
    output: String,
}

impl Sweep {
    /// Runs these seeds and prints failures and coverage. Succeeds if none failed and, with `require_coverage`, no counter stayed at zero.
    ///
    /// # Errors
    /// When a run does not start.
    pub fn run(&self, seeds: Range<u64>, require_coverage: bool) -> Result<ExitCode, String> {
        let began = uptime();
        let total = seeds.end - seeds.start;
        let (mut done, mut failed) = (0u64, Vec::new());
        let (mut covered, mut simulated) = (BTreeMap::<String, (u64, u64)>::new(), 0f64);
        self.each(seeds, |ended| {
            done += 1;
            simulated += seconds(&ended.output);
            for (path, count) in paths(&ended.output) {
                let (times, runs) = covered.entry(path).or_default();
                *times += count;
                *runs += u64::from(count > 0);
            }
            if ended.verdict != Verdict::Held {
                println!("\nseed {} failed:\n{}", ended.seed, ended.output);
                failed.push(ended.seed);
            }
            if std::io::stderr().is_terminal() {
                eprint!("\r{done} of {total} seeds, {} failed ", failed.len());
                let _ = std::io::stderr().flush();
            }
            failed.is_empty() || !self.fail_fast
        })?;
        let wall = (uptime() - began).max(f64::EPSILON);
        println!(
            "\n{done} seeds, {} failed, {simulated:.0} simulated seconds in {wall:.0} s: {:.1} times as fast",
            failed.len(),
            simulated / wall
        );
        let faults: u64 =
            covered.iter().filter(|(path, _)| path.starts_with(FAULT)).map(|(_, (times, _))| times).sum();
        println!(
            "{faults} faults: {:.0} a second, {:.0} in a simulated one",
            faults as f64 / wall,
            faults as f64 / simulated
        );
        for (path, (times, runs)) in &covered {
            let rate = *times as f64 / wall;
            println!("{COVERED}{path}: {times} times, {rate:.1} a second, in {runs} runs");
        }
        for &seed in &failed {
            println!("again with: {}", self.command(seed));
        }

        let uncovered: Vec<_> =
            covered.iter().filter(|(_, (times, _))| require_coverage && *times == 0).collect();
        for (path, _) in &uncovered {
            println!("uncovered  {path}");
        }
        Ok(ExitCode::from(u8::from(!failed.is_empty() || !uncovered.is_empty())))
    }

    /// The command line that runs one seed.
    pub fn command(&self, seed: u64) -> String {
        format!("trandb-sim --seed {seed} {}", self.arguments.join(" "))
    }

    /// Runs these seeds. Returns those that violated an invariant, in order, and how many were run.
    ///
    /// # Errors
    /// When a run does not start.
    pub fn violating(&self, seeds: Range<u64>) -> Result<(Vec<u64>, u64), String> {
        let (mut found, mut tried) = (Vec::new(), 0);
        self.each(seeds, |ended| {
            tried += 1;
            match ended.verdict {
                Verdict::Violated => found.push(ended.seed),
                Verdict::Aborted => eprintln!("warning: no verdict from {}", self.command(ended.seed)),
                Verdict::Held | Verdict::Refused => {}
            }
            found.is_empty() || !self.fail_fast
        })?;
        found.sort_unstable();
        Ok((found, tried))
    }

    /// Runs these seeds and passes each result to `ended`, which returns whether to start more.
    #[allow(clippy::disallowed_methods, reason = "waits for processes, outside of any simulation")]
    fn each(
        &self,
        seeds: impl IntoIterator<Item = u64>,
        mut ended: impl FnMut(Ended) -> bool,
    ) -> Result<(), String> {
        let mut running: Vec<(u64, Child, std::fs::File)> = Vec::new();
        let (mut seeds, mut continues, mut error) = (seeds.into_iter(), true, None);
        loop {
            while continues
                && error.is_none()
                && running.len() < self.jobs
                && let Some(seed) = seeds.next()
            {
                match self.start(seed) {
                    Ok((child, output)) => running.push((seed, child, output)),
                    Err(why) => error = Some(format!("cannot start a run: {why}")),
                }
            }
            if running.is_empty() {
                return error.map_or(Ok(()), Err);
            }
            match take_ended(&mut running) {
                Some(Ended { seed, verdict: Verdict::Refused, output }) => {
                    error = Some(format!("{} did not start: {}", self.command(seed), output.trim()));
                }
                Some(one) => continues &= ended(one),
                None => std::thread::sleep(POLL_INTERVAL),
            }
        }
    }

    /// Removes the parts of a failing seed's plan that the failure does not need.
    ///
    /// Each fault or workload in turn is removed if the rest still fails. A removal changes all later events, so the remaining plan may
    /// fail in a different way.
    ///
    /// # Errors
    /// When a run does not start.
    pub fn minimise(&self, plan: &Plan, is_storm: bool) -> Result<ExitCode, String> {
        let seed = plan.seed;
        let Some(mut last) = self.fails(seed)? else {
            println!("seed {seed} does not fail");
            return Ok(ExitCode::SUCCESS);
        };

        let mut shortest = self.clone();
        let mut parts = if is_storm { storm_parts(plan) } else { Vec::new() };
        parts.extend(plan.kinds().map(|kind| format!("--without-workload={}", kind.name)));
        for part in parts {
            shortest.arguments.push(part);
            match shortest.fails(seed)? {
                Some(output) => last = output,
                None => drop(shortest.arguments.pop()),
            }
        }
        print!("{last}");
        println!("shortest   {}", shortest.command(seed));
        Ok(ExitCode::from(VIOLATED))
    }

    /// The output of a run, if it failed.
    fn fails(&self, seed: u64) -> Result<Option<String>, String> {
        let mut output = None;
        self.each([seed], |ended| {
            output = (ended.verdict != Verdict::Held).then_some(ended.output);
            true
        })?;
        Ok(output)
    }

    fn start(&self, seed: u64) -> std::io::Result<(Child, std::fs::File)> {
        // A file takes any amount of output; a pipe would have to be read meanwhile.
        let path = std::env::temp_dir().join(format!("trandb-sim-{}-{seed}", std::process::id()));
        let output = std::fs::File::create_new(&path)?;
        let reader = std::fs::File::open(&path)?;
        std::fs::remove_file(&path)?;
        let child = Command::new(std::env::current_exe()?)
            .args(["--seed", &seed.to_string()])
            .args(&self.arguments)
            .stdout(Stdio::from(output.try_clone()?))
            .stderr(Stdio::from(output))
            .spawn()?;
        Ok((child, reader))
    }
}

/// The arguments that each omit one part of a storm, other than a workload.
fn storm_parts(plan: &Plan) -> Vec<String> {
    let faults = (0..plan.faults.len()).rev().map(|place| format!("--without-fault={place}"));
    let joins = (!plan.joins.is_empty()).then(|| "--without-joins".to_owned());
    let loss = plan.loss.is_some().then(|| "--without-disk-loss".to_owned());
    let background_faults = (plan.climate != FaultRates::default()).then(|| "--without-weather".to_owned());
    let others = Part::value_variants().iter().filter(|&&part| plan.has(part)).map(|part| part.flag());
    faults.chain(others).chain(joins).chain(loss).chain(background_faults).collect()
}

/// Removes a run that has ended from `running`, and returns its result.
fn take_ended(running: &mut Vec<(u64, Child, std::fs::File)>) -> Option<Ended> {
    for place in 0..running.len() {
        if let Ok(Some(status)) = running[place].1.try_wait() {
            let (seed, _, mut output) = running.swap_remove(place);
            let mut text = Vec::new();
            let _ = std::io::Read::read_to_end(&mut output, &mut text);
            let output = String::from_utf8_lossy(&text).into_owned();
            return Some(Ended { seed, verdict: Verdict::of(status.code()), output });
        }
    }
    None
}

/// Parses the counts of rare paths from a run's output.
fn paths(output: &str) -> impl Iterator<Item = (String, u64)> {
    let lines = output.lines().filter_map(|line| line.strip_prefix(COVERED));
    lines.filter_map(|line| {
        let (path, count) = line.rsplit_once(' ')?;
        Some((path.to_owned(), count.parse().ok()?))
    })
}

/// Real seconds since the machine booted. This process's clocks are unusable, because simulated ones replace them at link time.
fn uptime() -> f64 {
    let text = std::fs::read_to_string("/proc/uptime").unwrap_or_default();
    text.split(' ').next().and_then(|seconds| seconds.parse().ok()).unwrap_or_default()
}

/// Parses the simulated duration from a run's output.
fn seconds(output: &str) -> f64 {
    let line = output.lines().find_map(|line| line.strip_prefix("elapsed    "));
    line.and_then(|line| line.split(' ').next()?.parse().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::watchdog::HUNG;

    #[test]
    fn only_exit_code_one_is_a_violation() {
        assert_eq!(Verdict::of(Some(0)), Verdict::Held);
        assert_eq!(Verdict::of(Some(1)), Verdict::Violated);
        assert_eq!(Verdict::of(Some(2)), Verdict::Refused);
        for code in [Some(HUNG), Some(101), None] {
            assert_eq!(Verdict::of(code), Verdict::Aborted);
        }
    }
}
