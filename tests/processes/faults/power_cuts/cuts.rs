//! Simulates many power cuts in one recording.

use super::judge::{Found, judge};
use super::load::History;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use tempfile::TempDir;
use tokio::runtime::{Handle, Runtime};
use trandb_disk_trace::image::{Image, Left};
use trandb_disk_trace::recording::{Clock, Recording};
use trandb_runtime::config::Config;
use trandb_server::{NodeOptions, ProcessInfo, StorageSource};

/// The number of nodes that are checked concurrently. Each is idle most of the time.
const AT_ONCE: usize = 4;

/// The number of failures that are printed. Further ones are only counted.
const SHOWN: usize = 5;

/// About half of the cuts fall in a window of this many clock ticks around a critical event.
const CLOSE: u64 = 6;

/// A recording, and the clients' history during it.
pub(crate) struct Run {
    pub(crate) recording: Recording,
    pub(crate) history: History,
}

/// Starts a node on an image, which it may write to a directory, and checks the node.
pub(crate) type CheckFn = fn(&Cut<'_>, &Image, &mut StdRng) -> Result<(), String>;

/// One cut, and the context for checking it.
pub(crate) struct Cut<'a> {
    pub(crate) history: &'a History,
    pub(crate) runtime: &'a Handle,
    pub(crate) folder: &'a Path,
    pub(crate) at: Clock,
}

impl Cut<'_> {
    /// Starts a node and checks it. Returns its contents.
    ///
    /// # Errors
    /// A description of the violation.
    pub(crate) fn judge(&self, options: NodeOptions) -> Result<Found, String> {
        self.runtime.block_on(judge(options, self.history, self.at))
    }
}

/// When a run ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Until {
    /// After all cuts.
    Done,
    /// After the first failure, for tests that expect one.
    Failure,
}

impl Run {
    /// Simulates up to `cuts` power cuts, and returns how many failed the check.
    pub(crate) fn cut(self, cuts: usize, until: Until, seed: u64, judged: CheckFn) -> usize {
        println!("recorded: {}", self.recording.summary());
        let (puts, acked) =
            self.history.values().flatten().fold((0, 0), |(all, acked), attempt| {
                (all + 1, acked + usize::from(attempt.acked.is_some()))
            });
        println!("{puts} writes, {acked} acknowledged, of {} keys", self.history.len());
        let mut random = StdRng::seed_from_u64(seed);
        let points = self.points(cuts, &mut random);
        let run = Arc::new(self);
        let runtime = Runtime::new().expect("a runtime");
        let mut failures: BTreeMap<Left, Vec<String>> = BTreeMap::new();
        let mut made = 0;
        for batch in points.chunks(AT_ONCE) {
            if until == Until::Failure && !failures.is_empty() {
                break;
            }
            made += batch.len();
            let threads = batch.iter().map(|&(cut, left, seed)| {
                let run = run.clone();
                let runtime = runtime.handle().clone();
                // Each cut gets a thread, because rebuilding and opening a disk blocks.
                std::thread::spawn(move || (left, run.cut_once(&runtime, cut, left, seed, judged)))
            });
            for thread in threads.collect::<Vec<_>>() {
                let (left, verdict) = thread.join().expect("no panic");
                if let Err(why) = verdict {
                    failures.entry(left).or_default().push(why);
                }
            }
        }
        for left in Left::ALL {
            let cuts = points[..made].iter().filter(|point| point.1 == left).count();
            let failed = failures.get(&left).map_or(0, Vec::len);
            println!("left of what was not synced: {left:?}: {cuts} cuts, {failed} failed");
        }
        let all: Vec<&String> = failures.values().flatten().collect();
        for why in all.iter().take(SHOWN) {
            println!("failed: {why}");
        }
        all.len()
    }

    /// Chooses the point of each cut, which unsynced events survive it, and its seed.
    fn points(&self, cuts: usize, random: &mut StdRng) -> Vec<(Clock, Left, u64)> {
        let turning: Vec<Clock> = self
            .recording
            .events
            .iter()
            .filter(|event| event.what.is_turning_point())
            .map(|event| event.begun)
            .collect();
        (0..cuts)
            .map(|number| {
                let cut = if turning.is_empty() || random.random_bool(0.5) {
                    random.random_range(0..=self.recording.now())
                } else {
                    let at = turning[random.random_range(0..turning.len())];
                    (at + random.random_range(0..=CLOSE)).saturating_sub(CLOSE / 2).min(self.recording.now())
                };
                (cut, Left::ALL[number % Left::ALL.len()], random.random())
            })
            .collect()
    }

    fn cut_once(
        &self,
        runtime: &Handle,
        at: Clock,
        left: Left,
        seed: u64,
        judged: CheckFn,
    ) -> Result<(), String> {
        let mut random = StdRng::seed_from_u64(seed);
        let folder = TempDir::new().expect("a folder");
        let image = Image::after(&self.recording, at, left, &mut random);
        let cut = Cut { history: &self.history, runtime, folder: folder.path(), at };
        judged(&cut, &image, &mut random).map_err(|why| {
            format!("cut at {at} of {}, {left:?} left (dice {seed}): {why}", self.recording.now())
        })
    }
}

/// The options of an in-process node.
pub(crate) fn options(config: Config, storage: StorageSource) -> NodeOptions {
    let process = ProcessInfo {
        machine: String::new(),
        metrics: Arc::new(String::new),
        version: "test".to_owned(),
        commit: "test".to_owned(),
        control: None,
    };
    NodeOptions { storage, ..NodeOptions::real(config, process) }
}
