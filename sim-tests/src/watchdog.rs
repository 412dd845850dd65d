//! Ends a simulation that hangs. Simulated time only advances when all tasks are idle, so a task that is woken endlessly stops it.

use crate::observe::Observer;
use crate::plan::NODES_MAX;
use std::process::exit;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The exit code of a run that hung.
pub const HUNG: i32 = 3;

/// Real time that one simulated millisecond may take for every seven nodes; a busy one takes a few milliseconds. Opening the links of a
/// hundred nodes takes minutes, because each `ractor_cluster` session lists all actors of the process.
const STILL_MAX: Duration = Duration::from_secs(30);

/// The number of steps so far, which shows whether the simulation makes progress.
static STEPS: AtomicU64 = AtomicU64::new(0);
static SIMULATED_MS: AtomicU64 = AtomicU64::new(0);

/// Records a step of the simulation.
pub fn alive(elapsed: Duration) {
    STEPS.fetch_add(1, Ordering::Relaxed);
    SIMULATED_MS.store(elapsed.as_millis() as u64, Ordering::Relaxed);
}

/// Watches this process from a thread of its own, which takes no part in the simulation.
#[allow(clippy::disallowed_methods, reason = "a hung simulation schedules no other task")]
pub fn watch(observer: Observer, nodes: usize) {
    let limit = STILL_MAX * nodes.div_ceil(NODES_MAX) as u32;
    std::thread::spawn(move || {
        let mut seen = 0;
        loop {
            std::thread::sleep(limit);
            let steps = STEPS.load(Ordering::Relaxed);
            if steps == seen {
                println!(
                    "violation  hung: simulated time has stood at {} ms for {limit:?}",
                    SIMULATED_MS.load(Ordering::Relaxed)
                );
                for line in observer.last_lines() {
                    println!("before     {line}");
                }
                exit(HUNG);
            }
            seen = steps;
        }
    });
}
