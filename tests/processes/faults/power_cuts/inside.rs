//! In-process recording: the node runs in this process, on a disk interface and a storage engine that record their calls.

use super::cuts::{self, CheckFn, Cut, Run, Until};
use super::recorder::{Recorder, RecordingDisk, RecordingEngine};
use super::{load, settings};
use rand::RngExt;
use rand::rngs::StdRng;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use tokio::runtime::Runtime;
use trandb_cluster::InstanceId;
use trandb_disk_trace::image::{Image, Left, copy_engine};
use trandb_runtime::config::Config;
use trandb_runtime::datadir::Identity;
use trandb_runtime::disk::{Disk, SimDisk};
use trandb_runtime::engine::{Engine, MemoryEngine};
use trandb_runtime::fault::plant_named;
use trandb_server::{DiskWork, NodeOptions, StorageSource, start};

/// The environment variable that names the fault for [`cuts_with_a_fault`] to plant.
const FAULT: &str = "TRANDB_POWER_CUT_FAULT";

/// Below the configurable minimum, so that a short run has many segments.
const SEGMENT_BYTES: u64 = 1 << 20;

/// The root directory on the disk of an in-process node.
const ROOT: &str = "";

fn storage(disk: Arc<dyn Disk>, engine: Arc<dyn Engine>) -> StorageSource {
    // The identity is stored by the data directory, which only the `strace` recordings cover.
    let identity = Identity::fresh(InstanceId(5));
    StorageSource::Injected {
        disk,
        engine,
        identity: Arc::new(Mutex::new(identity)),
        work: DiskWork::Threads,
    }
}

fn config() -> Config {
    let mut config = settings::config(Path::new("unused"));
    config.storage.wal_segment_bytes = SEGMENT_BYTES;
    config.storage.checkpoint_log_bytes = SEGMENT_BYTES;
    config
}

fn record(seed: u64) -> Run {
    let recorder = Recorder::default();
    let disk = Arc::new(RecordingDisk::new(recorder.clone()));
    let engine = RecordingEngine { engine: MemoryEngine::new(), recorder: recorder.clone() };
    let runtime = Runtime::new().expect("a runtime");
    let history = runtime.block_on(async {
        let node = start(cuts::options(config(), storage(disk, Arc::new(engine)))).await.expect("starts");
        let stamp = {
            let recorder = recorder.clone();
            Arc::new(move || recorder.now())
        };
        let enough = tokio::time::sleep(settings::load_time());
        let addresses = node.addresses();
        load::run(
            [&addresses.native, addresses.postgres.as_ref().expect("it is configured")],
            enough,
            seed,
            stamp,
        )
        .await
        // The node is not shut down, because it is meant to lose power.
    });
    runtime.shutdown_background();
    Run { recording: recorder.take(), history }
}

fn restore(image: &Image) -> NodeOptions {
    let disk = SimDisk::volatile();
    image.write_to(&disk, ROOT.as_ref()).expect("is in memory");
    options(Arc::new(disk), Arc::new(image.engine.clone()))
}

fn options(disk: Arc<dyn Disk>, engine: Arc<dyn Engine>) -> NodeOptions {
    cuts::options(settings::judged(config()), storage(disk, engine))
}

fn once(cut: &Cut<'_>, image: &Image, _: &mut StdRng) -> Result<(), String> {
    cut.judge(restore(image)).map(drop)
}

/// Cuts the power a second time: during recovery, while the node serves, or during its shutdown. No client has written in between, so the
/// node must have the same contents after both cuts.
fn twice(cut: &Cut<'_>, image: &Image, random: &mut StdRng) -> Result<(), String> {
    let recorder = Recorder::default();
    let disk = RecordingDisk::new(recorder.clone());
    image.write_to(&disk, ROOT.as_ref()).expect("is in memory");
    image.sync_on(&disk, ROOT.as_ref()).expect("all of it is there");
    let engine = RecordingEngine { engine: MemoryEngine::new(), recorder: recorder.clone() };
    copy_engine(&image.engine, &engine);
    let began = recorder.now();
    let first = cut.judge(options(Arc::new(disk), Arc::new(engine)))?;
    let recording = recorder.take();
    let at = random.random_range(began..=recording.now());
    let left = Left::ALL[random.random_range(0..Left::ALL.len())];
    let why =
        |what: &str| format!("cut again at {at} of {began} to {}, {left:?} left: {what}", recording.now());
    let second =
        cut.judge(restore(&Image::after(&recording, at, left, random))).map_err(|error| why(&error))?;
    let differs = |(key, value): &(&String, &bytes::Bytes)| second.get(*key) != Some(*value);
    match first.iter().find(differs) {
        Some((key, _)) => Err(why(&format!("{key} is not what it was after the first cut"))),
        None if first.len() < second.len() => Err(why("there is more than after the first cut")),
        None => Ok(()),
    }
}

fn failed_cuts(until: Until, judged: CheckFn) -> usize {
    let seed = settings::seed();
    record(seed).cut(settings::cuts(), until, seed, judged)
}

#[test]
#[ignore = "ci/system: starts a node for each cut"]
fn no_cut_loses_synced_data_in_process() {
    assert_eq!(failed_cuts(Until::Done, once), 0);
}

#[test]
#[ignore = "ci/system: starts a node for each cut"]
fn no_second_cut_during_recovery_loses_anything() {
    assert_eq!(failed_cuts(Until::Done, twice), 0);
}

/// [`a_sync_that_is_left_out_inside_is_found`] runs this in a separate process, because a planted fault affects the whole process.
#[test]
#[ignore = "helper: is the process with the fault"]
fn cuts_with_a_fault() {
    let Ok(fault) = std::env::var(FAULT) else { return };
    assert!(plant_named(&fault));
    assert_eq!(failed_cuts(Until::Failure, once), 0);
}

#[test]
#[ignore = "ci/system: starts a node for each cut"]
fn a_sync_that_is_left_out_inside_is_found() {
    for fault in ["ack-before-sync", "segment-without-name"] {
        let output = Command::new(std::env::current_exe().expect("this binary"))
            .args([
                "faults::power_cuts::inside::cuts_with_a_fault",
                "--exact",
                "--ignored",
                "--nocapture",
                "--test-threads=1",
            ])
            .env(FAULT, fault)
            .output()
            .expect("runs");
        let said = String::from_utf8_lossy(&output.stdout);
        assert!(!output.status.success() && said.contains("failed: cut at"), "{fault}: {said}");
    }
}
